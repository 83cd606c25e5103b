import { expect, onTestFinished, test, vi } from 'vitest'
import { TroupeError } from '../../../../../../src/base/error.ts'
import type { GroupId, NodeId } from '../../../../../../src/base/identity.ts'
import type { Group } from '../../../../../../src/native/engine/cluster/group/group.ts'
import { Snapshotter, type SnapshotterPorts } from '../../../../../../src/native/engine/cluster/snapshot/snapshotter.ts'
import { TimeSlices } from '../../../../../../src/native/engine/cluster/snapshot/time-slices.ts'
import type { LogDevice, SnapshotStore } from '../../../../../../src/native/engine/host/log-device.ts'
import { MemoryPieceStores } from '../../../../../../src/native/engine/host/piece-files.ts'
import { MemorySnapshots } from '../../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { DEFAULT_COMPACTION } from '../../../../../../src/native/engine/host/snapshot-policy.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { TestCluster } from '../cluster.ts'
import { RULES } from '../rules.ts'

const SHARE = 64 * 1024
/** The shard gets half of `bytesBetween`, which is `SHARE`; the meta group gets the other half. */
const compaction = { bytesBetween: 2 * SHARE, entriesBetween: Number.POSITIVE_INFINITY, entriesKept: 4096 }
const stretched = { ...DEFAULT_COMPACTION, ...compaction, reviewMs: 10 }
const value = new Uint8Array(1000).fill(7)
const shard = 1 as GroupId
const QUEUE = { name: 'jobs', rules: RULES }
const TOPIC = {
  name: 'events',
  rules: { partitions: 1, keepMs: 3_600_000, keepBytes: 2 ** 30, keepCount: 1000, compact: false },
}

/** Counts what is written to snapshots. */
class CountedSnapshots extends MemorySnapshots {
  bytes = 0

  override begin(...place: Parameters<MemorySnapshots['begin']>): ReturnType<MemorySnapshots['begin']> {
    const writer = super.begin(...place)
    const write = (chunk: Uint8Array) => {
      this.bytes += chunk.length
      writer.write(chunk)
    }
    return { ...writer, write }
  }
}

function groupOf(cluster: TestCluster): Group | undefined {
  return cluster.nodes[0]?.groups.get(shard)
}

function keptBytes(cluster: TestCluster): number {
  const core = groupOf(cluster)?.core
  return core?.bytes(core.first.index, core.last.index) ?? Number.NaN
}

/** Writes `count` values, a hundred each second, to the keys that `key` names. */
async function fill(cluster: TestCluster, count: number, key: (at: number) => string, settleMs = 3000): Promise<void> {
  const { maps } = cluster.application(true)
  for (let at = 0; at < count; at++) {
    void maps.set('map', key(at), value, {})
    await cluster.run(10)
  }
  await cluster.run(settleMs)
}

test('a Raft group takes a snapshot once it has used up its share of the log, and then keeps only half of its share', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
  await fill(cluster, 500, (at) => `key ${at % 10}`)
  expect(groupOf(cluster)?.core.last.index).toBeGreaterThan(400)
  const kept = keptBytes(cluster)
  expect(kept).toBeGreaterThan(SHARE / 4)
  // The log may also have the entries that came before the next review.
  expect(kept).toBeLessThan(SHARE * 3)
})

test('a busy node writes at most twice as many bytes to snapshots as to its log, however large the state is', {
  tags: 'long',
}, async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  await fill(cluster, 2000, (at) => `key ${at % 1000}`)
  expect(snapshots.newest(shard)?.bytes).toBeGreaterThan(1_000_000)
  expect(snapshots.bytes).toBeLessThan(2 * 2000 * value.length)
})

test.each([
  { keys: 5, shares: 1, what: 'after its share of the log if its maps are small' },
  { keys: 24, shares: 1.5, what: 'when its log is four times as large as its maps' },
  { keys: 60, shares: 2, what: 'after twice its share at the latest' },
])('a busy group takes a snapshot $what', { tags: 'long' }, async ({ keys, shares }) => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction: stretched })
  let writes = 0
  for (; snapshots.bytes === 0; writes++) await fill(cluster, 1, () => `key ${writes % keys}`, 0)
  // The log has about 1,080 bytes for each write.
  expect((writes * 1080) / SHARE).toBeCloseTo(shares, 0.7)
})

