import { expect, onTestFinished, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

test("a write with `ack: 'all'` does not wait until the spare has the later writes of other programs", async () => {
  const scene = await Scene.begin({ syncMs: [0.1, 0.4] })
  onTestFinished(() => scene.close())
  const maps = Array.from({ length: 8 }, () => scene.application().troupe.map(defineMap('m')))
  for (const map of maps) await scene.settled(map.set('first', 1))
  const end = scene.now + 500
  const waits: number[] = []
  const writers = maps.map(async (map, at) => {
    while (scene.now < end) {
      const begun = scene.now
      await map.set(`k${at}`, 1, at === 0 ? { ack: 'all' } : {})
      if (at === 0) waits.push(scene.now - begun)
    }
  })
  await scene.settled(Promise.all(writers))
  expect(waits.length).toBeGreaterThan(50)
  // The network takes up to 12 ms, and a spare waits for up to 50 ms.
  expect(Math.max(...waits)).toBeLessThan(20)
})
