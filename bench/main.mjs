/**
 * Measures Troupe, and other systems with `--peers`. All systems take turns for each workload, because the speed of a
 * shared machine changes over time.
 *
 * `harness/` starts and measures the systems, `system/` has a module for each of them, and `mode/` has the separate
 * measurements. `adapter/` compares the drivers for other engines with their bare clients.
 */

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { measureAll, printRatios } from './harness/cells.mjs'
import { compareVersions } from './harness/compare.mjs'
import { printProfiles } from './harness/profile.mjs'
import { Site } from './harness/site.mjs'
import { slowDownSyncs } from './harness/slow-disk.mjs'
import { CLIENT, OURS, startAll } from './harness/systems.mjs'
import { benchActors } from './mode/actors/actors.mjs'
import { printBreadth } from './mode/breadth/breadth.mjs'
import { SELECTORS } from './mode/breadth/rows.mjs'
import { benchEntities } from './mode/entities.mjs'
import { printEventual } from './mode/eventual.mjs'
import { printGoals } from './mode/goals.mjs'
import { printGrowth } from './mode/growth.mjs'
import { printIdle } from './mode/idle.mjs'
import { printKeys } from './mode/keys.mjs'
import { benchOutage } from './mode/outage.mjs'
import { benchPostgres, ON_POSTGRES } from './mode/postgres/jobs.mjs'
import { benchPrograms, PROGRAMS } from './mode/postgres/programs.mjs'
import { printScan } from './mode/scan.mjs'
import { printStart } from './mode/start.mjs'
import { benchTracing } from './mode/tracing.mjs'
import { printWaiting } from './mode/waiting.mjs'
import { benchWorkflows, WORKFLOWS } from './mode/workflows.mjs'

