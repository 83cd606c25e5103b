import { describe, expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

/** The first change of a watch, or its error. */
function firstOf(scene: Scene, watch: AsyncIterable<unknown>): Promise<unknown> {
  const next = watch[Symbol.asyncIterator]().next()
  return scene.settled(next.then(({ value }: { readonly value?: unknown }) => value).catch((error: unknown) => error))
}

describe.each(['range', 'directory'] as const)("a map with the sharding '%s'", (sharding) => {
  const events = defineMap<string>('events', { sharding })

  test.each([
    ['keys', ['t/saved']],
    ['no keys', []],
  ])('a cluster that was restored from a backup with %s refuses the cursors of the old cluster', async (_, keys) => {
    const old = await Scene.begin({ shards: SHARDS })
    const before = old.application().troupe.map(events)
    for (const key of keys) await old.settled(before.set(key, 'saved'))
    const backup = await backUp(old)
    const { revision } = await old.settled(before.set('t/lost', 'lost'))
    // Each simulated cluster begins at the same time.
    const copy = await restored(backup, {}, old.now)
    old.close()
    const map = copy.application().troupe.map(events)
    await copy.settled(map.set('u/new', 'new'))
    expect(await firstOf(copy, map.watch({ from: revision }))).toMatchObject({ code: 'COMPACTED' })
    copy.close()
  })
})

test('after a split of an empty map, a watch resumes from 0 and from a new revision, but not from an older cluster', async () => {
  const events = defineMap<string>('events', { sharding: 'range' })
  const old = await Scene.begin()
  const lost = await old.settled(old.application().troupe.map(events).set('z', 'lost'))
  const scene = await Scene.begin({ seed: 77 })
  await scene.pass(old.now)
  old.close()
  const { troupe } = scene.application()
  const map = troupe.map(events)
  // The first call creates the range shard.
  await scene.settled(map.delete('absent'))
  await scene.settled(troupe.cluster.split(events, 'm'))
  for (const prefix of ['a', 'z']) {
    const { revision } = await scene.settled(map.set(prefix, 'first'))
    await scene.settled(map.set(prefix, 'second'))
    expect(await firstOf(scene, map.watch({ prefix, from: 0n }))).toMatchObject({ value: 'first' })
    expect(await firstOf(scene, map.watch({ prefix, from: revision }))).toMatchObject({ value: 'second' })
    expect(await firstOf(scene, map.watch({ prefix, from: lost.revision }))).toMatchObject({ code: 'COMPACTED' })
  }
  scene.close()
})
