import { afterEach, beforeEach, expect, test } from 'vitest'
import { compareKeys } from '../../src/base/key/key-order.ts'
import { defineMap, type MapScanOptions, type Troupe, type TroupeMap } from '../../src/entry/index.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { Scene } from './scene.ts'

const counts = defineMap<number>('counts', { sharding: 'hash-range' })
const KEYS = [...Array.from({ length: 300 }, (_, at) => `k${at}`), 'a', 'a\0', '😀', '＄'].toSorted(compareKeys)
const SHARDS = sizeOf('resize', 2)
const INCREMENTS_PER_SECOND = IS_CAMPAIGN ? 1000 : 50
const COUNTED_KEYS = 10 * INCREMENTS_PER_SECOND
const LONG_TIMEOUT = { timeout: 600_000 }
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

/** Increments random keys at a fixed rate until `isOver`. Returns the number of increments. */
async function count(isOver: () => boolean): Promise<number> {
  const { troupe: program, computer } = scene.application()
  const adds: Promise<unknown>[] = []
  while (!isOver()) {
    for (let left = INCREMENTS_PER_SECOND / 50; left > 0; left--)
      adds.push(program.map(counts).update(`k${scene.random.below(COUNTED_KEYS)}`, (sum = 0) => sum + 1, LONG_TIMEOUT))
    await new Promise<void>((resolve) => computer.at(computer.now() + 20, resolve))
  }
  return (await Promise.all(adds)).length
}

test('a map gets four times as many shards, and then fewer, while programs count and nodes crash, and each increment counts once', {
  timeout: 900_000 + 60_000 * SHARDS,
}, async () => {
  await scene.settled(troupe.cluster.resize(counts, SHARDS, LONG_TIMEOUT))
  expect(await shards()).toBe(SHARDS)
  let [added, crashes] = [0, 0]
  for (const wanted of [4 * SHARDS, 3]) {
    let isResized = false
    const resized = troupe.cluster.resize(counts, wanted, LONG_TIMEOUT).finally(() => {
      isResized = true
    })
    const counted = count(() => isResized)
    await scene.pass(100 + scene.random.below(200))
    expect(isResized, 'the first crash comes too late').toBe(false)
    while (!isResized) {
      await scene.restart(scene.cluster.nodes[crashes++ % 3] ?? scene.leader, 500)
      await scene.until(scene.now + 2000 + scene.random.below(2000), () => isResized)
    }
    await resized
    added += await scene.settled(counted)
    expect(await shards()).toBe(wanted)
    expect((await scene.settled(scanned())).reduce((sum, { value }) => sum + value, 0)).toBe(added)
  }
})

test('a scan of hash ranges yields the keys of its range in their order', async () => {
  await scene.settled(troupe.cluster.resize(counts, 3))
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
  await scene.settled(troupe.cluster.resize(counts, 4))
  await scene.settled(Promise.all([map.set('b2', 1), map.delete('b1')]))
  expect(await scene.settled(watches)).toEqual([
    ['delete b1', 'set b1', 'set b2'],
    ['delete b1', 'set b1'],
  ])
})

test('hash ranges refuse a key without room for its slot, a split at a key, and a wrong number of shards', async () => {
  await scene.settled(map.set('k'.repeat(4093), 1))
  await expect(map.set('k'.repeat(4094), 1)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await expect(troupe.cluster.split(counts, 'm')).rejects.toThrow('troupe.cluster.resize')
  await expect(troupe.cluster.resize(counts, 257)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(troupe.cluster.resize(defineMap('plain'), 2)).rejects.toThrow("sharding: 'hash-range'")
})