const USAGE = `npm run bench -- [mode] [options]

Without a mode, the bench measures each workload on three nodes. Unless options select what it measures, it then runs
--postgres. Choose at most one mode.

Modes that compare
  --against DIR        compares this version with another, built checkout. Both warm up, and then take 50 short turns.
                       Prints the ratio with its 95 % confidence interval, and whether the versions differ
  --goals              measures everything for which Troupe has a goal of speed, and prints which goals it meets. Takes
                       about 20 minutes. First build the current etcd and NATS with \`npm run engines -- --peers\`
  --breadth            times each feature through each interface, at the sizes n and 10n, beside a plain program. Prints
                       the processor time of all processes, its ratio and its growth, and marks rows below 0.5 or with a
                       growth above 1.5. Takes ten minutes, and needs Linux and Redis. Its workloads are the rows, or
                       their beginnings: api, http, cli, sse, plugin, api.map …; default 9 seconds and 3 rounds for a row
  --embedded           measures one node in the application's process, with the engine in a thread (embedded) and on the
                       event loop (inline). Compares it with the fastest durable write of the disk (disk) and with
                       appending to a file (append). Its workloads are queue.send, and queue.sendAll with --inflight
                       messages at once; default 1,256,1024
  --actors             compares calls, messages and starts of actors with Erlang/OTP, which needs Elixir. Prints the
                       processor time of an operation, and the memory of an idle actor; default 3 rounds
  --entities           compares committed calls of entities, whose state has 256 bytes, with writes of a map. Three
                       programs run, each with its own node; default 3 rounds
  --workflows          compares workflows of three steps on one node with DBOS on PostgreSQL and with Restate, which it
                       installs, and measures them on PostgreSQL and on three nodes. Its systems are one-node,
                       on-postgres, dbos, restate and three-nodes; default 1,64 in flight and 3 rounds
  --postgres           prints what an idle program costs PostgreSQL, also behind PgBouncer. Then compares queues with
                       pg-boss and graphile-worker on one server. Its systems are troupe, pg-boss and graphile. Its
                       workloads are idle, send in transaction, work and work prefetched; default 16 in flight, 3 rounds
  --programs 1,2,4,8   runs so many programs against one PostgreSQL whose sync takes 5 ms, or --sync-ms. Its systems are
                       troupe, sql, graphile and dbos, and its workloads write, entity, job and workflow; default 1,16
                       in flight in each program
  --eventual           compares writes of an eventually consistent map with those of a strong one, with 256 in flight;
                       default 15 rounds
  --tracing            prints the processor time that it costs to trace 1 % of an application's requests. With
                       --against, also compares calls with that version; default 5 rounds
  --start              prints the processor time that three short programs add to \`node -e 0\`: a client and a node until
                       their first write, and \`troupe --help\`. With --against, also that of that version; default 21 rounds
  --engines NAME,…     compares the drivers for other engines with the bare clients of these engines; default 5 rounds
  --scan 1000000       writes so many keys to a range-sharded map and to etcd, and compares the speed of a full scan

Modes that measure sizes and failures
  --keys 1000000       writes so many keys to three nodes. Prints the speed of random writes and reads beside that with
                       10,000 keys, the memory of each node, and how long a killed node takes to start. Then overwrites
                       as many keys without a pause. The nodes have a memory limit of 1000 MB, or TROUPE_MEMORY
  --waiting 1000000    fills a queue of three nodes with so many messages, and prints the memory of each node. Set
                       TROUPE_MEMORY to measure messages that exceed the memory limit
  --idle 1000          starts three nodes with so many groups, and waits two minutes. Then prints the share of a core
                       that each node uses; default 60 seconds
  --growth             prints the cost of a call with ten and a hundred times the connections, watchers, queues, bytes
                       of a message and keys
  --outage             kills the node that leads a key. Prints how long writes of this key wait in a strong, an
                       eventually consistent and a Paxos map; default 5 rounds

Options
  --workload NAME,…    map.set, map.get linearizable, queue.send, queue.receive+ack, queue.roundtrip, topic.publish,
                       topic.consume and lock, which are the default; map.set eventual, map.get cached, map.increment
                       (all of one key), transaction (reads and writes two keys in different shards), queue.send keyed,
                       map.set feed (its map feeds a topic)
  --inflight 1,64,256  the number of calls in flight
  --seconds 5          the duration of each measurement
  --rounds 1           the number of measurements, of which the median counts
  --peers              also measures Redis, etcd, NATS, RabbitMQ and the baseline of this machine (floor), and prints
                       ratios. With --embedded: BullMQ on Redis, and a queue in PostgreSQL (SKIP LOCKED)
  --system NAME,…      measures only these: troupe, floor, redis, etcd, nats, rabbitmq; embedded, inline, disk, append,
                       bullmq, postgres; redis-3, which has two replicas, syncs each write and waits for one replica;
                       secret, which is Troupe with a secret and so with TLS
  --sync-ms 2          makes each sync of Troupe and Redis so much slower, as on a cloud volume. Needs a C compiler
  --sampled 0.01       with --against: both clients trace their requests of ten calls with OpenTelemetry's SDK, and
                       record this share of them
  --exported 0.01      with --against: the nodes of this version collect traces, and export this share of them over OTLP
  --cpu                also prints the processor time of a call in microseconds, for all servers and for the client
  --profile DIR        writes V8 CPU profiles of the three nodes and the client, and prints where the time went. With
                       --against, it profiles both versions
  --json               prints each row as a line of JSON

Each system warms up before a workload. It runs as three processes (Redis as one), stores values of 256 bytes, and is
used in its fastest usual way. For a consumer, messages in flight are delivered and not yet acknowledged. Messages to
consume are stored before the measurement. Troupe, etcd and RabbitMQ answer a write once a majority has synced it. Redis
and NATS answer before they sync. NATS and RabbitMQ do not confirm acknowledgements.`

const WORKLOADS = [
  'map.set',
  'map.get linearizable',
  'queue.send',
  'queue.receive+ack',
  'queue.roundtrip',
  'topic.publish',
  'topic.consume',
  'lock',
]
/** Older versions cannot run these workloads, so they are no default. */
const NEWER = ['map.set eventual', 'map.set feed', 'map.get cached', 'map.increment', 'transaction', 'queue.send keyed']
const EMBEDDED = {
  systems: ['embedded', 'inline', 'disk', 'append'],
  workloads: ['queue.send', 'queue.sendAll'],
  inflight: '1,256,1024',
}
const BESIDE_JOB_QUEUES = {
  systems: ['embedded', 'bullmq', 'postgres'],
  workloads: ['queue.send', 'queue.receive+ack'],
  inflight: '1,256',
}
const SYSTEMS = ['troupe', 'floor', 'redis', 'etcd', 'nats', 'rabbitmq']
const KNOWN = {
  systems: [...SYSTEMS, ...EMBEDDED.systems, ...BESIDE_JOB_QUEUES.systems, 'redis-3', 'secret', 'before'],
  workloads: [...WORKLOADS, ...NEWER, ...EMBEDDED.workloads],
}
const TURN_CLIENT = fileURLToPath(new URL('./harness/turn-client.mjs', import.meta.url))

