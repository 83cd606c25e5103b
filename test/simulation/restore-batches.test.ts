/** A restoration writes the keys of maps without a leader in batches. */

import { expect, onTestFinished, test, vi } from 'vitest'
import { crdt, defineMap } from '../../src/entry/index.ts'
import { NativeEventualMaps } from '../../src/native/client/map/eventual.ts'
import { backUp, operator, reading, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const FLAGS = defineMap<string>('flags', { consensus: 'paxos' })
const LIKES = defineMap('likes', { consistency: 'eventual', merge: crdt.counter() })
const KEYS = Array.from({ length: 1200 }, (_, at) => `key-${at}`)

async function begin(): Promise<Scene> {
  const scene = await Scene.begin({ shards: SHARDS, syncMs: [5, 5] })
  onTestFinished(() => scene.close())
  return scene
}

test('registers are restored side by side', async () => {
  const [scene, copy] = [await begin(), await begin()]
  const flags = scene.application().troupe.map(FLAGS)
  await scene.settled(Promise.all(KEYS.map((key) => flags.set(key, key))))
  const [backup, begun] = [await backUp(scene), copy.now]
  await copy.settled(operator(copy).driver.backups.restore(reading(backup)))
  // One after the other, each register would need two syncs.
  expect(copy.now - begun).toBeLessThan(2 * KEYS.length)
  const found = await copy.settled(copy.application().troupe.map(FLAGS).getMany(KEYS))
  expect(found.map((entry) => entry?.value)).toEqual(KEYS)
})

test('a restoration that has loaded only some keys of a batch continues, and counts nothing twice', async () => {
  const [scene, copy] = [await begin(), await begin()]
  const likes = scene.application().troupe.map(LIKES)
  await scene.settled(Promise.all(KEYS.map((key) => likes.change(key, (count) => count.add(1)))))
  await scene.pass(1000)
  const backup = await backUp(scene)
  const load = Reflect.get(NativeEventualMaps.prototype, 'load')
  let calls = 0
  const failing = vi.spyOn(NativeEventualMaps.prototype, 'load').mockImplementation(function (
    this: NativeEventualMaps,
    ...given
  ) {
    return ++calls === 600 ? Promise.reject(new Error('interrupted')) : load.apply(this, given)
  })
  onTestFinished(() => failing.mockRestore())
  const restore = () => copy.settled(operator(copy).driver.backups.restore(reading(backup)))
  await expect(restore()).rejects.toThrow('interrupted')
  failing.mockClear()
  await restore()
  const doubted = failing.mock.calls.map(([, , mayExist]) => mayExist)
  expect(doubted).toEqual(KEYS.map((_, at) => at < 1024))
  await copy.pass(1000)
  const restored = copy.application().troupe.map(LIKES)
  const found = await copy.settled(Promise.all(KEYS.map((key) => restored.get(key))))
  expect(found.map((entry) => entry?.value)).toEqual(KEYS.map(() => 1))
})
