/**
 * The table of campaigns. A campaign is a check that takes too long for the test suites, or needs a machine without
 * other load. Most rows run a test at a large size, which the test reads with `sizeOf` of test/campaign.ts.
 */

import { LAST_RELEASE } from '../released/releases.mjs'

/**
 * @typedef {object} TestCampaign runs tests once
 * @property {string} checks
 * @property {readonly string[]} files
 * @property {string} [title] selects the tests whose title contains this text
 * @property {Size} [size]
 * @property {readonly OptionName[]} [options]
 * @property {boolean} [isOnlyCampaign] whether the test suites leave the files out
 * @property {boolean} [isFault] whether each run of a file gets a process, a network and mounts of its own
 *
 * @typedef {object} ScriptCampaign runs a script, which gets all further arguments
 * @property {string} checks
 * @property {string} script
 *
 * @typedef {object} Size
 * @property {string} counts
 * @property {number} default
 * @property {number} [least] 1 if it is absent
 *
 * @typedef {TestCampaign | ScriptCampaign} Campaign
 * @typedef {keyof typeof CAMPAIGNS} CampaignName
 * @typedef {'case' | 'durability' | 'engine' | 'from' | 'history' | 'jaeger' | 'jobs' | 'minutes' | 'postgres' | 'seconds' | 'seed'} OptionName
 */

/**
 * The options that some campaigns have besides `--size`.
 * @type {Record<OptionName, { value: string, means: string, default?: string, isRequired?: boolean }>}
 */
export const OPTIONS = {
  case: { value: 'TEXT', means: 'runs only the tests whose title contains this text' },
  durability: { value: 'MODE', means: 'the durability of the nodes. With `os`, the campaign must fail' },
  engine: { value: 'NAME,…', means: 'runs only on these engines' },
  from: {
    value: 'COMMIT,…',
    means: 'one run for each version with which the nodes begin; each is built once',
    default: LAST_RELEASE,
  },
  history: { value: 'FILE', means: 'writes all calls to this file; scripts/porcupine/README.md has its format' },
  jaeger: {
    value: 'PROGRAM',
    means: 'the file of Jaeger 2. `.ci/run` shows how Zipkin is installed',
    isRequired: true,
  },
  jobs: { value: 'N', means: 'runs at a time. If a run misses a limit of time, repeat it alone', default: '1' },
  minutes: { value: 'N', means: 'how long the campaign runs', default: '10' },
  postgres: {
    value: 'SETUP,…',
    means: 'kills PostgreSQL: a `single` server, or one with a standby (`hosts`, `moving` address, `pooler`)',
  },
  seconds: { value: 'S', means: 'the duration of each measurement', default: '2' },
  seed: { value: 'N', means: 'chooses the events and their order', default: '1' },
}

/** Each of these scenarios lets one kind of fault happen to real nodes. Its file has the name of its row. */
const FAULTS = {
  'all-killed': fault('all-killed', 'three nodes that are killed at once lose nothing'),
  'rolling-restart': fault('rolling-restart', 'five nodes restart in turn without a failed call'),
  'isolated-leader': fault('isolated-leader', 'a leader without its peers refuses calls', { isOnlyCampaign: false }),
  partitions: fault('partitions', 'five nodes keep working while the network splits them in three ways'),
  'one-way-link': fault('one-way-link', 'a leader that cannot receive steps down'),
  'bad-network': fault('bad-network', 'a cluster survives lost packets and a slow link'),
  'suspended-leader': fault('suspended-leader', 'a leader that resumes gives no outdated answer'),
  'clock-steps': fault('clock-steps', 'leases and messages expire on time while a clock jumps'),
  'torn-write': fault('torn-write', 'a node starts wherever its last write was torn'),
  'flipped-bit': fault('flipped-bit', 'a follower repairs a damaged log from its peers'),
  'unsynced-writes': fault('unsynced-writes', 'a node keeps every confirmed write if its disk drops unsynced ones'),
  'full-disk': fault('full-disk', 'a node with a full disk steps aside, and catches up when it has room'),
  'broken-disk': fault('broken-disk', 'a leader whose disk fails stops at once', { isOnlyCampaign: false }),
  'slow-disk': fault('slow-disk', 'a slow disk of a leader slows writes only for seconds'),
  'grow-and-shrink': fault('grow-and-shrink', 'members change during faults, and no term has two leaders'),
  strangers: fault('strangers', 'nodes refuse strangers, and go on undisturbed'),
}