/** @satisfies {import('node:util').ParseArgsConfig['options']} */
const ARGUMENTS = {
  json: { type: 'boolean', default: false },
  inflight: { type: 'string' },
  workload: { type: 'string' },
  seconds: { type: 'string' },
  peers: { type: 'boolean', default: false },
  system: { type: 'string' },
  against: { type: 'string' },
  sampled: { type: 'string' },
  exported: { type: 'string' },
  rounds: { type: 'string' },
  cpu: { type: 'boolean', default: false },
  profile: { type: 'string' },
  embedded: { type: 'boolean', default: false },
  actors: { type: 'boolean', default: false },
  entities: { type: 'boolean', default: false },
  workflows: { type: 'boolean', default: false },
  postgres: { type: 'boolean', default: false },
  eventual: { type: 'boolean', default: false },
  tracing: { type: 'boolean', default: false },
  start: { type: 'boolean', default: false },
  goals: { type: 'boolean', default: false },
  breadth: { type: 'boolean', default: false },
  growth: { type: 'boolean', default: false },
  outage: { type: 'boolean', default: false },
  engines: { type: 'string' },
  programs: { type: 'string', default: '' },
  keys: { type: 'string', default: '0' },
  scan: { type: 'string', default: '0' },
  waiting: { type: 'string', default: '0' },
  idle: { type: 'string', default: '0' },
  'sync-ms': { type: 'string', default: '0' },
  help: { type: 'boolean', short: 'h', default: false },
}

const options = readOptions()
let site = new Site()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void site.close().then(() => process.exit(130)))
try {
  if (options.syncMs > 0) slowDownSyncs(site, options.syncMs)
  if (options.goals) await printGoals(site, options)
  else if (options.breadth) await printBreadth(site, options)
  else if (options.growth) await printGrowth(site, options)
  else if (options.actors) await benchActors(options)
  else if (options.entities) await benchEntities(site, CLIENT, options)
  else if (options.workflows) await benchWorkflows(site, options)
  else if (options.postgres) await benchPostgres(site, options)
  else if (options.programs !== '') await benchPrograms(site, options)
  else if (options.eventual) await printEventual(site, options)
  else if (options.tracing) await benchTracing(options)
  else if (options.start) await printStart(site, options)
  else if (options.keys > 0) await printKeys(site, options)
  else if (options.scan > 0) await printScan(site, { ...options, keys: options.scan })
  else if (options.idle > 0) await printIdle(site, options)
  else if (options.outage) await benchOutage(options)
  else if (options.waiting > 0) await printWaiting(site, options.waiting, options.json)
  else if (options.against !== undefined) await compareVersions(await startAll(site, TURN_CLIENT, options), options)
  else {
    const rows = await measureAll(await startAll(site, CLIENT, options), { ...options, pids: () => site.pids })
    const ours = options.systems.find((name) => OURS.includes(name))
    if (ours !== undefined && options.systems.length > 1) printRatios(rows, ours, options)
    if (options.isWhole) {
      await site.close()
      site = new Site()
      await benchPostgres(site, { ...options, ...ON_POSTGRES, inflights: [Number(ON_POSTGRES.inflight)] })
    }
  }
} finally {
  await site.close()
}
if (options.profile !== undefined) printProfiles(options.profile)

/**
 * @param {string} names
 * @param {string} seconds
 * @param {string} [rounds]
 */
function benchEngines(names, seconds, rounds = '5') {
  const campaign = fileURLToPath(new URL('../scripts/campaign.mjs', import.meta.url))
  const words = [campaign, 'engine-speed', '--engine', names, '--seconds', seconds, '--size', rounds]
  const { status } = spawnSync(process.execPath, words, { stdio: 'inherit' })
  process.exit(status ?? 1)
}

/** @param {{ idle: string, breadth: boolean }} values */
function usualSeconds({ idle, breadth }) {
  if (breadth) return 9
  return idle === '0' ? 5 : 60
}

