import { afterEach, beforeEach, expect, test } from 'vitest'
import { compareKeys } from '../../src/base/key-order.ts'
import { defineMap, type MapScanOptions, type Troupe, type TroupeMap } from '../../src/index.ts'
import { Scene } from './scene.ts'

const counts = defineMap<number>('counts', { sharding: 'hash-range' })
const KEYS = [...Array.from({ length: 300 }, (_, at) => `k${at}`), 'a', 'a\0', '😀', '＄'].toSorted(compareKeys)
const SHARDS = Number(process.env.SHARDS ?? 2)
let scene: Scene
let troupe: Troupe
let map: TroupeMap<number>

beforeEach(async () => {
  scene = await Scene.begin()
  troupe = scene.application().troupe
  map = troupe.map(counts)
})
afterEach(() => scene.close())

async function scanned(options: MapScanOptions = {}): Promise<readonly { key: string; value: number }[]> {
  const found = []
  for await (const { key, value } of map.scan(options)) found.push({ key, value })
  return found
}

/** The shards that answer for the keys. */
async function shards(): Promise<number> {
  const reads = Array.from({ length: 2000 }, (_, at) => map.get(`k${at}`, { receipt: true }))
  return new Set((await scene.settled(Promise.all(reads))).map(({ receipt }) => receipt.shard)).size
}

test('a map gets four times as many shards, and then fewer, while programs count, and each increment counts once', async () => {
  await scene.settled(troupe.resizeMap(counts, SHARDS))
  expect(await shards()).toBe(SHARDS)
  let added = 0
  for (const wanted of [4 * SHARDS, 3]) {
    let isResized = false
    const resized = troupe.resizeMap(counts, wanted).finally(() => {
      isResized = true
    })
    while (!isResized) {
      const adds = Array.from({ length: 5 }, () => map.update(`k${scene.random.below(500)}`, (count = 0) => count + 1))
      added += (await scene.settled(Promise.all(adds))).length
      await scene.pass(100)
    }
    await resized
    expect(await shards()).toBe(wanted)
    expect((await scene.settled(scanned())).reduce((sum, { value }) => sum + value, 0)).toBe(added)
  }
})

test('a scan of hash ranges yields the keys of its range in their order', async () => {
  await scene.settled(troupe.resizeMap(counts, 3))
  await scene.settled(Promise.all(KEYS.map((key) => map.set(key, 1))))
  const keys = async (options?: MapScanOptions): Promise<readonly string[]> =>
    (await scene.settled(scanned(options))).map(({ key }) => key)
  expect(await keys()).toEqual(KEYS)
  expect(await keys({ prefix: 'k29' })).toEqual(KEYS.filter((key) => key.startsWith('k29')))
  expect(await keys({ until: 'k1', reverse: true, limit: 2 })).toEqual(['k0', 'a\0'])
  expect(await scene.settled(map.clear())).toBe(KEYS.length)
})

test('a watch of hash ranges gets the changes of its keys only, also while the map is resized', async () => {
  const watch = async (options: Parameters<typeof map.watch>[0], count: number): Promise<readonly string[]> => {
    const seen: string[] = []
    for await (const { type, key } of map.watch(options)) if (seen.push(`${type} ${key}`) === count) break
    return seen.toSorted()
  }
  const watches = Promise.all([watch({ prefix: 'b' }, 3), watch({ range: { from: 'b1', until: 'b1\0' } }, 2)])
  await scene.pass(2000)
  await scene.settled(Promise.all([map.set('a', 1), map.set('b1', 1), map.set('c', 1)]))
  await scene.settled(troupe.resizeMap(counts, 4))
  await scene.settled(Promise.all([map.set('b2', 1), map.delete('b1')]))
  expect(await scene.settled(watches)).toEqual([
    ['delete b1', 'set b1', 'set b2'],
    ['delete b1', 'set b1'],
  ])
})

test('hash ranges refuse a key without room for its slot, a split at a key, and a wrong number of shards', async () => {
  await scene.settled(map.set('k'.repeat(4093), 1))
  await expect(map.set('k'.repeat(4094), 1)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await expect(troupe.splitMap(counts, 'm')).rejects.toThrow('troupe.resizeMap')
  await expect(troupe.resizeMap(counts, 257)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(troupe.resizeMap(defineMap('plain'), 2)).rejects.toThrow("sharding: 'hash-range'")
})