/** @satisfies {Record<string, Campaign>} */
const REAL_NODES = {
  'leader-kills': {
    checks: 'no acknowledged write is lost while leaders are killed',
    files: ['test/process/failover.test.ts'],
    title: 'kills of a leader',
    size: { counts: 'kills', default: 30 },
  },
  followers: {
    checks: 'browsers follow entities through a rolling restart, and each ends with the right state',
    files: ['test/process/followers.test.ts'],
    size: { counts: 'browsers, ten for each entity', default: 1000, least: 10 },
  },
  wine: {
    checks: 'all quick tests pass with Node for Windows, under Wine',
    files: ['test/process/system/windows.test.ts'],
    title: 'the quick tests pass',
  },
  'deploy-pauses': {
    checks: 'no kind of work pauses for more than 0.5 s when a replica stops, or 1.5 s when it is killed',
    files: ['test/process/deploy-pauses.test.ts'],
    size: { counts: 'rounds', default: 1 },
    isOnlyCampaign: true,
  },
  'gray-failures': {
    checks: 'the healthy nodes are fast again 15 s after a host or link went bad, and doctor names it; needs nft',
    files: ['test/process/gray/gray.test.ts'],
    size: { counts: 'seconds without a fault', default: 600 },
    options: ['case'],
    isOnlyCampaign: true,
  },
  tenants: {
    checks: 'twenty tenants lose nothing and keep their p99 beside a bad one, on three nodes and on PostgreSQL',
    files: ['test/process/bad-tenant.test.ts'],
    size: { counts: 'seconds with and without the bad tenant', default: 40, least: 20 },
    isOnlyCampaign: true,
  },
  'queue-kills': {
    checks: 'no message is lost or reordered while nodes and consumers are killed',
    files: ['test/process/queue-kills.test.ts'],
    size: { counts: 'messages', default: 2_000_000 },
    options: ['minutes'],
    isOnlyCampaign: true,
  },
  'power-cut': {
    checks: 'one and three nodes lose no acknowledged write in power cuts; needs root and loop devices',
    files: ['test/process/power/cuts.test.ts'],
    size: { counts: 'cuts', default: 10 },
    options: ['durability'],
  },
  mishaps: {
    checks: 'no write is lost to suspensions, copied directories or cut log files',
    files: ['test/process/mishaps.test.ts'],
    size: { counts: 'rounds', default: 5 },
    isOnlyCampaign: true,
  },
  upgrade: {
    checks: 'three nodes upgrade under load without a lost write or a failed call',
    files: ['test/process/upgrade.test.ts'],
    options: ['from'],
    isOnlyCampaign: true,
  },
  members: {
    checks: 'nodes are upgraded, replaced, added and removed without a failed call',
    files: ['test/process/members.test.ts'],
    size: { counts: 'minutes', default: 10 },
    options: ['from'],
  },
  platform: {
    checks:
      'the shop loses nothing on a platform that obeys only readiness, limits processor time, and kills after five seconds; needs root',
    files: ['test/process/unattended/deploys.test.ts'],
    size: { counts: 'megabytes', default: 1000 },
    isOnlyCampaign: true,
  },
  unattended: {
    checks: 'the shop outlasts scaling, deploys and faults by itself, and returns from S3; needs root',
    files: ['test/process/unattended/shop.test.ts'],
    size: { counts: 'minutes', default: 20 },
    options: ['seed'],
    isOnlyCampaign: true,
  },
  'way-back': {
    checks: 'the loss of all disks costs at most ten seconds, and a restore to any time equals the ledger',
    files: ['test/process/way-back.test.ts'],
    size: { counts: 'losses of all disks. Each adds 50 MB of data, and two restores to a time', default: 10 },
    options: ['seed', 'case'],
  },
  moves: {
    checks: 'each increment counts once while keys move and leaders are killed',
    files: ['test/process/moves.test.ts'],
    // The test kills a leader during every seventh move.
    size: { counts: 'moves', default: 200, least: 7 },
  },
  transfers: {
    checks: 'transfers between shards stay strictly serializable under faults and moves',
    files: ['test/process/transfers.test.ts'],
    size: { counts: 'seconds', default: 600 },
    options: ['history'],
    isOnlyCampaign: true,
  },
  sessions: {
    checks: 'memory and disk stay level while sessions expire after a minute',
    files: ['test/process/mass-expiry.test.ts'],
    title: 'while sessions',
    size: { counts: 'sessions', default: 10_000_000, least: 50_000 },
    isOnlyCampaign: true,
  },
  'mass-expiry': {
    checks: 'keys that expire in one second stall no shard, and free their memory and disk',
    files: ['test/process/mass-expiry.test.ts'],
    title: 'the same second',
    size: { counts: 'keys', default: 1_000_000 },
    isOnlyCampaign: true,
  },
  'catch-up': {
    checks: 'a snapshot transfer resumes after a cut, and needs little memory',
    files: ['test/process/catch-up.test.ts'],
    size: { counts: 'megabytes', default: 2000 },
    isOnlyCampaign: true,
  },
  paxos: {
    checks: 'Paxos registers stay linearizable and fast while a node fails',
    files: ['test/process/failover.test.ts'],
    title: 'Paxos',
    size: { counts: 'calls', default: 10_000 },
    options: ['history'],
  },
  scan: {
    checks: 'a scan of a large map needs constant memory',
    files: ['test/process/long-scan.test.ts'],
    size: { counts: 'keys', default: 1_000_000 },
    isOnlyCampaign: true,
  },
  overload: {
    checks: 'an overloaded node refuses calls, and limits its memory',
    files: ['test/process/overload.test.ts'],
    title: 'senders',
    size: { counts: 'seconds', default: 60 },
  },
  'small-node': {
    checks: 'one and three nodes in cgroups of 256 MB store values of 2 kB without a refusal, and read them',
    files: ['test/process/small-node.test.ts'],
    size: { counts: 'megabytes', default: 1024 },
    options: ['case'],
  },
  'level-memory': {
    checks: 'the memory of one and of three nodes stays level under mixed calls on all features',
    files: ['test/process/level-memory.test.ts'],
    // Caches fill during the first half.
    size: { counts: 'calls', default: 1_000_000, least: 1_000_000 },
    options: ['case'],
    isOnlyCampaign: true,
  },
  churn: {
    checks: 'memory and disk stay level while queues, maps, topics, locks and more come and go under new names',
    files: ['test/process/churn.test.ts'],
    // Caches fill during the first 100,000 cycles.
    size: { counts: 'cycles', default: 300_000, least: 300_000 },
    isOnlyCampaign: true,
  },
  fairness: {
    checks: 'a backlog delays neither another tenant nor a high priority',
    files: ['test/process/fairness.test.ts'],
    size: { counts: 'messages', default: 1_000_000 },
  },
  'entity-faults': {
    checks: 'entities stay linearizable while nodes are suspended, isolated and killed',
    files: ['test/process/entity-faults.test.ts'],
    size: { counts: 'minutes', default: 10 },
    options: ['history', 'postgres'],
  },
  'entity-kill': {
    checks: 'all entities answer within three seconds after a node was killed',
    files: ['test/process/entity-kill.test.ts'],
    size: { counts: 'entities', default: 100_000 },
  },
  'entity-timers': {
    checks: 'each timer fires once and not early, although all nodes are killed',
    files: ['test/process/entity-timers.test.ts'],
    size: { counts: 'timers', default: 1_000_000 },
    options: ['postgres'],
    isOnlyCampaign: true,
  },
  orders: {
    checks: 'each order ends once and the books balance, through kills, suspensions and deploys',
    files: ['test/process/workflow-orders.test.ts'],
    size: { counts: 'orders', default: 100_000, least: 1000 },
    options: ['postgres'],
  },
  outage: {
    checks: 'one command finishes the runs that an outage has failed, and repeats no step that was not undone',
    files: ['test/process/outage.test.ts'],
    size: { counts: 'runs', default: 10_000 },
    options: ['postgres'],
  },
  migration: {
    checks: 'an application moves to PostgreSQL and back under load, and writes pause for at most 10 s',
    files: ['test/adapter/migration/under-load.test.ts'],
    title: 'and back under load',
    size: { counts: 'keys', default: 1_000_000, least: 10_000 },
  },
  'migration-marks': {
    checks: 'PostgreSQL keeps the promises of a migration, also those about times',
    files: ['test/adapter/migration/postgres-cases.test.ts'],
  },
  'sleeping-runs': {
    checks: 'a sleeping run takes no processor time, and at most 1 kB',
    files: ['test/process/workflow-size.test.ts'],
    title: 'sleeping runs',
    // A tenth of these runs must fill the caches of a node.
    size: { counts: 'runs', default: 1_000_000, least: 500_000 },
    isOnlyCampaign: true,
  },
  'long-run': {
    checks: 'the last steps of a long run take as long as its first steps',
    files: ['test/process/workflow-size.test.ts'],
    title: 'as long as',
    size: { counts: 'steps', default: 10_000, least: 1000 },
    isOnlyCampaign: true,
  },
  'large-results': {
    checks: 'an agent whose steps return a growing context finishes in less than 512 MB',
    files: ['test/process/large-results.test.ts'],
    title: 'context grows',
    size: { counts: 'turns', default: 1000, least: 300 },
  },
  'idle-actors': {
    checks: 'an idle actor takes less than 2 kB',
    files: ['test/process/actors.test.ts'],
    title: 'idle actors',
    size: { counts: 'actors', default: 1_000_000 },
  },
  metrics: {
    checks: '/metrics stays small and fast with many queues',
    files: ['test/process/many-queues.test.ts'],
    size: { counts: 'queues', default: 100_000 },
  },
  console: {
    checks: 'each page of the console loads from each node within a second',
    files: ['test/browser/speed.test.ts'],
    size: { counts: 'queues', default: 1000 },
  },
  traces: {
    checks: 'Jaeger and Zipkin show the same trace as the console',
    files: ['test/process/tracing-systems.test.ts'],
    title: 'Jaeger',
    options: ['jaeger'],
  },
}

