import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { expect, test, vi } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { LEVEL, LEVEL_0_6 } from '../../src/native/format/command/level.ts'
import { RealClock, RealScheduler } from '../../src/platform/system/clock.ts'
import { randomSeed } from '../../src/platform/system/random.ts'
import { BULKY, SLACK_MS } from '../adapter/conform.ts'
import { optionOf } from '../campaign.ts'
import type { ProcessCluster } from './cluster.ts'
import { compiledIn, programIn } from './earlier-version.ts'
import { main, until } from './os-process.ts'
import { FULL_LOAD, type Stage, staged } from './stage.ts'

/** The directory with the earlier version. `npm run upgrade` builds it. */
const EARLIER = optionOf('from') ?? ''
const PROGRAMS = { this: main, earlier: programIn(EARLIER) }
/** How many conformance cases run at a time. Most of them wait for seconds. */
const CASES_AT_ONCE = 8
/** A list of topics or schedules asks one shard after the other, and each question would wait behind other cases. */
const ALONE = new RegExp(`${BULKY.source}|a pattern subscription|a paused schedule`)

type Connect = () => Promise<{ close(): Promise<void> }>
type Restart = (name: string, version: keyof typeof PROGRAMS) => Promise<void>

/** The part of a conformance case that all versions have. */
interface EarlierCase {
  readonly name: string
  run(context: object): Promise<unknown>
}

function importEarlier<Module>(...paths: readonly string[]): Promise<Module> {
  return import(pathToFileURL(compiledIn(EARLIER, ...paths)).href)
}

/** Starts three nodes of the earlier version. Also returns a function that restarts one, as a service manager would. */
async function startEarlier(stage: Stage, client: { secret?: string } = {}): Promise<[ProcessCluster, Restart]> {
  // The earlier version refuses environment variables that it does not know.
  vi.stubEnv('TROUPE_LOG_LEVEL', undefined)
  const programs = new Map<string, string>()
  const cluster = await stage.cluster({
    client,
    environmentOf: () => (client.secret === undefined ? {} : { TROUPE_SECRET: client.secret }),
    programOf: (name) => programs.get(name) ?? PROGRAMS.earlier,
  })
  const restart: Restart = async (name, version) => {
    expect(await cluster.process(name).end('SIGTERM')).toMatchObject({ code: 0 })
    programs.set(name, PROGRAMS[version])
    await cluster.startNode(name)
    await cluster.healthy()
  }
  return [cluster, restart]
}

for (const [kind, options] of Object.entries({ 'no secret': {}, 'a secret': { secret: randomUUID() } }))
  test(
    `three nodes with ${kind} can be upgraded one by one under load, and downgraded until all have the new version, without a lost write or a failed call`,
    staged(async (stage) => {
      const [cluster, restart] = await startEarlier(stage, options)
      const { open } = await importEarlier<typeof import('../../src/entry/index.ts')>('entry/index.js', 'index.js')
      await using earlier = await open({ ...options, connect: cluster.addresses })
      const client = await cluster.client()
      const half = { workers: FULL_LOAD.workers / 2, writesPerSecond: FULL_LOAD.writesPerSecond / 2 }
      const loads = [stage.load(client, half), stage.load(earlier, half)]
      const [first = '', second = '', third = ''] = cluster.names
      const { level: before } = await cluster.healthy()

      for (const name of [first, second]) await restart(name, 'this')
      for (const name of [first, second]) await restart(name, 'earlier')
      for (const name of [first, second]) await restart(name, 'this')
      expect(await cluster.healthy()).toMatchObject({ level: before })
      // Level 7 refuses the clients of earlier versions.
      const isRefused = (before ?? 1) < LEVEL_0_6
      if (isRefused) await loads[1]?.stop()
      await restart(third, 'this')
      await until(async () => (await cluster.healthy()).level === LEVEL)

      // Stop both loads first: the check of one would delay the calls of the other.
      await Promise.all(loads.map((load) => load.stop()))
      for (const load of loads)
        expect(await stage.finish(load, client, { ...half, longestWriteMs: 1500 })).toEqual({ failed: [], unknown: 0 })
      const opened = await open({ ...options, connect: cluster.addresses }).then((again) => again.close(), String)
      const called = await earlier.cluster.status({ timeout: 1000 }).catch(({ cause }: Error) => String(cause))
      const toldToUpgrade = [opened, called].map((text) => typeof text === 'string' && text.includes('upgrade it to'))
      expect(toldToUpgrade).toEqual([isRefused, isRefused])
      // A version with the same level can still return.
      const outcome = await restart(first, 'earlier').then(() => 'has returned', String)
      expect(outcome).toContain(before === LEVEL ? 'has returned' : 'VERSION_SKEW')
    }),
  )

