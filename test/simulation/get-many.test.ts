/** Reads many keys with few requests, each of whose keys keeps the guarantees of a single read. */

import { expect, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const KEYS = Array.from({ length: 40 }, (_, at) => `k${at}`)

async function begin(shards: number) {
  const scene = await Scene.begin({ shards })
  onTestFinished(() => scene.close())
  const [direct, forwarded] = [scene.application().troupe, scene.application(scene.followers.slice(0, 1)).troupe]
  return { scene, direct, forwarded }
}

test('`getMany` answers like single reads for present, absent, expiring and repeated keys, also with a schema', async () => {
  const { scene, direct, forwarded } = await begin(2)
  const plain = direct.map(defineMap<string>('m'))
  await scene.settled(plain.setMany(KEYS.slice(0, 30).map((key) => [key, key])))
  await scene.settled(Promise.all([plain.touch('k1', '1h'), plain.touch('k2', '1s')]))
  await scene.pass(1500)
  const keys = [...KEYS, 'k0', 'k0']
  for (const map of [plain, forwarded.map(defineMap('m', { schema: z.string().toUpperCase() }))]) {
    const single = await scene.settled(Promise.all(keys.map((key) => map.get(key))))
    const timeless = (entries: typeof single) => entries.map((entry) => entry && { ...entry, ttl: typeof entry.ttl })
    expect(timeless(await scene.settled(map.getMany(keys)))).toEqual(timeless(single))
    expect(single.filter((entry) => entry !== undefined)).toHaveLength(31)
  }
})

test('`getMany` reads values that do not fit into one answer together', async () => {
  const { scene, forwarded } = await begin(1)
  const map = forwarded.map(defineMap<Uint8Array>('m'))
  const sizes = [600_000, 1_040_000, 5, 600_000, 7]
  for (const [at, size] of sizes.entries()) await scene.settled(map.set(`k${at}`, new Uint8Array(size)))
  const found = await scene.settled(map.getMany(KEYS.slice(0, sizes.length)))
  expect(found.map((entry) => entry?.value.length)).toEqual(sizes)
})

test('`getMany` sees all changes of a transaction that has just ended, although its shards still hold them', async () => {
  const { scene, direct } = await begin(4)
  const counts = defineMap<number>('m')
  for (const count of [1, 2, 3]) {
    const written = direct.transaction((t) => {
      for (const key of KEYS) t.set(counts, key, count)
    })
    const found = await scene.settled(written.then(() => direct.map(counts).getMany(KEYS)))
    expect(found.map((entry) => entry?.value)).toEqual(KEYS.map(() => count))
  }
})

test('`getMany` outlasts the loss of its leader', async () => {
  const { scene, direct } = await begin(2)
  const map = direct.map(defineMap<string>('m'))
  await scene.settled(map.setMany(KEYS.map((key) => [key, key])))
  scene.split([scene.leader])
  expect((await scene.settled(map.getMany(KEYS))).map((entry) => entry?.value)).toEqual(KEYS)
})