/** @satisfies {Record<string, Campaign>} */
const VIRTUAL_TIME = {
  cron: {
    checks: 'a schedule fires once for each second while leaders are killed',
    files: ['test/simulation/due.test.ts'],
    title: 'a cron schedule',
    size: { counts: 'minutes', default: 10 },
  },
  'name-races': {
    checks: 'one of five programs gets a name while a node is cut off',
    files: ['test/simulation/name-race.test.ts'],
    size: { counts: 'races', default: 1000 },
  },
  'gray-simulation': {
    checks: 'every kind of call on the healthy nodes is fast again 15 s after a node or link went bad',
    files: ['test/simulation/gray.test.ts'],
    size: { counts: 'seeds', default: 1000 },
  },
  'atomic-handlers': {
    checks: 'a handler changes everything or nothing, whichever step is its last',
    files: ['test/simulation/atomic.test.ts'],
    size: { counts: 'kills', default: 1000 },
  },
  'transfer-seeds': {
    checks: 'Porcupine accepts the histories of transfers between shards',
    files: ['test/process/transfer-seeds.test.ts'],
    size: { counts: 'seeds', default: 500 },
    isOnlyCampaign: true,
  },
  resize: {
    checks: 'each increment counts once while a map gets four times the shards',
    files: ['test/simulation/hash-range.test.ts'],
    title: 'four times as many shards',
    size: { counts: 'shards', default: 32 },
  },
  'outdated-map': {
    checks: 'a program with an outdated shard map gets no wrong answer',
    files: ['test/simulation/sharding.test.ts'],
    title: 'outdated',
    size: { counts: 'moves', default: 1000 },
  },
  'cancelled-moves': {
    checks: 'a cancelled split or merge loses no write',
    files: ['test/simulation/moves.test.ts'],
    title: 'at any moment',
    size: { counts: 'moves', default: 200 },
  },
  'zone-loss': {
    checks: 'nodes in three zones lose a zone and no data',
    files: ['test/simulation/zones.test.ts'],
    title: 'lose a zone',
    size: { counts: 'nodes', default: 30, least: 3 },
  },
  capacity: {
    checks: 'the cost of a write stays level as a cluster grows; prints the figures of the guide on capacity',
    files: ['test/simulation/capacity.test.ts'],
    size: { counts: 'nodes', default: 64, least: 8 },
  },
  'deleted-registers': {
    checks: 'deleted Paxos registers leave nothing on the disks',
    files: ['test/simulation/registers.test.ts'],
    title: 'made and deleted',
    size: { counts: 'registers', default: 1_000_000 },
  },
  storage: {
    checks: 'tables and their snapshots agree with a model',
    files: [
      'test/unit/native/engine/machine/key-value/image.test.ts',
      'test/unit/native/engine/machine/key-value/mixed-load.test.ts',
      'test/unit/native/engine/machine/key-value/write-buffer.test.ts',
      'test/unit/native/engine/machine/shard/image.test.ts',
    ],
    title: '(seed ',
    size: { counts: 'seeds', default: 30 },
  },
  consumers: {
    checks: 'a consumer keeps its credit and its messages while connections break',
    files: ['test/unit/native/client/queue/consumption.test.ts'],
    size: { counts: 'seeds', default: 1000 },
  },
  'actor-groups': {
    checks: 'the members of a program that ends leave their group in time',
    files: ['test/unit/api/actor/group.test.ts'],
    title: 'thousands of members',
    size: { counts: 'members', default: 10_000 },
  },
  crdts: {
    checks: 'seven replicas of each CRDT agree with a sequential model',
    files: ['test/unit/native/engine/protocol/eventual/convergence.test.ts'],
    size: { counts: 'operations', default: 100_000 },
  },
  'absent-replica': {
    checks: 'a replica that returns late brings no deleted key back',
    files: ['test/unit/native/engine/protocol/eventual/absence.test.ts'],
    title: 'was away',
    size: { counts: 'returns', default: 1000 },
  },
  'workflow-model': {
    checks: 'random workflows see what they would see in plain JavaScript',
    files: ['test/unit/api/workflow/random/model.test.ts'],
    size: { counts: 'programs', default: 5000, least: 100 },
  },
  'workflow-versions': {
    checks: 'random runs that a released version has begun end as they do under that version',
    files: ['test/unit/api/workflow/random/released.test.ts'],
    size: { counts: 'runs', default: 500 },
  },
}

