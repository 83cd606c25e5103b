/** Counts and clears the keys of a map while they move between range shards. */

import { expect, onTestFinished, test, vi } from 'vitest'
import { knownMap } from '../../src/api/data/map/definitions.ts'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import { Router } from '../../src/native/client/route/router.ts'
import { Scene } from './scene.ts'
import { toolOf } from './stalled-run.ts'

const ranged = defineMap<string>('items', { sharding: 'range' })
const ofTenants = defineMap<string>('items', { sharding: 'directory' })
const KEYS = Array.from({ length: 12 }, (_, at) => `t${at % 3}/${at}`)

async function begin(): Promise<{ readonly scene: Scene; readonly troupe: Troupe }> {
  const scene = await Scene.begin({ nodes: 1, delayMs: 1 })
  onTestFinished(() => scene.close())
  return { scene, troupe: scene.application().troupe }
}

test('a range map can be split and merged before its first write', async () => {
  const { scene, troupe } = await begin()
  await scene.settled(troupe.cluster.merge(ranged, 'm'))
  await scene.settled(troupe.cluster.split(ranged, 'm'))
  const written = await scene.settled(Promise.all(['a', 'z'].map((key) => troupe.map(ranged).set(key, ''))))
  expect(written[0]?.receipt.shard).not.toBe(written[1]?.receipt.shard)
})

test.each([ranged, ofTenants])(
  '`clear` and the list of maps count each key of $name once, at each moment of a split and a merge',
  { tags: 'long' },
  async (definition) => {
    const { scene, troupe } = await begin()
    const map = troupe.map(definition)
    const { troupe: distant, computer } = scene.application()
    computer.lagMs = 2
    for (let round = 0; round < 60; round++) {
      await scene.settled(map.setMany(KEYS.map((key) => [key, ''])))
      const moved = troupe.cluster[round % 2 === 0 ? 'split' : 'merge'](definition, 't1/')
      const lists = Array.from({ length: 30 }, (_, at) =>
        new Promise<void>((resolve) => void computer.at(computer.now() + at * 2, resolve)).then(() =>
          distant.cluster.maps(),
        ),
      )
      const awaited = round < 4 ? await scene.settled(Promise.all(lists)) : []
      for (const list of awaited) expect(list).toMatchObject([{ keys: 12 }])
      if (round >= 4) await scene.pass(round >>> 1)
      expect(await scene.settled(map.clear()), `round ${round}`).toBe(KEYS.length)
      expect(await scene.settled(troupe.cluster.maps())).toEqual([])
      await scene.settled(Promise.all([moved, ...lists]))
      expect(await scene.count(definition)).toBe(0)
    }
  },
)

test('neither copies nor expired keys count during a slow merge', { tags: 'long' }, async () => {
  const { scene, troupe } = await begin()
  const map = troupe.map(ranged)
  await scene.settled(troupe.cluster.split(ranged, 'b'))
  await scene.settled(map.setMany(Array.from({ length: 1100 }, (_, at) => [`a${at}`, ''])))
  await scene.settled(map.setMany(Array.from({ length: 10 }, (_, at) => [`z${at}`, 'x'.repeat(150_000)])))
  await scene.settled(map.set('a', '', { ttl: 4000 }))
  await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 65_536 }))
  const merged = troupe.cluster.merge(ranged, 'b', { timeout: 600_000 })
  await scene.pass(6000)
  expect((await scene.settled(troupe.cluster.moves())).moves).toHaveLength(1)
  expect(await scene.settled(troupe.cluster.maps())).toMatchObject([{ keys: 1110 }])
  expect(await scene.settled(map.clear())).toBe(1110)
  await scene.settled(merged)
  expect(await scene.count(ranged)).toBe(0)
})

test('a cache keeps to its limit during a slow merge, in which no copy counts', { tags: 'long' }, async () => {
  const { scene, troupe } = await begin()
  const cache = troupe.map(defineMap<string>('items', { sharding: 'range', limit: { keys: 20 } }))
  await scene.settled(troupe.cluster.split(ranged, 'b'))
  await scene.settled(cache.setMany(Array.from({ length: 10 }, (_, at) => [`a${at}`, ''])))
  await scene.settled(cache.setMany(Array.from({ length: 10 }, (_, at) => [`z${at}`, 'x'.repeat(150_000)])))
  await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 65_536 }))
  const merged = troupe.cluster.merge(ranged, 'b', { timeout: 600_000 })
  await scene.pass(5000)
  await scene.settled(cache.setMany(Array.from({ length: 5 }, (_, at) => [`aa${at}`, ''])))
  await scene.pass(3000)
  expect((await scene.settled(troupe.cluster.moves())).moves).toHaveLength(1)
  expect(await scene.count(ranged)).toBe(20)
  await scene.settled(merged)
  expect(await scene.count(ranged)).toBe(20)
})

test.each(['t0/0', 't2/2'])(
  'a cache counts a moving key once if the shard of %s answers late',
  { tags: 'long' },
  async (key) => {
    const { scene, troupe } = await begin()
    await scene.settled(troupe.cluster.split(ranged, 't1/'))
    await scene.settled(troupe.map(ranged).setMany(KEYS.map((one) => [one, ''])))
    const { receipt } = await scene.settled(troupe.map(ranged).set(key, ''))
    const ask = Reflect.get(Router.prototype, 'ask')
    let asked = 0
    // The second query to a shard chooses the keys.
    const held = vi.spyOn(Router.prototype, 'ask').mockImplementation(async function (this: Router, ...given) {
      if (given[1] === receipt.shard && ++asked === 2) await troupe.cluster.merge(ranged, 't1/')
      return ask.apply(this, given)
    })
    onTestFinished(() => held.mockRestore())
    const trimmed = toolOf(scene).driver.expiry.trim?.(knownMap(ranged).name, { keys: 3 }, {})
    await scene.settled(Promise.resolve(trimmed))
    expect(asked).toBeGreaterThan(1)
    expect(await scene.count(ranged)).toBe(3)
  },
)
