import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { catalogueOf, entryKey } from '../../../../../src/api/data/map/catalogue.ts'
import { defineMap, type MapDefinition } from '../../../../../src/api/data/map/map.ts'
import { MapHandle } from '../../../../../src/api/data/map/map-handle.ts'
import { makeToken } from '../../../../../src/tool/server/access/token.ts'
import { FakeTerminal } from '../../cli/fake-terminal.ts'
import type { TestApi } from '../api.ts'
import { type ApiWorld, openApiWorld } from '../cluster-api.ts'

let world: ApiWorld
let api: TestApi
/** The map of each scan. A lookup begins with a scan. */
let scanned: string[]
beforeEach(async () => {
  world = await openApiWorld()
  api = await world.serve('n1')
  const scan = Reflect.get(MapHandle.prototype, 'scan')
  scanned = []
  vi.spyOn(MapHandle.prototype, 'scan').mockImplementation(function (this: MapHandle<unknown, unknown>, options) {
    scanned.push(this.name)
    return scan.call(this, options)
  })
})
afterEach(() => vi.restoreAllMocks())

const MAPS = {
  plain: defineMap('m'),
  placed: defineMap('m', { placement: 'shop' }),
  ranged: defineMap('m', { sharding: 'range' }),
  eventual: defineMap('m', { consistency: 'eventual', merge: 'last-writer-wins' }) as unknown as MapDefinition<unknown>,
}
type Name = keyof typeof MAPS

const put = (key: string, map = 'm', token = api.token('write')) =>
  api.ask(`PUT /api/value?map=${map}&key=${key}`, { body: 1, headers: { authorization: `Bearer ${token}` } })

/** Writes as a tool does, which no namesake holds back. */
const fill = (name: Name, key = 'first') =>
  world.settled(api.troupe.map({ ...MAPS[name], isOfTool: true } as MapDefinition<unknown>).set(key, 1))

async function keysByMap(): Promise<Record<string, number>> {
  const maps = (await world.settled(api.troupe.cluster.maps())).filter(({ name }) => !name.startsWith('troupe/'))
  return Object.fromEntries(maps.map(({ name, kind, keys }) => [kind === 'strong' ? name : kind, keys]))
}

test.each<Name>(['plain', 'placed'])('the server looks up the name of a %s map once in a second', async (name) => {
  await fill(name)
  await world.settled(Promise.all([put('a'), put('b')]))
  await world.settled(put('c'))
  await world.settled(api.get('POST /api/values/get', '?map=m', { keys: ['a'] }))
  await world.settled(api.get('POST /api/transaction', '', { delete: [{ map: 'm', key: 'a' }] }))
  expect(scanned).toEqual(['m'])
  await world.cluster.run(1000)
  await world.settled(put('d'))
  expect(scanned).toEqual(['m', 'm'])
})

test.each<[Name, Name, string]>([
  ['plain', 'placed', 'm@shop'],
  ['placed', 'plain', 'm'],
  ['placed', 'ranged', 'm@+range'],
  ['plain', 'eventual', 'eventual'],
  ['eventual', 'placed', 'm@shop'],
])('right after a conversion from %s to %s, a write by the short name reaches the new map', async (from, to, shown) => {
  await fill(from)
  await world.settled(put('before'))
  const began = world.cluster.queue.now()
  await world.settled(api.troupe.cluster.convert(MAPS[from], MAPS[to], { stopped: true }))
  expect(await world.settled(put('after'))).toMatchObject({ status: 200 })
  expect(world.cluster.queue.now() - began).toBeLessThan(1000)
  expect(await keysByMap()).toEqual({ [shown]: 3 })
})

test('after a conversion, a list of maps that another name has asked for does not count', async () => {
  await fill('eventual')
  await world.settled(put('a', 'other'))
  await world.settled(api.troupe.cluster.convert(MAPS.eventual, MAPS.placed, { stopped: true }))
  await world.settled(put('after'))
  expect(await keysByMap()).toEqual({ 'm@shop': 2, other: 1 })
})

test.each(['m', 'm@%2Bhash'])('a write to %s has the ttl that was stored just before it', async (map) => {
  await fill('plain')
  await world.settled(put('before', map))
  await world.settled(catalogueOf(api.troupe).set(entryKey('defined', 'm'), [{ name: 'm', kind: 'strong', ttl: 5000 }]))
  await world.settled(put('after', map))
  expect(await world.settled(api.get('GET /api/value', '?map=m&key=after'))).toMatchObject({
    ttl: expect.closeTo(5000, -2),
  })
})

test('a name without keys is not remembered, so a write follows the first key of a program', async () => {
  await world.settled(api.get('POST /api/values/get', '?map=m', { keys: ['a'] }))
  await fill('placed')
  await world.settled(put('a'))
  expect(await keysByMap()).toEqual({ 'm@shop': 2 })
})

test('a name no longer means a map that a request has cleared', async () => {
  await fill('plain')
  await fill('placed')
  await world.settled(put('a'))
  await world.settled(api.get('POST /api/map/clear', '?map=m'))
  await world.settled(put('b'))
  expect(await keysByMap()).toEqual({ 'm@shop': 2 })
})

test('right after `troupe map accept`, the short name means the plain map', async () => {
  await fill('placed')
  await world.settled(put('a'))
  const terminal = new FakeTerminal()
  terminal.replaced = { map: api.troupe.map.bind(api.troupe), ...api.troupe.cluster }
  expect(await world.settled(terminal.run('map accept m@+hash'))).toBe(0)
  await world.settled(put('b'))
  expect(await keysByMap()).toEqual({ m: 1, 'm@shop': 2 })
})

test('a remembered name gives no token more rights, and counts only in its namespace', async () => {
  await fill('placed')
  await world.settled(put('a'))
  expect(await world.settled(put('b', 'm', api.token('read', 'write:map:m')))).toMatchObject({ status: 403 })
  await world.settled(put('c', 'm', makeToken({ grants: ['write'], namespace: 'shop' }, api.signer)))
  expect(await world.settled(api.within('shop').map(MAPS.plain).get('c'))).toMatchObject({ value: 1 })
})

test('the server remembers at most 1,000 names', { tags: 'long' }, async () => {
  const names = Array.from({ length: 1001 }, (_, at) => `m${at}`)
  const setUp = names.map((name) => api.troupe.map({ ...defineMap(name), isOfTool: true } as MapDefinition<unknown>))
  await world.settled(Promise.all(setUp.map((map) => map.set('first', 1))))
  for (const part of [names.slice(0, 1), names.slice(1)])
    await world.settled(Promise.all(part.map((name) => put('a', name))))
  scanned.length = 0
  for (const name of ['m1000', 'm0']) await world.settled(put('c', name))
  expect(scanned).toEqual(['m0'])
})

test('a client that hangs up does not fail the requests that share its lookup', async () => {
  const gone = new AbortController()
  const first = api.ask('POST /api/value/increment?map=m&key=a', { signal: gone.signal })
  const second = api.ask('POST /api/value/increment?map=m&key=a')
  gone.abort(new Error('the client has closed the connection'))
  await world.settled(first)
  expect(await world.settled(second)).toMatchObject({ status: 200, body: { value: 1 } })
})