/** @satisfies {Record<string, Campaign>} */
const OTHER_ENGINES = {
  'engine-kills': {
    checks: 'a driver loses nothing while its engine is killed and suspended',
    files: ['test/adapter/engine-kills.test.ts'],
    size: { counts: 'messages', default: 100_000 },
    options: ['engine'],
    isOnlyCampaign: true,
  },
  'postgres-kills': {
    checks: 'queues, topics and transactions lose nothing while PostgreSQL is killed and fails over',
    files: ['test/adapter/postgres-kills.test.ts'],
    size: { counts: 'calls', default: 20_000 },
    options: ['postgres'],
  },
  'postgres-back': {
    checks: 'only unreplicated writes are lost when PostgreSQL fails over to a lagging standby, and is restored',
    files: ['test/adapter/postgres-going-back.test.ts'],
    title: 'under load',
    size: { counts: 'failovers', default: 10 },
  },
  'postgres-idle': {
    checks: 'idle programs cost PostgreSQL little: all of them behind PgBouncer, and two fifths of them without it',
    files: ['test/adapter/postgres-idle.test.ts'],
    size: { counts: 'programs', default: 50 },
  },
  'postgres-contract': {
    checks: 'the conformance suite passes with the least rights while PostgreSQL is killed',
    files: ['test/adapter/postgres-conformance.test.ts'],
    size: { counts: 'kills', default: 10 },
    options: ['postgres'],
    isOnlyCampaign: true,
  },
  'postgres-differ': {
    checks: 'random programs of maps, locks and queues get the same answers from PostgreSQL and the memory driver',
    files: ['test/adapter/postgres-differ.test.ts'],
    size: { counts: 'seeds', default: 500 },
    options: ['seed'],
  },
  'engine-speed': {
    checks: 'compares the speed of each driver with the bare client of its engine',
    files: ['test/adapter/engine-speed.test.ts'],
    size: { counts: 'rounds', default: 5 },
    options: ['engine', 'seconds'],
    isOnlyCampaign: true,
  },
  'engine-table': {
    checks: 'runs the driver contract on every engine, and writes its table in the docs',
    files: ['test/adapter/comparison.test.ts'],
    isOnlyCampaign: true,
  },
}

