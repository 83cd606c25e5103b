import { beforeEach, describe, expect, test } from 'vitest'
import { z } from 'zod'
import { MapHandle } from '../../../../../src/api/data/map/map-handle.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { standing } from '../../../../../src/call/standing.ts'
import type { EventualMaps } from '../../../../../src/contract/contract.ts'
import { crdt, defineMap, open, memoryDriver as realDriver, type Troupe } from '../../../../../src/entry/index.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'

const EVENTUAL = { consistency: 'eventual' } as const
const newest = defineMap<number>('newest', { ...EVENTUAL, merge: 'last-writer-wins' })
const both = defineMap<number>('both', { ...EVENTUAL, merge: 'keep-both' })
const merged = defineMap<number>('merged', { ...EVENTUAL, merge: (values) => Math.max(...values) })
const counts = defineMap('counts', { ...EVENTUAL, merge: crdt.counter() })

let time: EventQueue
let troupe: Troupe

beforeEach(() => {
  time = new EventQueue()
  const ports = { clock: time, scheduler: time }
  const driver = memoryDriver({}, { ...ports, planCron: (() => undefined) as never })
  troupe = createTroupe({ ...ports, driver, random: new SeededRandom(1) })
  return () => troupe.close()
})

function pass(duration: number): void {
  const end = time.now() + duration
  time.at(end, () => {})
  while (time.step(end));
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

describe('expiry in eventually consistent maps', () => {
  test.each([newest, both, merged])('a key of the map $name tells its time, and is absent after it', async (kind) => {
    const map = troupe.map(kind as typeof newest)
    await map.set('a', 1, { ttl: 1000 })
    await map.set('b', 1)
    pass(400)
    expect((await map.get('a'))?.ttl).toBe(600)
    expect(await map.get('b')).not.toHaveProperty('ttl')
    expect((await all(map.scan())).map(({ ttl }) => ttl)).toEqual([600, undefined])
    pass(600)
    expect([await map.get('a'), (await map.delete('a')).existed]).toEqual([undefined, false])
    expect((await all(map.scan())).map(({ key }) => key)).toEqual(['b'])
  })

  test("each write of an eventually consistent key gives it the map's `ttl`, unless it names another or keeps the time", async () => {
    const map = troupe.map(defineMap('windows', { ...EVENTUAL, merge: crdt.counter(), ttl: 1000 }))
    const add = async (options = {}): Promise<unknown> => {
      await map.change('a', (count) => count.add(), options)
      pass(100)
      const found = await map.get('a')
      return [found?.value, found?.ttl]
    }
    expect(await add({ keepTtl: true })).toEqual([1, 900])
    expect(await add({ keepTtl: true })).toEqual([2, 800])
    expect(await add()).toEqual([3, 900])
    expect(await add({ ttl: Number.POSITIVE_INFINITY })).toEqual([4, undefined])
    expect(await add({ keepTtl: true })).toEqual([5, undefined])
    expect(await add({ ttl: 100 })).toEqual([undefined, undefined])
    expect(await add()).toEqual([1, 900])
  })

  test('a touch of an eventually consistent key keeps its values, and does not revive an expired one', async () => {
    const map = troupe.map(both)
    for (const value of [1, 2]) await map.set('a', value, { ttl: 1000 })
    const { context } = (await map.get('a')) ?? {}
    expect((await map.touch('a', 5000)).existed).toBe(true)
    pass(4000)
    expect(await map.get('a')).toMatchObject({ values: [2, 1], ttl: 1000, context })
    pass(1000)
    expect([(await map.touch('a', 5000)).existed, await map.get('a')]).toEqual([false, undefined])
    expect(await all(map.conflicts())).toEqual([])
    await expect(map.touch('a')).rejects.toThrow('map.touch needs a `ttl`')
  })

  test.each([0, -1, Number.NaN, '5', 2e12])('an eventually consistent map refuses the `ttl` %s', async (given) => {
    const ttl = given as number
    const calls = [
      troupe.map(newest).set('a', 1, { ttl }),
      troupe.map(both).set('a', 1, { ttl }),
      troupe.map(both).setMany([['a', 1]], { ttl }),
      troupe.map(counts).change('a', (count) => count.add(), { ttl }),
      troupe.map(counts).touch('a', ttl),
    ]
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })))
    expect(() => defineMap('a', { ...EVENTUAL, merge: 'keep-both', ttl })).toThrow('`ttl` must be')
  })

  test('a driver with the first calls of eventually consistent maps refuses `ttl` and `watch`, and can clear', async () => {
    const { eventualMaps: maps, close } = realDriver() as { eventualMaps: EventualMaps; close: () => Promise<void> }
    const eventualMaps: EventualMaps = {
      read: (...args) => maps.read(...args),
      write: (...args) => maps.write(...args),
      scan: (...args) => maps.scan(...args),
      list: (...args) => maps.list(...args),
    }
    const old = (await open({ driver: { name: 'old', eventualMaps, close } })) as unknown as Troupe
    const map = old.map(newest)
    await expect(map.set('a', 1, { ttl: 1000 })).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    await expect(map.touch('a', 1000)).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    expect(() => map.watch()).toThrow("the driver 'old' cannot watch")
    await map.set('b', 1, { ttl: Number.POSITIVE_INFINITY })
    expect(await map.clear()).toBe(1)
    await old.close()
  })
})

