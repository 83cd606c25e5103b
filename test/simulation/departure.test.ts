import { expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineMap } from '../../src/index.ts'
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
