import { afterEach, expect, test } from 'vitest'
import { defineMap, type MapOptions } from '../../src/entry/index.ts'
import { held, keysOf, STORIES, type Stage } from '../unit/api/data/cache-stories.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const LONG_TIMEOUT = { timeout: 60_000 }
const DAY = 86_400_000
const KINDS = ['hash', 'range', 'hash-range', 'directory'] as const
const scenes: Scene[] = []

async function begin(settings: Parameters<typeof Scene.begin>[0] = {}, options: MapOptions = {}) {
  const scene = await Scene.begin({ shards: SHARDS, ...settings })
  scenes.push(scene)
  const { troupe: one, computer } = scene.application()
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => computer.at(computer.now() + ms, resolve))
  const stage: Stage = { one, other: scene.application().troupe, options, sleep }
  return { scene, ...stage }
}

afterEach(() => {
  for (const scene of scenes.splice(0)) scene.close()
})

const cases = KINDS.flatMap((sharding) =>
  Object.entries(STORIES).map(([name, story]) => [sharding, name, story] as const),
)

test.each(cases)('with %s sharding, %s', async (sharding, _, story) => {
  expect.hasAssertions()
  const stage = await begin({}, { sharding })
  await stage.scene.settled(story(stage))
})

test('snapshots and a restart of all nodes keep a computation valid, and one after a deletion void', async () => {
  const { scene, one, other } = await begin({ shards: 1, logBytes: 64 * 1024 })
  const pages = defineMap<string>('pages')
  const slow = { kept: held('kept'), deleted: held('deleted') }
  const calls = Object.entries(slow).map(([key, { compute }]) => one.map(pages).remember(key, compute, LONG_TIMEOUT))
  await scene.pass(500)
  await scene.settled(other.map(pages).delete('deleted'))
  for (let round = 0; round < 60; round++) await scene.settled(other.map(pages).set('filler', 'x'.repeat(8000)))
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  for (const node of scene.cluster.nodes) scene.cluster.restart(node)
  for (const { end } of Object.values(slow)) end()
  await scene.settled(Promise.all(calls))
  expect(await scene.settled(keysOf(other.map(pages)))).toEqual(['filler', 'kept'])
})

test('a computation stays valid while its key moves to another shard, unless that one deletes the key', async () => {
  const { scene, one, other } = await begin()
  const pages = defineMap<string>('pages', { sharding: 'range' })
  await scene.settled(other.map(pages).set('a', 'first', LONG_TIMEOUT))
  const slow = { kept: held('kept'), late: held('deleted') }
  const calls = Object.entries(slow).map(([key, { compute }]) => one.map(pages).remember(key, compute, LONG_TIMEOUT))
  await scene.pass(500)
  await scene.settled(other.cluster.split(pages, 'b', LONG_TIMEOUT))
  await scene.settled(other.map(pages).delete('late'))
  const joined = other.map(pages).remember('kept', () => 'second', LONG_TIMEOUT)
  await scene.pass(500)
  for (const { end } of Object.values(slow)) end()
  expect(await scene.settled(Promise.all([...calls, joined]))).toEqual(['kept', 'deleted', 'kept'])
  expect(await scene.settled(keysOf(other.map(pages)))).toEqual(['a', 'kept'])
})

test('a `clear` at any moment of a split ends the computations of the keys that move', async () => {
  const { scene, one, other } = await begin({ delayMs: 5 })
  const pages = defineMap<string>('pages', { sharding: 'range' })
  await scene.settled(other.map(pages).set('a', 'first', LONG_TIMEOUT))
  for (let round = 0; round < 40; round++) {
    const old = held('old')
    const slow = one.map(pages).remember('z', old.compute, LONG_TIMEOUT)
    await scene.settled(old.begun)
    const splitting = other.cluster.split(pages, `m${round + 10}`, LONG_TIMEOUT)
    await scene.pass(round * 15)
    await scene.settled(Promise.all([other.map(pages).clear(LONG_TIMEOUT), splitting]))
    old.end()
    await scene.settled(slow)
    expect([round, await scene.settled(other.map(pages).get('z'))]).toEqual([round, undefined])
  }
})

test('a backup that was made during a computation can be restored, with the used units of rate limits', async () => {
  const { scene, one } = await begin()
  const [pages, slow, rule] = [defineMap<string>('pages'), held('old'), { limit: 10, per: DAY }]
  void one
    .map(pages)
    .remember('a', slow.compute, LONG_TIMEOUT)
    .catch(() => {})
  await scene.settled(Promise.all([slow.begun, one.rateLimit('api', rule).take('ann', { cost: 4 })]))
  const later = await restored(await backUp(scene), {}, 60_000)
  scenes.push(later)
  const { troupe } = later.application()
  expect(await later.settled(troupe.map(pages).remember('a', () => 'new'))).toBe('new')
  expect((await later.settled(troupe.rateLimit('api', rule).take('ann'))).remaining).toBe(5)
})

test.each(KINDS)('a %s map with a limit keeps a key that another program reads from its cache', async (sharding) => {
  const { scene, one, other } = await begin()
  const pages = defineMap<number>('pages', { sharding, cache: true, limit: { keys: 10 } })
  await scene.settled(one.map(pages).set('t/hot', 0, LONG_TIMEOUT))
  for (let key = 0; key < 50; key++) {
    await scene.settled(Promise.all([one.map(pages).set(`t/${key}`, key), other.map(pages).get('t/hot')]))
    await scene.pass(20)
  }
  expect(await scene.settled(keysOf(one.map(pages)))).toContain('t/hot')
})
