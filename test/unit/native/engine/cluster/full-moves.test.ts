import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { META_GROUP } from '../../../../../src/base/identity.ts'
import { appliedShardMap } from '../../../../../src/native/engine/cluster/group/meta.ts'
import { BALANCE_LIMITS, type BalanceLimits } from '../../../../../src/native/engine/cluster/member/balancer.ts'
import { MemoryBudget } from '../../../../../src/native/engine/cluster/node/shared/memory-budget.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const MAP = 'events@+range'
const [SOURCE, TARGET] = [1, 2]
const VALUE = new Uint8Array(100_000)
const LIMIT_BYTES = 1_000_000_000
const KEYS = Array.from({ length: 20 }, (_, at) => `x${at}`)

/** A budget that the test declares full. */
class Budget extends MemoryBudget {
  isFullNow = (): boolean => false

  override get isFull(): boolean {
    return this.isFullNow() || super.isFull
  }
}

/** Starts three nodes with 2 MB in one range shard. */
async function begin(limitBytes = Number.POSITIVE_INFINITY, balance?: BalanceLimits) {
  const memory = new Budget(limitBytes)
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, {
    memory,
    snapshots: () => new MemorySnapshots(),
    settings: { balance },
  })
  await cluster.run(1000)
  const { maps, nodes } = cluster.application(true)
  const done = async <Result>(call: Promise<Result>): Promise<Result> => {
    let isOver = false
    const end = (): boolean => (isOver = true)
    call.then(end, end)
    while (!isOver) await cluster.run(50)
    return await call
  }
  for (const key of KEYS) await done(maps.set(MAP, key, VALUE, {}))
  const intervalsOf = (shard: number) =>
    cluster.nodes.flatMap(({ groups }) =>
      [...groups.values()].flatMap((group) =>
        group.isLeader ? (group.shard(shard)?.machine.view.intervals ?? []) : [],
      ),
    )[0]
  const split = async () => (await done(nodes.change({ type: 'split', map: MAP, key: 'm' }, {}))).isDone
  const outcomes = () => cluster.events.flatMap((event) => (event.type === 'keys-moved' ? [event.outcome] : []))
  const ranges = () => appliedShardMap(required(cluster.nodes[0]?.groups.get(META_GROUP), 'the meta group'))?.ranges
  return { memory, cluster, maps, nodes, done, intervalsOf, split, outcomes, ranges }
}

test('a move copies nothing to a node near its memory limit, says so once, and ends when there is room', {
  tags: 'long',
}, async () => {
  const { memory, cluster, intervalsOf, split, outcomes } = await begin()
  memory.isFullNow = () => true
  await split()
  await cluster.run(20_000)
  expect(intervalsOf(TARGET)?.bytes).toBe(0)
  expect(outcomes()).toEqual(['no-memory'])
  memory.isFullNow = () => false
  await cluster.run(30_000)
  expect(await split()).toBe(true)
  expect(outcomes()).toMatchObject(['no-memory', { keys: KEYS.length }])
})

test('a move whose copy does not fit into the memory deletes the copy, and can be cancelled', {
  tags: 'long',
}, async () => {
  const { memory, cluster, maps, nodes, done, intervalsOf, split } = await begin()
  memory.isFullNow = () => (intervalsOf(TARGET)?.bytes ?? 0) > 1_000_000
  await split()
  await cluster.run(20_000)
  expect(intervalsOf(TARGET)?.bytes).toBe(0)
  await done(maps.set(MAP, 'x', VALUE, {}))
  const cancel = async () => (await done(nodes.change({ type: 'moves', action: 'cancel' }, {}))).isDone
  expect(await cancel()).toBe(false)
  await cluster.run(2000)
  expect(await cancel()).toBe(true)
})

test('a shard serves its sealed keys again if the memory does not suffice for their last changes', {
  tags: 'long',
}, async () => {
  const { memory, cluster, maps, nodes, done, intervalsOf, split, outcomes } = await begin()
  let wasSealed = false
  memory.isFullNow = () => (wasSealed ||= intervalsOf(SOURCE)?.sealed !== undefined)
  await done(nodes.change({ type: 'moves', bytesPerSecond: 500_000 }, {}))
  await split()
  await cluster.run(2000)
  await done(maps.set(MAP, 'x0', Uint8Array.of(7), {}))
  await cluster.run(10_000)
  expect([wasSealed, outcomes()]).toEqual([true, ['no-memory']])
  expect((await done(maps.get(MAP, 'x0', {}))).value).toEqual(Uint8Array.of(7))
})