test('a group that has logged more than its share takes a snapshot once its writes pause, and the next one early', {
  tags: 'long',
}, async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction: stretched })
  await fill(cluster, 90, (at) => `key ${at % 50}`)
  expect(snapshots.bytes).toBe(0)
  await cluster.run(20_000)
  expect(keptBytes(cluster)).toBeLessThan(SHARE)
  const early = snapshots.bytes
  await fill(cluster, 90, (at) => `key ${at % 50}`, 0)
  expect(snapshots.bytes).toBeGreaterThan(early)
})

test.each([
  { backlog: 0, what: 'after writes of maps' },
  { backlog: 1000, what: 'after a long backlog' },
])(
  'a snapshot of half the size of the usual log is written at half the pace $what',
  { tags: 'long' },
  async ({ backlog }) => {
    const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction: stretched })
    const { queues, queueAdmin } = cluster.application(true)
    const message = { key: 'a', payload: value, headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
    const begin = vi.spyOn(TimeSlices.prototype, 'begin')
    onTestFinished(() => begin.mockRestore())
    for (let at = 0; at < backlog; at++) void queues.send(QUEUE, { ...message, deduplication: undefined }, {})
    await fill(cluster, 130, (at) => `key ${at % 64}`, 0)
    void queueAdmin.purge(QUEUE.name, 'all', {})
    await cluster.run(2000)
    const paces = Array.from(new Set(begin.mock.contexts as TimeSlices[]), ({ bytesOfLogged }) => bytesOfLogged)
    expect(paces).toEqual([expect.closeTo(0.5, 1)])
  },
)

test('a large group takes a snapshot on an idle node once its log has a quarter of its size, and not while writes go on', {
  tags: 'long',
}, async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  /** Overwrites keys until the group has just taken a snapshot, and returns the bytes of all snapshots so far. */
  const untilSnapshot = async (): Promise<number> => {
    for (const before = snapshots.bytes; snapshots.bytes === before;) await fill(cluster, 50, (at) => `key ${at}`, 0)
    await cluster.run(20_000)
    return snapshots.bytes
  }
  await fill(cluster, 2000, (at) => `key ${at}`, 0)
  const before = await untilSnapshot()
  await fill(cluster, 300, (at) => `key ${at}`, 20_000)
  await fill(cluster, 500, (at) => `key ${at}`, 0)
  expect(snapshots.bytes).toBe(before)
  await cluster.run(20_000)
  expect(snapshots.bytes).toBeGreaterThan(before + 2000 * value.length)
  expect(keptBytes(cluster)).toBeLessThan(SHARE)
  // The next snapshot needs only half the usual log.
  const early = snapshots.bytes
  await fill(cluster, 1300, (at) => `key ${at}`, 0)
  expect(snapshots.bytes).toBeGreaterThan(early)
})

test.each([
  { isAway: false, what: 'takes its snapshot on an idle node if all members are there' },
  {
    isAway: true,
    what: 'takes no snapshot on an idle node while a member is away, because that member will need the log',
  },
])('a large group $what', { tags: 'long' }, async ({ isAway }) => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { snapshots: () => new MemorySnapshots(), compaction })
  await fill(cluster, 400, (at) => `key ${at}`, 20_000)
  if (isAway) cluster.crash('n3')
  await cluster.run(5000)
  const before = groupOf(cluster)?.core.first.index
  await fill(cluster, 120, (at) => `key ${at}`, 20_000)
  expect(groupOf(cluster)?.core.first.index === before).toBe(isAway)
})

