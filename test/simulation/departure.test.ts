import { expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const VALUE = 'x'.repeat(2000)

test('a node that crashes just after it deleted a replica starts again', async () => {
  const scene = await Scene.begin({ nodes: 5, shards: 5, logBytes: 256 * 1024 })
  const { cluster } = scene
  const { troupe } = scene.application()
  const map = troupe.map(defineMap<string>('texts'))
  for (let round = 0; round < 12; round++) {
    await scene.settled(Promise.all(Array.from({ length: 100 }, (_, at) => map.set(`${at}`, VALUE))))
    await scene.pass(1000)
  }
  const node = required(cluster.nodes.at(-1), 'a node')
  const snapshots = (): number =>
    cluster.storageOf(node).files.filter((file) => /^snapshot-[1-9]\d*-\d+$/.test(file)).length
  const before = snapshots()
  expect(before).toBeGreaterThan(1)
  const removed = troupe.cluster.removeNode(node, { timeout: 60_000 })
  await scene.until(scene.now + 60_000, () => snapshots() < before)
  cluster.crash(node)
  await scene.pass(1000)
  cluster.restart(node)
  await scene.pass(100)
  expect(cluster.isRunning(node)).toBe(true)
  await scene.settled(removed)
  scene.close()
})

test('the calls of a program go on when its node forwards them to a node that has just been removed', async () => {
  const scene = await Scene.begin({ nodes: 5, shards: 5 })
  const { cluster } = scene
  const [own, leaving] = [required(cluster.nodes[0], 'a node'), required(cluster.nodes[4], 'a node')]
  const others = cluster.nodes.slice(1, 4)
  const map = scene.application([own]).troupe.map(defineMap<number>('numbers'))
  await scene.settled(map.set('a', 1))
  // The program's node reaches only the leaving one, and so misses the removal.
  for (const other of others) cluster.network.cut(other, own)
  await scene.pass(5000)
  const removed = scene.application(others).troupe.cluster.removeNode(leaving, { timeout: 60_000 })
  await scene.until(scene.now + 60_000, () => cluster.roster.site(leaving).running?.node.groups.size === 0)
  const writes = Promise.allSettled(Array.from({ length: 20 }, (_, at) => map.set(`${at}`, at)))
  await scene.pass(500)
  for (const other of others) cluster.network.heal(other, own)
  expect((await scene.settled(writes)).filter(({ status }) => status === 'rejected')).toEqual([])
  await scene.settled(removed)
  scene.close()
})