describe('watches of eventually consistent maps', () => {
  test('a watch of an eventually consistent map yields whole values of its prefix, touches, and ends', async () => {
    const map = troupe.map(both)
    const { changes, first } = await standing((onStanding) => map.watch({ prefix: 'a', onStanding }))
    await map.setMany(Object.entries({ b: 1, a: 1 }))
    await map.set('a', 2)
    await map.touch('a', 1000)
    pass(1010)
    await map.set('a', 3)
    await map.clear()
    const found = [(await first).value]
    while (found.length < 6) found.push((await changes.next()).value)
    expect(found).toEqual([
      { type: 'set', key: 'a', values: [1] },
      { type: 'set', key: 'a', values: [2, 1] },
      { type: 'set', key: 'a', values: [2, 1], ttl: 1000 },
      { type: 'expired', key: 'a' },
      { type: 'set', key: 'a', values: [3] },
      { type: 'delete', key: 'a' },
    ])
  })

  test('a watch of an eventually consistent map throws the reason of its signal, and ends when the Troupe closes', async () => {
    const stop = new AbortController()
    const onStanding = (): void => stop.abort(new Error('enough'))
    await expect(all(troupe.map(counts).watch({ signal: stop.signal, onStanding }))).rejects.toThrow('enough')
    expect(await all(troupe.map(counts).watch({ onStanding: () => troupe.close() }))).toEqual([])
  })

  test('a watch of an eventually consistent map that falls behind by 64 MiB ends with COMPACTED', {
    tags: 'long',
  }, async () => {
    const map = troupe.map(defineMap<Uint8Array>('large', { ...EVENTUAL, merge: 'last-writer-wins' }))
    const { changes } = await standing((onStanding) => map.watch({ onStanding }))
    for (let left = 70; left > 0; left--) await map.set('a', new Uint8Array(1_000_000))
    await expect(changes.next()).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})

describe('many keys of eventually consistent maps', () => {
  test('clearing an eventually consistent map counts its keys, and keeps its order among writes', async () => {
    for (const kind of [newest, both, merged]) {
      const map = troupe.map(kind as typeof newest)
      await map.setMany(Array.from({ length: 510 }, (_, at) => [`key-${at}`, at] as const))
      const [, count] = await Promise.all([map.set('before', 1), map.clear(), map.set('later', 1)])
      expect([count, (await all(map.scan())).map(({ key }) => key)]).toEqual([511, ['later']])
    }
    await troupe.map(counts).change('a', (count) => count.add(3))
    expect([await troupe.map(counts).clear(), await troupe.map(counts).clear()]).toEqual([1, 0])
  })

  test('`setMany` of an eventually consistent map writes nothing unless all values fit its schema', async () => {
    const schema = z.number().refine(async (value) => value > 0)
    const map = troupe.map(defineMap('checked', { ...EVENTUAL, merge: 'last-writer-wins', schema }))
    await expect(map.setMany(Object.entries({ a: 1, b: 0 }))).rejects.toMatchObject({ code: 'VALIDATION' })
    await map.setMany(Object.entries({ b: 2, c: 3 }), { ttl: 1000 })
    expect(await map.getMany(['a', 'c', 'b'])).toMatchObject([undefined, { value: 3, ttl: 1000 }, { value: 2 }])
    expect(await map.deleteMany(['a', 'b'])).toBe(1)
  })
})

describe('the calls and options that only strong maps have', () => {
  const kinds = [newest, both, counts, defineMap('flags', { consensus: 'paxos' })]
  type Untyped = Record<string, (...args: unknown[]) => Promise<unknown>>

  test.each(kinds)('the map $name has or refuses each call of a strong map, with a remedy', async (kind) => {
    const map = troupe.map(kind as typeof newest) as unknown as Untyped
    for (const call of Object.getOwnPropertyNames(MapHandle.prototype)) expect(map[call]).toBeTypeOf('function')
    const message = expect.stringContaining('for a map that has it')
    await expect(map.getAndSet?.('a', 1)).rejects.toMatchObject({ code: 'UNSUPPORTED', message })
    await expect(map.get?.('a', { read: 'local' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message })
    await expect(map.delete?.('a', { ack: 'all' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message })
  })

  test('a map of `crdt` values sends callers of `set` to `change`', async () => {
    await expect((troupe.map(counts) as unknown as Untyped).set?.('a', 1)).rejects.toThrow('use `change`')
  })
})
