import { afterEach, expect, test } from 'vitest'
import { standing } from '../../src/call/standing.ts'
import { defineMap, type MapOptions, type TroupeMap } from '../../src/entry/index.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const HOUR = 3_600_000
const LONG_TIMEOUT = { timeout: 60_000 }
const KINDS: readonly MapOptions['sharding'][] = ['hash', 'range', 'hash-range', 'directory']
const scenes: Scene[] = []

async function begin(options: Parameters<typeof Scene.begin>[0] = {}): Promise<Scene> {
  const scene = await Scene.begin({ shards: SHARDS, ...options })
  scenes.push(scene)
  return scene
}

afterEach(() => {
  for (const scene of scenes.splice(0)) scene.close()
})

function mapOf(scene: Scene, options: MapOptions = {}): TroupeMap<unknown> {
  return scene.application().troupe.map(defineMap('sessions', options))
}

function entries(count: number, prefix = 't/k'): [string, number][] {
  return Array.from({ length: count }, (_, at) => [`${prefix}${String(at).padStart(5, '0')}`, at])
}

async function keysOf(map: TroupeMap<unknown>, options = {}): Promise<string[]> {
  const keys = []
  for await (const { key } of map.scan(options)) keys.push(key)
  return keys
}

/** The number of keys that the shards store, expired or not. */
async function stored(scene: Scene): Promise<number> {
  const maps = await scene.settled(scene.application().troupe.cluster.maps())
  return maps.reduce((sum, { name, keys }) => sum + (name.startsWith('sessions') ? keys : 0), 0)
}

test.each(KINDS)(
  'a key of a %s map keeps its expiry through snapshots and a restart of all nodes',
  async (sharding) => {
    const scene = await begin({ logBytes: 64 * 1024 })
    const map = mapOf(scene, { ...(sharding && { sharding }) })
    await scene.settled(map.setMany(entries(50), { ttl: 30_000, ...LONG_TIMEOUT }))
    await scene.settled(map.set('t/long', 1, { ttl: HOUR }))
    for (let round = 0; round < 60; round++) await scene.settled(map.set('t/filler', 'x'.repeat(8000)))
    for (const node of scene.cluster.nodes) scene.cluster.crash(node)
    await scene.pass(10_000)
    for (const node of scene.cluster.nodes) scene.cluster.restart(node)
    expect((await scene.settled(map.get('t/k00000', LONG_TIMEOUT)))?.ttl).toBeLessThan(20_000)
    await scene.pass(20_000)
    expect(await stored(scene)).toBe(2)
    expect((await scene.settled(map.get('t/long')))?.ttl).toBeGreaterThan(HOUR - 60_000)
  },
)

test('a backup keeps the expiry of each key, and brings no key back that has expired since', async () => {
  const scene = await begin()
  for (const sharding of ['hash', 'range'] as const) {
    const map = mapOf(scene, { sharding })
    const writes = [map.set('short', 1, { ttl: 20_000 }), map.set('long', 2, { ttl: HOUR }), map.set('ever', 3)]
    await scene.settled(Promise.all(writes))
  }
  const later = await restored(await backUp(scene), {}, 60_000)
  scenes.push(later)
  for (const sharding of ['hash', 'range'] as const) {
    const [short, long, ever] = await later.settled(mapOf(later, { sharding }).getMany(['short', 'long', 'ever']))
    expect([short, ever?.value, ever?.ttl]).toEqual([undefined, 3, undefined])
    expect(long?.ttl).toBeGreaterThan(HOUR - 90_000)
    expect(long?.ttl).toBeLessThan(HOUR - 50_000)
  }
})

test('keys that expire during a split reach a watch once each, and the others keep their expiries', async () => {
  const scene = await begin({ delayMs: 5 })
  const { troupe } = scene.application()
  const sessions = defineMap('sessions', { sharding: 'range' })
  const map = troupe.map(sessions)
  await scene.settled(map.set('z', 0, { ttl: HOUR }))
  const { changes, first } = await scene.settled(standing((onStanding) => map.watch({ onStanding })))
  await scene.settled(Promise.all(entries(300).map(([key, at]) => map.set(key, at, { ttl: 200 + 10 * at }))))
  await scene.settled(troupe.cluster.split(sessions, 't/k00001', LONG_TIMEOUT))
  const expired: string[] = []
  for (let next = first; expired.length < 300; next = changes.next()) {
    const { value } = await scene.settled(next)
    if (value.type === 'expired') expired.push(value.key)
  }
  expect(expired.sort()).toEqual(entries(300).map(([key]) => key))
  expect((await scene.settled(map.get('z')))?.ttl).toBeGreaterThan(HOUR - 60_000)
  expect(scene.events.filter((event) => JSON.stringify(event).includes('differs'))).toEqual([])
})

