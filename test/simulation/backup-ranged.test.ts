/** Restores the state that maps have beside their keys: leases, the marks of conversions, and the catalogue. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { defineMap, type MapDefinition, type Troupe } from '../../src/entry/index.ts'
import { backUp, operator, reading, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const plain = defineMap<number>('counts')
const ranged = defineMap<number>('counts', { sharding: 'range' })
let scene: Scene
let troupe: Troupe

beforeEach(async () => {
  scene = await Scene.begin({ shards: SHARDS })
  troupe = scene.application().troupe
})
afterEach(() => scene.close())

/** Replaces the cluster by one that is restored from its backup. */
async function moveToNewCluster(): Promise<readonly Uint8Array[]> {
  const backup = await backUp(scene)
  scene.close()
  scene = await restored(backup)
  troupe = scene.application().troupe
  return backup
}

function restore(backup: readonly Uint8Array[]): Promise<unknown> {
  return scene.settled(operator(scene).driver.backups.restore(reading(backup), { timeout: 60_000 }))
}

async function valuesOf(map: MapDefinition<number>, ...keys: readonly string[]): Promise<readonly unknown[]> {
  return (await scene.settled(troupe.map(map).getMany(keys))).map((entry) => entry?.value)
}

test.each(['range', 'hash-range'] as const)(
  'a restored map with %s sharding has no key of a lease, but one that was written since',
  { tags: 'long' },
  async (sharding) => {
    const map = defineMap<number>('counts', { sharding })
    const lease = await scene.settled(troupe.lease())
    for (const key of ['leased', 'rewritten']) await scene.settled(lease.set(map, key, 1))
    await scene.settled(troupe.map(map).set('rewritten', 2))
    await moveToNewCluster()
    expect(await valuesOf(map, 'leased', 'rewritten')).toEqual([undefined, 2])
    expect(await scene.settled(troupe.cluster.convert(map, plain))).toEqual({ keys: 1 })
  },
)

test('a backup leaves out the keys of a lease that need several answers', { tags: 'long' }, async () => {
  const lease = await scene.settled(troupe.lease())
  const keys = Array.from({ length: 140 }, (_, at) => `${at}`.padEnd(4000, 'x'))
  await scene.settled(Promise.all(keys.map((key) => lease.set(ranged, key, 1))))
  await scene.pass(1000)
  await moveToNewCluster()
  expect(await scene.count(ranged)).toBe(0)
})

test('a converted range map stays barred after a restore', { tags: 'long' }, async () => {
  await scene.settled(troupe.map(ranged).set('a', 1))
  await scene.settled(troupe.cluster.convert(ranged, plain))
  const backup = await moveToNewCluster()
  await expect(scene.settled(troupe.map(ranged).set('a', 2))).rejects.toMatchObject({ code: 'CONVERTED' })
  await scene.settled(troupe.cluster.convert(plain, ranged))
  expect(await restore(backup)).toMatchObject({ isRepeated: true })
  expect(await valuesOf(ranged, 'a')).toEqual([1])
})

test('a conversion that a backup has interrupted bars its source, and goes on', { tags: 'long' }, async () => {
  await scene.settled(troupe.map(ranged).set('a', 1))
  const stop = new AbortController()
  const onProgress = ({ phase }: { readonly phase: string }): void => {
    if (phase === 'copying') stop.abort()
  }
  const converted = troupe.cluster.convert(ranged, plain, { signal: stop.signal, onProgress })
  await expect(scene.settled(converted)).rejects.toThrow('abort')
  await moveToNewCluster()
  await expect(scene.settled(troupe.map(ranged).delete('a'))).rejects.toMatchObject({ code: 'CONVERTED' })
  await scene.settled(troupe.cluster.convert(ranged, plain))
  expect(await valuesOf(plain, 'a')).toEqual([1])
})

test('a cluster that has only a catalogue takes a backup', { tags: 'long' }, async () => {
  await scene.settled(troupe.map(plain).set('a', 1))
  const backup = await backUp(scene)
  const placed = defineMap<number>('counts', { placement: 'shop' })
  await scene.settled(troupe.cluster.convert(plain, placed))
  await scene.settled(troupe.map(placed).clear())
  expect(await scene.settled(troupe.cluster.maps())).toEqual([])
  await scene.settled(operator(scene).driver.maps.set('shop~troupe/catalogue', 'a', Uint8Array.of(1), {}))
  await restore(backup)
  expect(await valuesOf(plain, 'a')).toEqual([1])
})

test('a cluster that bars a range map refuses a backup before it changes anything', { tags: 'long' }, async () => {
  await scene.settled(troupe.map(ranged).set('a', 1))
  const backup = await backUp(scene)
  await scene.settled(troupe.cluster.convert(ranged, plain))
  await scene.settled(troupe.map(plain).clear())
  await expect(restore(backup)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('has converted a map'),
  })
})