test('a split by the cluster that never fits is rolled back, and begins again only after ten minutes', {
  tags: 'long',
}, async () => {
  const scene = await begin(undefined, { ...BALANCE_LIMITS, largeBytes: 1_500_000 })
  const { memory, cluster, intervalsOf, outcomes, ranges } = scene
  memory.isFullNow = () => (intervalsOf(TARGET)?.bytes ?? 0) > 0
  await cluster.run(60_000)
  expect(outcomes()).toEqual(['no-memory', 'given-up'])
  expect([ranges()?.moves, intervalsOf(TARGET)?.bytes]).toEqual([[], 0])
  memory.isFullNow = () => false
  await cluster.run(540_000)
  expect(ranges()?.shards).toHaveLength(1)
  await cluster.run(130_000)
  expect(ranges()?.shards).toHaveLength(2)
})

test('a merge by the cluster that never fits is rolled back, and does not begin again at once', {
  tags: 'long',
}, async () => {
  const limits = { ...BALANCE_LIMITS, largeBytes: 1_500_000, idleMs: 1000 }
  const { memory, cluster, maps, done, outcomes, ranges } = await begin(undefined, limits)
  await cluster.run(20_000)
  for (const key of KEYS.slice(0, -1)) await done(maps.delete(MAP, key, {}))
  memory.isFullNow = () => true
  await cluster.run(150_000)
  expect(outcomes()).toMatchObject([{ keys: expect.any(Number) }, 'no-memory', 'given-up'])
  expect([ranges()?.shards.length, ranges()?.moves]).toEqual([2, []])
})

test('a split by an operator waits for memory as long as it takes', { tags: 'long' }, async () => {
  const { memory, cluster, split, outcomes } = await begin(undefined, BALANCE_LIMITS)
  memory.isFullNow = () => true
  await split()
  await cluster.run(150_000)
  memory.isFullNow = () => false
  await cluster.run(65_000)
  expect(outcomes()).toMatchObject(['no-memory', { keys: KEYS.length }])
})

test('a split by an operator that never fits does not keep the cluster from splitting another shard', {
  tags: 'long',
}, async () => {
  const scene = await begin(undefined, { ...BALANCE_LIMITS, largeBytes: 2_500_000 })
  const { memory, cluster, maps, nodes, done, intervalsOf, split, ranges } = scene
  while (!(await split())) await cluster.run(500)
  memory.isFullNow = () => (intervalsOf(3)?.bytes ?? 0) > 0
  await done(nodes.change({ type: 'split', map: MAP, key: 'x1' }, {}))
  await cluster.run(45_000)
  for (let at = 0; at < 30; at++) await done(maps.set(MAP, `a${at}`, VALUE, {}))
  await cluster.run(20_000)
  expect([ranges()?.shards.length, ranges()?.moves.length]).toEqual([3, 1])
})

/** Splits while the nodes use so many bytes besides the copy. Returns whether they were ever full. */
async function splitBeside(usedBytes: number) {
  const scene = await begin(LIMIT_BYTES)
  const { memory, cluster, intervalsOf, split } = scene
  let wasFull = false
  await split()
  for (let ms = 0; ms < 3000; ms++) {
    // Each byte of the copy counts 50 times, so that the copy takes a tenth of the limit.
    memory.glance(usedBytes + 50 * (intervalsOf(TARGET)?.bytes ?? 0))
    wasFull ||= memory.isFull
    await cluster.run(1)
  }
  return { wasFull, outcomes: scene.outcomes() }
}

test('a move that does not fit stops before its target has to refuse the writes of applications', {
  tags: 'long',
}, async () => {
  expect(await splitBeside(0.8 * LIMIT_BYTES)).toEqual({ wasFull: false, outcomes: ['no-memory'] })
})

test('a move ends although its target uses so much memory that values and keys should leave for the disk', {
  tags: 'long',
}, async () => {
  expect(await splitBeside(0.72 * LIMIT_BYTES)).toMatchObject({ wasFull: false, outcomes: [{ keys: KEYS.length }] })
})