test('a group takes no snapshot while its log has mostly waiting messages, and takes one when they are gone', async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  const { queues, queueAdmin } = cluster.application(true)
  const message = { key: 'a', payload: value, headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
  for (let at = 0; at < 500; at++) void queues.send(QUEUE, { ...message, deduplication: undefined }, {})
  await cluster.run(5000)
  expect(keptBytes(cluster)).toBeGreaterThan(500 * value.length)
  expect(snapshots.bytes).toBe(0)
  void queueAdmin.purge(QUEUE.name, 'all', {})
  await cluster.run(5000)
  expect(keptBytes(cluster)).toBeLessThan(SHARE)
})

test('a group takes no snapshot while its backlog is being worked off, and takes one when the work pauses', {
  tags: 'long',
}, async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  const { queues, messages } = cluster.application(true)
  const message = { key: '', payload: value, headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
  const sent = Array.from({ length: 1000 }, () => queues.send(QUEUE, { ...message, deduplication: undefined }, {}))
  await cluster.run(5000)
  for (const { id } of await Promise.all(sent.slice(0, 900))) {
    void messages.remove(QUEUE.name, id, {})
    await cluster.run(10)
  }
  expect(snapshots.bytes).toBe(0)
  await cluster.run(5000)
  expect(snapshots.bytes).toBeGreaterThan(100 * value.length)
  expect(keptBytes(cluster)).toBeLessThan(SHARE)
})

test('a group takes no snapshot while its log has mostly records that a topic keeps', async () => {
  const snapshots = new CountedSnapshots()
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  const { topics } = cluster.application(true)
  for (let at = 0; at < 500; at++) void topics.publish(TOPIC, { key: 'a', payload: value, headers: {} }, {})
  await cluster.run(5000)
  expect(keptBytes(cluster)).toBeGreaterThan(500 * value.length)
  expect(snapshots.bytes).toBe(0)
})

test('a node that starts loads its snapshot in many turns of the event loop, and then answers reads', {
  tags: 'long',
}, async () => {
  const snapshots = new MemorySnapshots()
  await fill(new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction }), 1500, (at) => `key ${at}`)
  const position = snapshots.newest(shard)?.header.position
  const again = new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction })
  while (groupOf(again) === undefined) again.queue.step(Number.POSITIVE_INFINITY)
  const group = groupOf(again)
  let turns = 0
  for (; group?.applied.index === 0; turns++) {
    expect(group.ageMs).toBe(Number.POSITIVE_INFINITY)
    again.queue.step(Number.POSITIVE_INFINITY)
  }
  expect(turns).toBeGreaterThan(4)
  // The replica may also have executed the first entry of its term, because a lone node leads at once.
  expect(group?.applied.index).toBeGreaterThanOrEqual(position?.index ?? Number.NaN)
  let found: Uint8Array | undefined
  void again
    .application(true)
    .maps.get('map', 'key 1', {})
    .then((answer) => {
      found = answer.value
    })
  await again.run(3000)
  expect(found?.length).toBe(value.length)
})

test('a snapshot that proves to be damaged while it is loaded stops only its group', async () => {
  const snapshots = new MemorySnapshots()
  await fill(new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction }), 500, (at) => `key ${at}`)
  const whole = snapshots.newest(shard)
  if (whole === undefined) throw new Error('there is a snapshot')
  const read = () => {
    throw new TroupeError('DATA_DAMAGED', 'the snapshot is damaged')
  }
  const newest = (id: GroupId) => (id === shard ? { ...whole, read } : undefined)
  const again = new TestCluster(['n1'], 1, {
    snapshots: () => ({ newest, begin: snapshots.begin.bind(snapshots), remove() {} }),
  })
  await again.run(1000)
  expect(groupOf(again)?.failure?.message).toBe('the snapshot is damaged')
  expect(again.events).toContainEqual(expect.objectContaining({ type: 'damaged', group: shard, isAlone: true }))
})

test('a snapshot that the state machine cannot read stops only its group', async () => {
  const snapshots = new MemorySnapshots()
  await fill(new TestCluster(['n1'], 1, { snapshots: () => snapshots, compaction }), 500, (at) => `key ${at}`)
  const whole = snapshots.newest(shard)
  if (whole === undefined) throw new Error('there is a snapshot')
  const read = (offset: number, length: number) => whole.read(offset, length).slice().fill(0xff)
  const newest = (id: GroupId) => (id === shard ? { ...whole, read } : undefined)
  const again = new TestCluster(['n1'], 1, {
    snapshots: () => ({ newest, begin: snapshots.begin.bind(snapshots), remove() {} }),
  })
  await again.run(1000)
  expect(groupOf(again)?.failure?.message).toContain('its snapshot cannot be read')
})