/** @param {{ against?: string | undefined, tracing: boolean, outage: boolean, actors: boolean, entities: boolean, workflows: boolean, postgres: boolean, eventual: boolean, start: boolean, breadth: boolean }} values */
function usualRounds({ against, tracing, outage, actors, entities, workflows, postgres, eventual, start, breadth }) {
  if (start) return 21
  if (eventual) return 15
  if (tracing || outage) return 5
  if (against !== undefined) return 50
  return actors || entities || workflows || postgres || breadth ? 3 : 1
}

/** @param {{ against?: string | undefined, embedded: boolean, peers: boolean, workflows: boolean, postgres: boolean, programs: string, breadth: boolean }} values */
function usualCells({ against, embedded, peers, workflows, postgres, programs, breadth }) {
  if (programs !== '') return PROGRAMS
  if (breadth) return { systems: [], workloads: SELECTORS, inflight: '1' }
  if (postgres) return ON_POSTGRES
  if (workflows) return WORKFLOWS
  const inProcess = peers ? BESIDE_JOB_QUEUES : EMBEDDED
  const onNodes = { systems: peers ? SYSTEMS : ['troupe'], workloads: WORKLOADS, inflight: '1,64,256' }
  const usual = embedded ? inProcess : onNodes
  return against === undefined ? usual : { ...usual, systems: ['troupe', 'before'] }
}

function readOptions() {
  try {
    const { values } = parseArgs({ options: ARGUMENTS })
    if (values.help) {
      console.log(USAGE)
      process.exit(0)
    }
    const seconds = Number(values.seconds ?? usualSeconds(values))
    if (values.engines !== undefined) benchEngines(values.engines, `${seconds}`, values.rounds)
    const usual = usualCells(values)
    const known = values.workflows || values.postgres || values.programs !== '' || values.breadth ? usual : KNOWN
    if (values.against !== undefined) process.env.BENCH_AGAINST = resolve(values.against)
    if (values.sampled !== undefined) process.env.BENCH_SAMPLED = checkPart('sampled', values)
    if (values.exported !== undefined) process.env.BENCH_EXPORTED = checkPart('exported', values)
    const systems = values.system?.split(',') ?? usual.systems
    const workloads = values.workload?.split(',') ?? usual.workloads
    const inflights = (values.inflight ?? usual.inflight).split(',').map(Number)
    const sizes = [values.waiting, values.keys, values.scan, values.idle, values['sync-ms']].map(Number)
    const [waiting = 0, keys = 0, scan = 0, groups = 0, syncMs = 0] = sizes
    const rounds = Number(values.rounds ?? usualRounds(values))
    refuse(workloads, known.workloads, 'workload')
    refuse(systems, known.systems, 'system')
    const programs = values.programs === '' ? [] : values.programs.split(',').map(Number)
    const wrong = [...inflights, ...programs, seconds, rounds, ...sizes.map((size) => size + 1)].filter(
      (number) => !(number > 0),
    )
    refuse(wrong.map(String), [], 'number')
    const profile = values.profile === undefined ? undefined : resolve(values.profile)
    if (profile !== undefined) mkdirSync(profile, { recursive: true })
    return {
      ...values,
      isWhole: ![values.system, values.workload, values.inflight, values.embedded, profile, syncMs].some(Boolean),
      against: values.against === undefined ? undefined : resolve(values.against),
      systems,
      workloads,
      inflights,
      seconds,
      rounds,
      waiting,
      keys,
      scan,
      idle: groups,
      syncMs,
      profile,
    }
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n\n${USAGE}`)
    process.exit(2)
  }
}

/**
 * Checks that a sampling ratio is a number from 0 to 1.
 * @param {'sampled' | 'exported'} name
 * @param {Partial<Record<'sampled' | 'exported' | 'against', string>>} values
 */
function checkPart(name, { [name]: part, against }) {
  if (against === undefined) throw new Error(`--${name} needs --against`)
  if (!(Number(part) >= 0 && Number(part) <= 1))
    throw new Error(`--${name} must be a number from 0 to 1, got '${part}'`)
  return part
}

/**
 * @param {string[]} names
 * @param {string[]} known
 * @param {string} what
 */
function refuse(names, known, what) {
  const wrong = names.find((name) => !known.includes(name))
  if (wrong !== undefined) throw new Error(`there is no ${what} '${wrong}'`)
}