test('reads and scans hide many keys that expire together, before the shard has removed them', async () => {
  const scene = await begin({ shards: 1, syncMs: [20, 20] })
  const map = mapOf(scene)
  await scene.settled(map.setMany([['a', 0] as const, ['z', 0] as const]))
  for (const prefix of ['k', 'l', 'm']) await scene.settled(map.setMany(entries(4000, prefix), { ttl: 10_000 }))
  await scene.pass(10_000)
  const reads = [keysOf(map), keysOf(map, { reverse: true }), keysOf(map, { read: 'local' }), map.get('m03999')]
  expect(await scene.settled(Promise.all(reads))).toEqual([['a', 'z'], ['z', 'a'], ['a', 'z'], undefined])
  expect(await stored(scene)).toBeGreaterThan(2)
  await scene.pass(5000)
  expect(await stored(scene)).toBe(2)
})

test('a replica without contact to its leader hides a key at its expiry', async () => {
  const scene = await begin({ shards: 1 })
  const [follower = scene.leader] = scene.followers
  const map = scene.application([follower]).troupe.map(defineMap('sessions'))
  await scene.settled(map.set('a', 1, { ttl: 5000 }))
  await scene.pass(1000)
  scene.split([follower])
  expect((await scene.settled(map.get('a', { read: 'local' })))?.value).toBe(1)
  await scene.pass(5000)
  expect(await scene.settled(map.get('a', { read: 'local' }))).toBeUndefined()
})

test('increments and swaps happen once, and return their results, while leaders crash', async () => {
  const scene = await begin({ shards: 1, logBytes: 64 * 1024, delayMs: 2 })
  const map = mapOf(scene)
  const counts: Promise<number>[] = []
  const former: Promise<unknown>[] = []
  for (let round = 0; round < 6; round++) {
    for (let call = 0; call < 50; call++) {
      counts.push(map.increment('count', 1, LONG_TIMEOUT).then(({ value }) => value))
      former.push(map.getAndSet('last', counts.length, LONG_TIMEOUT).then((found) => found?.value ?? 0))
    }
    await scene.pass(3 + round)
    await scene.restart(scene.leader, 2000)
  }
  const sorted = (numbers: unknown[]): unknown[] => numbers.sort((a, b) => Number(a) - Number(b))
  expect(sorted(await scene.settled(Promise.all(counts)))).toEqual(Array.from(counts.keys(), (at) => at + 1))
  former.push(map.getAndDelete('last').then((found) => found?.value))
  expect(sorted(await scene.settled(Promise.all(former)))).toEqual([...former.keys()])
})

test.each(KINDS)('a %s map with a limit drops the keys that were used longest ago', async (sharding) => {
  const scene = await begin()
  const map = mapOf(scene, { ...(sharding && { sharding }), limit: { keys: 3 } })
  for (const key of ['t/a', 't/b', 't/c']) await scene.settled(map.set(key, 1, LONG_TIMEOUT))
  await scene.settled(map.get('t/a'))
  await scene.settled(map.set('t/d', 1))
  await scene.pass(200)
  expect(await scene.settled(keysOf(map))).toEqual(['t/a', 't/c', 't/d'])
})

test('programs that fill one cache together leave it exactly full', async () => {
  const scene = await begin()
  const maps = [1, 2, 3].map(() => mapOf(scene, { limit: { keys: 500 } }))
  await scene.settled(Promise.all(maps.map((map, at) => map.setMany(entries(2500, `p${at}`)))))
  await scene.pass(2000)
  expect(await stored(scene)).toBe(500)
})

test('one of many callers in several programs computes a remembered value, also for longer than its claim', async () => {
  const scene = await begin()
  let runs = 0
  const remember = ({ troupe, computer }: ReturnType<Scene['application']>): Promise<unknown>[] =>
    Array.from({ length: 20 }, () =>
      troupe
        .map(defineMap('pages'))
        .remember(
          'home',
          () => new Promise((done) => computer.at(computer.now() + 12_000, done.bind(null, ++runs))),
          LONG_TIMEOUT,
        ),
    )
  const values = await scene.settled(Promise.all([1, 2, 3].flatMap(() => remember(scene.application()))))
  expect([runs, new Set(values)]).toEqual([1, new Set([1])])
})

test('another program computes a remembered value if the first one dies', async () => {
  const scene = await begin()
  const pages = defineMap('pages')
  const first = scene.application()
  first.troupe
    .map(pages)
    .remember('home', () => new Promise(() => {}))
    .catch(() => {})
  await scene.pass(500)
  const second = scene.application().troupe.map(pages)
  const waiting = second.remember('home', () => 'second')
  await scene.settled(first.troupe.close())
  expect(await scene.settled(waiting)).toBe('second')
})

test('a node that needs seconds to catch up, and then leads, lets keys expire on time', { tags: 'long' }, async () => {
  const scene = await begin({ shards: 1, delayMs: 100, logBytes: 256 * 2 ** 20 })
  const [map, first] = [mapOf(scene), scene.leader]
  scene.cluster.crash(first)
  const filler = new Uint8Array(500_000)
  for (let round = 0; round < 50; round++) await scene.settled(map.set('filler', filler, LONG_TIMEOUT))
  await scene.settled(map.set('k', 1, { ttl: 60_000 }))
  const endAt = scene.now + 60_000
  scene.cluster.restart(first)
  await scene.pass(20_000)
  expect(scene.leader).toBe(first)
  const left = (await scene.settled(map.get('k')))?.ttl ?? 0
  expect(Math.abs(scene.now + left - endAt)).toBeLessThan(500)
})