test('a state that cannot be written to a snapshot stops only its group', async () => {
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
  await cluster.run(2000)
  const group = groupOf(cluster) as Group
  group.machine.freeze = () => {
    throw new RangeError('too long')
  }
  const driver = cluster.application(true)
  for (let at = 0; at < 200; at++) void driver.maps.set('map', `key ${at}`, value, {}).catch(() => {})
  await cluster.run(3000)
  expect(group.failure?.message).toBe('its snapshot cannot be written: too long')
})

test('a node that returns under heavy writes gets one snapshot, and the rest from the log', {
  tags: 'long',
}, async () => {
  const names = ['n1', 'n2', 'n3']
  // A new snapshot is due long before the peer has the last one, as with large payloads.
  const often = { ...compaction, entriesBetween: 50 }
  const cluster = new TestCluster(names, 1, { snapshots: () => new MemorySnapshots(), compaction: often, delayMs: 40 })
  await cluster.run(2000)
  const pairs = names.slice(0, 2).flatMap((name) => [
    [name, 'n3'],
    ['n3', name],
  ]) as [NodeId, NodeId][]
  for (const pair of pairs) cluster.network.cut(...pair)
  await fill(cluster, 3000, (at) => `key ${at}`)
  for (const pair of pairs) cluster.network.heal(...pair)
  await fill(cluster, 1500, (at) => `key ${at}`, 0)
  const applied = cluster.nodes.map((node) => node.groups.get(shard)?.applied.index ?? 0)
  expect(applied[2]).toBeGreaterThan((applied[0] ?? 0) - 100)
})

/** Ports that add the work of later turns to `steps`. */
function portsOf(log: Partial<LogDevice>, snapshots: SnapshotStore, steps: (() => void)[]): SnapshotterPorts {
  return {
    clock: new EventQueue(),
    scheduler: { at: () => ({ cancel() {} }), defer: (task) => void steps.push(task) },
    damaged: () => {},
    shortened: () => {},
    isComplete: () => true,
    log: { chainAt: () => 1, ...log } as LogDevice,
    snapshots,
    pieces: new MemoryPieceStores(),
    guard: (task) => task(),
  }
}

/** Begins a snapshot of a group with so many keys. The test runs the later steps, and lets the disk finish. */
async function begunSnapshot(keys: number) {
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
  await fill(cluster, keys, (at) => `key ${at}`)
  const group = groupOf(cluster) as Group
  const store = new MemorySnapshots()
  const steps: (() => void)[] = []
  const finishing: (() => void)[] = []
  const begin: SnapshotStore['begin'] = (...place) => {
    const writer = store.begin(...place)
    return { ...writer, finish: (done) => void finishing.push(() => writer.finish(done)) }
  }
  const compact = vi.fn<() => void>()
  const frozen = group.machine.freeze()
  const release = vi.spyOn(frozen, 'release')
  vi.spyOn(group.machine, 'freeze').mockReturnValue(frozen)
  const ports = portsOf({ groupsToCompact: () => [], compact }, { newest: () => undefined, begin, remove() {} }, steps)
  const snapshotter = new Snapshotter(ports, { bytesBetween: 1, entriesBetween: 1, entriesKept: 0 })
  snapshotter.review(new Map([[shard, group]]))
  return { group, steps, finishing, compact, release }
}

test('a node that has to give up its replica of a group while it writes a snapshot of it continues to work', async () => {
  const { group, steps, finishing, compact } = await begunSnapshot(50)
  for (const step of steps) step()
  expect(finishing).toHaveLength(1)
  group.stop()
  for (const finish of finishing) finish()
  expect(compact).not.toHaveBeenCalled()
})