test(
  'a cluster with nodes of both versions passes the conformance suite of the earlier version',
  staged(async (stage) => {
    const [cluster, restart] = await startEarlier(stage)
    const exported = await importEarlier<Record<string, readonly EarlierCase[]>>('entry/driver.js', 'driver.js')
    const cases = Object.entries(exported).flatMap(([name, suite]) => (/conformance$/i.test(name) ? suite : []))
    const connect = await connector(cluster)
    const helpers = compiledIn(EARLIER, 'testing/conformance/case.js', 'driver/conformance/case.js')
    const hasSlack = readFileSync(helpers, 'utf8').includes('slack')
    for (const upgraded of ['n1', 'n2']) {
      await restart(upgraded, 'this')
      // Each node leads shards, so both versions execute the cases as leaders and as followers.
      const { cluster: leaders } = await cluster.client()
      for (const shard of [0, 1, 2]) await leaders.transferLeadership({ shard, to: `n${shard + 1}` })
      await until(async () => new Set((await cluster.healthy()).groups.map(({ leader }) => leader)).size === 3)
      const before = (await cluster.healthy()).groups
      const broken = await brokenOf(cases, connect, CASES_AT_ONCE)
      const after = new Map((await cluster.healthy()).groups.map(({ group, term }) => [group, term]))
      const elections = before.filter(({ group, term }) => (after.get(group) ?? term) > term).length
      stage.measure('groupsWithElections', elections)
      for (const [failed, error] of Array.from(broken)) {
        const reason = reasonToRepeat(error, hasSlack, elections)
        if (reason === undefined) continue
        console.log(`Repeating "${failed.name}", because ${reason}: ${error}`)
        if ((await brokenOf([failed], connect, 1)).size === 0) broken.delete(failed)
      }
      expect(Array.from(broken, ([{ name }, error]) => `${name}: ${error}`)).toEqual([])
    }
    stage.measure('cases', cases.length)
    expect(cases.length).toBeGreaterThan(50)
  }),
)

/** Says why a busy machine can fail a released case although the cluster is right. Such a case runs once more, alone. */
function reasonToRepeat(error: string, hasSlack: boolean, elections: number): string | undefined {
  if (!hasSlack) return 'the cases of 0.1.0 and 0.2.0 know no `slack`, and expect answers within 300 ms'
  if (error.includes('wanted TIMEOUT, found OUTCOME_UNKNOWN')) return 'a retry was under way when its timeout ended'
  // Busy nodes move leaders (decision 93). The cases report no message as begun, so a move revokes it (decision 6).
  if (error.includes('is no longer held') && elections > 0) return `${elections} groups have changed their leader`
  return undefined
}

/** Runs conformance cases, and returns those that fail or cannot run, with the reason. */
async function brokenOf(
  cases: readonly EarlierCase[],
  connect: Connect,
  atOnce: number,
): Promise<Map<EarlierCase, string>> {
  const driver = await connect()
  const broken = new Map<EarlierCase, string>()
  const work = async (waiting: EarlierCase[]): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const name = `case-${randomUUID().slice(0, 8)}`
      try {
        const lack = await next.run({ driver, name, map: name, connect, sleep, slack: SLACK_MS })
        if (typeof lack === 'string') broken.set(next, `did not run without ${lack}`)
      } catch (error) {
        broken.set(next, String(error))
      }
    }
  }
  const light = cases.filter(({ name }) => !ALONE.test(name))
  await Promise.all(Array.from({ length: atOnce }, () => work(light)))
  await work(cases.filter(({ name }) => ALONE.test(name)))
  await driver.close()
  return broken
}

/** Returns a function that connects a driver of the earlier version. */
async function connector(cluster: ProcessCluster): Promise<Connect> {
  const { nativeDriver } = await importEarlier<typeof import('../../src/native/client/native.ts')>(
    'native/client/native.js',
    'driver/native/native.js',
  )
  const { connectChannel } = await importEarlier<typeof import('../../src/platform/network/tcp-channel.ts')>(
    'platform/network/tcp-channel.js',
    'platform/tcp-channel.js',
  )
  const clock = new RealClock()
  return async () =>
    nativeDriver({
      clock,
      scheduler: new RealScheduler(clock),
      random: new SeededRandom(randomSeed()),
      connect: async (address) => (await connectChannel(address)).channel,
      seeds: cluster.addresses,
      direct: true,
    })
}
