import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue } from '../../src/entry/index.ts'
import { ShardReplica } from '../../src/native/engine/cluster/group/shard-replica.ts'
import { LEVEL, LOWEST_LEVEL } from '../../src/native/format/command/level.ts'
import { NO_SHARD } from '../../src/native/format/wire/request.ts'
import { Scene } from './scene.ts'

const NEXT = LEVEL + 1
const values = defineMap<number>('values')
let scene: Scene

afterEach(() => scene.close())

const levelOf = (node: NodeId) => scene.cluster.status(node)?.level

async function upgrade(node: NodeId, level = NEXT): Promise<void> {
  scene.cluster.install(node, level)
  await scene.restart(node, 100)
}

/** Checks that a write and a read succeed. */
async function write(at: number): Promise<void> {
  const map = scene.application().troupe.map(values)
  await scene.settled(map.set('k', at))
  expect((await scene.settled(map.get('k')))?.value).toBe(at)
}

test('the cluster begins to use new kinds of log entries once every member supports them, and answers calls all the time', async () => {
  scene = await Scene.begin({ shards: 2 })
  const { cluster } = scene
  for (const [at, node] of cluster.nodes.entries()) {
    expect(cluster.nodes.map((other) => levelOf(other))).toEqual([LEVEL, LEVEL, LEVEL])
    await write(at)
    await upgrade(node)
  }
  await scene.pass(2000)
  expect(cluster.nodes.map((node) => levelOf(node))).toEqual([NEXT, NEXT, NEXT])
  await write(9)
  // The agreed level survives a restart of all nodes.
  for (const node of cluster.nodes) cluster.crash(node)
  for (const node of cluster.nodes) cluster.restart(node)
  await scene.pass(100)
  expect(cluster.nodes.map((node) => levelOf(node))).toEqual([NEXT, NEXT, NEXT])
  await write(10)
  cluster.checkDigests()
})

test.each([LOWEST_LEVEL, LEVEL])(
  'each entry of a shard of a new cluster has the level %i of its founders',
  async (level) => {
    const take = vi.spyOn(ShardReplica.prototype, 'take')
    onTestFinished(() => take.mockRestore())
    scene = await Scene.begin({ shards: 2, level })
    await write(1)
    const ofShards = take.mock.calls.filter((_, at) => (take.mock.contexts[at] as ShardReplica).shard !== NO_SHARD)
    expect(new Set(ofShards.map(([, used]) => used))).toEqual(new Set([level]))
  },
)

test('a node whose version does not support the log entries of the cluster fails to start with VERSION_SKEW', async () => {
  scene = await Scene.begin()
  const { cluster } = scene
  for (const node of cluster.nodes) await upgrade(node)
  await scene.pass(2000)
  const [node] = scene.followers
  if (node === undefined) throw new Error('nobody follows')
  cluster.crash(node)
  cluster.install(node, LEVEL)
  cluster.restart(node)
  await expect(scene.pass(1000)).rejects.toMatchObject({ code: 'VERSION_SKEW', details: { level: NEXT } })
})

test('a running node with an old version stops when it learns that the cluster uses log entries that it does not support', async () => {
  scene = await Scene.begin()
  const { cluster } = scene
  for (const node of cluster.nodes) cluster.install(node, NEXT)
  const last = cluster.nodes.find((node) => node !== scene.leader) ?? scene.leader
  for (const node of cluster.nodes) if (node !== last) await upgrade(node)
  cluster.crash(last)
  cluster.restart(last)
  const others = cluster.nodes.filter((node) => node !== last)
  await scene.until(scene.now + 10_000, () => others.some((node) => levelOf(node) === NEXT))
  expect(levelOf(last)).toBe(LEVEL)
  cluster.crash(last)
  cluster.install(last, LEVEL)
  cluster.restart(last)
  await expect(scene.pass(5000)).rejects.toMatchObject({ code: 'VERSION_SKEW', details: { level: NEXT } })
})

test('the cluster uses no new kinds of log entries while one member is not upgraded', async () => {
  scene = await Scene.begin()
  const [first, second] = scene.cluster.nodes
  if (first === undefined || second === undefined) throw new Error('there are three')
  await upgrade(first)
  await upgrade(second)
  await scene.pass(60_000)
  expect(scene.cluster.nodes.map((node) => levelOf(node))).toEqual([LEVEL, LEVEL, LEVEL])
  await write(1)
})

test('once a lost node with an old version is replaced, the cluster uses the new kinds of log entries', async () => {
  scene = await Scene.begin({ level: LOWEST_LEVEL })
  const { cluster } = scene
  const [lost, ...others] = cluster.nodes
  if (lost === undefined) throw new Error('there are three')
  cluster.crash(lost)
  for (const node of others) await upgrade(node, LEVEL)
  await scene.pass(5000)
  expect(others.map((node) => levelOf(node))).toEqual([LOWEST_LEVEL, LOWEST_LEVEL])
  cluster.install(lost, LEVEL)
  cluster.replace(lost)
  cluster.restart(lost)
  await scene.until(scene.now + 60_000, () => cluster.nodes.every((node) => levelOf(node) === LEVEL))
  expect(cluster.nodes.map((node) => levelOf(node))).toEqual([LEVEL, LEVEL, LEVEL])
  await write(1)
})

test('a new kind of command is refused until all members support it', async () => {
  scene = await Scene.begin({ level: LOWEST_LEVEL })
  const queue = scene.application().troupe.queue(defineQueue<number>('numbers'))
  for (const node of scene.cluster.nodes) {
    await expect(scene.settled(queue.pause({ key: 'ann' }))).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringContaining('upgrade them, and start those that are down'),
    })
    await scene.settled(queue.send(1, { key: 'ann' }))
    await upgrade(node, LEVEL)
  }
  await scene.pass(2000)
  await scene.settled(queue.pause({ key: 'ann' }))
  expect(await scene.settled(queue.stats())).toMatchObject({ waiting: 3, held: 3 })
  scene.cluster.checkDigests()
})

test('while the last node is away for its upgrade, no other node takes over its replicas', async () => {
  // With this seed, the others take over the copies of a node that has been away for 12 s.
  scene = await Scene.begin({ nodes: 4, shards: 4, seed: 9 })
  const { cluster } = scene
  const [first, second, third, last] = cluster.nodes as [NodeId, NodeId, NodeId, NodeId]
  const copiesOfLast = (): number =>
    cluster.status(first)?.groups.filter(({ shard, replicas }) => shard !== 'meta' && replicas.includes(last)).length ??
    0
  for (const node of [first, second, third]) await upgrade(node)
  await scene.pass(2000)
  const copies = copiesOfLast()
  expect(copies).toBeGreaterThan(0)
  cluster.crash(last)
  await scene.pass(40_000)
  expect(copiesOfLast()).toBe(copies)
  // Once it runs the new version, it can stay away for too long.
  cluster.install(last, NEXT)
  cluster.restart(last)
  await scene.pass(5000)
  cluster.crash(last)
  await scene.pass(40_000)
  expect(copiesOfLast()).toBe(0)
})