test('a node that abandons a snapshot releases the frozen state, so that its room on the disk becomes free', async () => {
  const { group, steps, finishing, release } = await begunSnapshot(200)
  expect(release).not.toHaveBeenCalled()
  group.stop()
  for (const step of steps) step()
  expect(finishing).toEqual([])
  expect(release).toHaveBeenCalledOnce()
})

test.each([
  { snapshotBytes: SHARE, wastedBytes: 1, outcome: 'takes a snapshot' },
  { snapshotBytes: 100 * SHARE, wastedBytes: 49 * SHARE, outcome: 'waits' },
  { snapshotBytes: 100 * SHARE, wastedBytes: 51 * SHARE, outcome: 'takes a snapshot' },
])(
  'a group with a snapshot of $snapshotBytes bytes $outcome if it makes the log waste $wastedBytes bytes',
  async ({ snapshotBytes, wastedBytes, outcome }) => {
    const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
    await fill(cluster, 10, (at) => `key ${at}`)
    const store = new MemorySnapshots()
    const begin = vi.fn<SnapshotStore['begin']>((...place) => store.begin(...place))
    const newest = () => ({ header: { position: { index: 0 } }, bytes: snapshotBytes, close() {} })
    const groupsToCompact = (allowed = 0) => (wastedBytes > allowed ? [shard] : [])
    const ports = portsOf({ groupsToCompact, compact() {} }, { newest, begin } as unknown as SnapshotStore, [])
    new Snapshotter(ports, compaction).review(new Map([[shard, groupOf(cluster) as Group]]))
    expect(begin.mock.calls.length === 0 ? 'waits' : 'takes a snapshot').toBe(outcome)
  },
)

test.each([
  { otherBytes: 0, outcome: 'pauses' },
  { otherBytes: 100_000, outcome: 'goes on' },
])(
  'the snapshot of a group with few writes $outcome if another group logs $otherBytes bytes in each turn',
  async ({ otherBytes, outcome }) => {
    const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
    await fill(cluster, 1000, (at) => `key ${at}`)
    const group = groupOf(cluster) as Group
    const steps: (() => void)[] = []
    const other = {
      isStopped: true,
      readCount: 0,
      core: { last: { index: 1 }, bytes: () => steps.length * otherBytes },
    }
    const ports = portsOf({ groupsToCompact: () => [], compact() {} }, new MemorySnapshots(), steps)
    const pause = vi.spyOn(ports.scheduler, 'at')
    const groups = new Map([group, other as unknown as Group].map((one, at) => [(1 + at) as GroupId, one]))
    new Snapshotter(ports, { bytesBetween: 1, entriesBetween: 1, entriesKept: 0 }).review(groups)
    for (const step of steps) step()
    const isWritten = ports.snapshots.newest(shard) !== undefined
    expect([isWritten, pause.mock.calls.length > 0]).toEqual(outcome === 'pauses' ? [false, true] : [true, false])
  },
)

test.each([
  { reads: true, outcome: 'pauses while clients read' },
  { reads: false, outcome: 'goes on without a pause on an idle node' },
])('a large snapshot $outcome', { tags: 'long' }, async ({ reads }) => {
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots(), compaction })
  await fill(cluster, 3000, (at) => `key ${at}`)
  const { maps } = cluster.application(true)
  const steps: (() => void)[] = []
  const ports = portsOf({ groupsToCompact: () => [], compact() {} }, new MemorySnapshots(), steps)
  const time = { ...ports, clock: cluster.queue }
  const pause = vi.spyOn(ports.scheduler, 'at')
  const limits = { bytesBetween: 1, entriesBetween: 1, entriesKept: 0 }
  new Snapshotter(time, limits).review(new Map([[shard, groupOf(cluster) as Group]]))
  // The node counts as busy for a moment after the snapshot has begun.
  steps.shift()?.()
  pause.mockClear()
  for (let turn = 0; turn < 2; turn++) {
    await cluster.run(100)
    if (reads) void maps.get('map', 'key 0', {})
    await cluster.run(10)
    steps.shift()?.()
  }
  expect(pause.mock.calls.length > 0).toBe(reads)
})
