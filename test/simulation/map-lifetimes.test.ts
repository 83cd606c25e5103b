/** Tests expiry, limits and caches where they meet the start of a cluster, a conversion, and the end of a program. */

import { afterEach, expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const HOUR = 3_600_000
const limited = defineMap('pages', { limit: { keys: 5 } })
let scene: Scene

afterEach(() => scene.close())

test.each(['close', 'drain'] as const)(
  'programs that write and %s at once keep a map within its limit',
  async (end) => {
    scene = await Scene.begin({ shards: 3 })
    for (const program of ['a', 'b', 'c']) {
      const { troupe } = scene.application()
      const entries = Array.from({ length: 10 }, (_, at) => [`${program}${at}`, at] as const)
      const written = troupe.map(limited).setMany(entries)
      await scene.settled(written.then(() => troupe[end]()))
    }
    expect(await scene.count(limited)).toBe(5)
  },
)

test('a program that cannot enforce a limit closes after a second', async () => {
  scene = await Scene.begin({ shards: 3 })
  const { troupe } = scene.application()
  await scene.settled(troupe.map(limited).set('a', 1))
  for (const node of scene.followers) scene.cluster.crash(node)
  await scene.settled(troupe.map(limited).set('b', 1, { timeout: 100 })).catch(() => {})
  const before = scene.now
  await scene.settled(troupe.close())
  expect(scene.now - before).toBeLessThan(2100)
})

test('a conversion invalidates the cached keys of both definitions', async () => {
  scene = await Scene.begin({ shards: 3 })
  const { troupe } = scene.application()
  const [from, to] = [defineMap('m', { cache: true }), defineMap('m', { cache: true, sharding: 'range' })]
  await scene.settled(troupe.map(from).set('k', 7, { ttl: HOUR }))
  await scene.settled(Promise.all([troupe.map(from).getMany(['k', 'absent']), troupe.map(to).get('k')]))
  await scene.settled(scene.application().troupe.cluster.convert(from, to))
  await scene.pass(100)
  for (const key of ['k', 'absent'])
    await expect(scene.settled(troupe.map(from).get(key))).rejects.toMatchObject({ code: 'CONVERTED' })
  expect(await scene.settled(troupe.map(to).get('k'))).toMatchObject({ value: 7, ttl: expect.any(Number) })
})

test('the very first calls on a new cluster can count, and let keys expire', async () => {
  scene = Scene.unfounded({ shards: 3, syncMs: [1, 30] })
  const map = scene.application().troupe.map(defineMap('m', { ttl: HOUR }))
  const calls = Promise.all([map.increment('a'), map.set('b', 1).then(() => map.get('b'))])
  const entry = { value: 1, ttl: expect.any(Number) }
  expect(await scene.settled(calls)).toMatchObject([entry, entry])
})