/** @satisfies {Record<string, Campaign>} */
const SCRIPTS = {
  differ: { checks: 'the memory driver and the engine answer random calls alike', script: 'scripts/differ.mjs' },
  canary: { checks: 'the simulation finds each planted bug', script: 'scripts/canary.mjs' },
  mutate: { checks: 'the tests notice changes in the named source files', script: 'scripts/mutate.mjs' },
  properties: { checks: 'the property tests pass with other random values', script: 'scripts/properties.mjs' },
  fuzz: { checks: 'each parser gives a value or a coded error, at a cost in proportion', script: 'scripts/fuzz.mjs' },
  examples: { checks: 'each example runs to its end', script: 'scripts/examples/run.mjs' },
  screenshots: { checks: 'photographs every page of the console', script: 'scripts/picture/pages.mjs' },
  picture: { checks: "makes the README's picture of the console again", script: 'scripts/picture/main.mjs' },
}

/** @type {TestCampaign} */
const ALL_FAULTS = {
  checks: 'all scenarios of this group',
  files: Object.values(FAULTS).flatMap(({ files }) => files),
  size: { counts: 'runs', default: 1 },
  options: ['jobs'],
  isFault: true,
}

/** The campaigns under the headings of `--list`. */
export const GROUPS = {
  'Real nodes': REAL_NODES,
  'Faults of disks, clocks and networks': { faults: ALL_FAULTS, ...FAULTS },
  'Virtual time': VIRTUAL_TIME,
  'Other engines': OTHER_ENGINES,
  'Scripts, which take arguments of their own': SCRIPTS,
}

export const CAMPAIGNS = { ...REAL_NODES, faults: ALL_FAULTS, ...FAULTS, ...VIRTUAL_TIME, ...OTHER_ENGINES, ...SCRIPTS }

/**
 * @param {string} name
 * @param {string} checks
 * @returns {TestCampaign}
 */
function fault(name, checks, { isOnlyCampaign = true } = {}) {
  const files = [`test/process/fault/${name}.test.ts`]
  return { checks, files, size: { counts: 'runs', default: 1 }, options: ['jobs'], isOnlyCampaign, isFault: true }
}
