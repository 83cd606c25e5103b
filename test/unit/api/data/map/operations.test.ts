import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { FacetDriver } from '../../../../../src/contract/contract.ts'
import { defineMap } from '../../../../../src/entry/index.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'

const counts = defineMap<number>('counts')
const sessions = defineMap<number>('sessions', { ttl: 1000 })
const coded = (code: string, message = /./): object => ({ code, message: expect.stringMatching(message) })

function begin(choose: (driver: FacetDriver) => FacetDriver = (driver) => driver) {
  const time = new EventQueue()
  const ports = { clock: time, scheduler: time }
  const driver = choose(memoryDriver({}, { ...ports, planCron: () => undefined as never }))
  const troupe = createTroupe({ driver, ...ports, random: new SeededRandom(1) })
  const pass = async (ms: number): Promise<void> => {
    await new Promise(setImmediate)
    const until = time.now() + ms
    time.at(until, () => {})
    while (time.step(until));
    await new Promise(setImmediate)
  }
  return { troupe, pass }
}

describe('expiry', () => {
  test('each write gets the `ttl` of the map, unless it names its own', async () => {
    const map = begin().troupe.map(sessions)
    await map.set('a', 1)
    await map.set('b', 1, { ttl: 50 })
    await map.set('c', 1, { ttl: Number.POSITIVE_INFINITY })
    await map.update('d', () => 1)
    await map.increment('e')
    await map.getAndSet('f', 1)
    await map.setMany([['g', 1]])
    await map.remember('h', () => 1)
    const found = await map.getMany('abcdefgh'.split(''))
    expect(found.map((entry) => entry?.ttl)).toEqual([1000, 50, undefined, 1000, 1000, 1000, 1000, 1000])
  })

  test('`update`, `increment` and `keepTtl` keep the expiry of a key, and `touch` sets it anew', async () => {
    const { troupe, pass } = begin()
    const map = troupe.map(sessions)
    await map.set('a', 1)
    await pass(400)
    await Promise.all([map.update('a', () => 2), map.update('a', () => 3)])
    await map.increment('a')
    await map.set('a', 5, { keepTtl: true })
    expect(await map.get('a')).toMatchObject({ value: 5, ttl: 600 })
    await map.touch('a')
    expect((await map.get('a'))?.ttl).toBe(1000)
    expect((await map.update('a', () => 6, { ttl: 70 })).ttl).toBe(70)
  })

  test.each([0, -1, 0.5, Number.NaN, Date.UTC(2030, 0), '60', null])('a `ttl` of %s is refused', async (ttl) => {
    const map = begin().troupe.map(counts)
    const refusal = coded('INVALID_ARGUMENT', /`ttl` must be a duration from 1ms to/)
    await expect(map.set('a', 1, { ttl: ttl as number })).rejects.toMatchObject(refusal)
    await expect(map.touch('a', ttl as number)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(() => defineMap('a', { ttl: ttl as number })).toThrow(expect.objectContaining(refusal))
    expect(await map.get('a')).toBeUndefined()
  })

  test('a driver without the facets refuses the calls, instead of keeping a key for ever', async () => {
    const { troupe } = begin(({ name, maps }) => ({ name, close: async () => {}, ...(maps && { maps }) }))
    const map = troupe.map(counts)
    const calls = [
      map.set('a', 1, { ttl: 5 }),
      troupe.map(sessions).set('a', 1),
      troupe.map(defineMap('cache', { limit: { keys: 1 } })).set('a', 1),
      map.increment('a'),
      map.remember('a', () => 1),
    ]
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(coded('UNSUPPORTED'))))
    expect(await troupe.cluster.maps()).toEqual([])
  })
})

describe('operations in the shard', () => {
  test('`increment` adds to a value that `set` has written, and `get` reads the sum', async () => {
    const map = begin().troupe.map(counts)
    for (const count of [0, 63, 64, -1, -33, 70_000, -70_000, 2 ** 32, -(2 ** 40)]) {
      await map.set('a', count)
      expect([(await map.increment('a', -2)).value, (await map.get('a'))?.value]).toEqual([count - 2, count - 2])
    }
  })

  test('`increment` refuses a text, a fraction and a sum beyond its bounds', async () => {
    const map = begin().troupe.map(defineMap('any'))
    await map.setMany(Object.entries({ text: '1', most: Number.MAX_SAFE_INTEGER }))
    await expect(map.increment('text')).rejects.toMatchObject(coded('VALIDATION', /'text'/))
    await expect(map.increment('most')).rejects.toMatchObject(coded('CONFLICT', /safe integers/))
    await expect(map.increment('a', -1, { min: 0 })).rejects.toMatchObject(coded('CONFLICT', /`min`/))
    await expect(map.increment('a', 0.5)).rejects.toMatchObject(coded('INVALID_ARGUMENT', /`by`/))
    await expect(map.increment('a', 1, { min: 2, max: 1 })).rejects.toMatchObject(coded('INVALID_ARGUMENT', /`max`/))
  })

  test('`getAndDelete` succeeds although the former value does not fit the schema', async () => {
    const { troupe } = begin()
    await troupe.map(defineMap('a')).set('k', 'text')
    const former = await troupe.map(defineMap('a', { schema: z.number() })).getAndDelete('k')
    expect(() => former?.value).toThrow(expect.objectContaining({ code: 'VALIDATION' }))
  })

  test('`setMany` writes nothing if one entry is wrong, also with an asynchronous schema', async () => {
    const { troupe } = begin()
    const map = troupe.map(defineMap('a', { schema: z.number().refine(async (number) => number > 0) }))
    await expect(map.setMany(Object.entries({ a: 1, b: 0 }))).rejects.toMatchObject(coded('VALIDATION'))
    await expect(map.setMany(Object.entries({ a: 1, '': 1 }))).rejects.toMatchObject(coded('INVALID_ARGUMENT'))
    await expect(map.setMany({ a: 1 } as never)).rejects.toMatchObject(coded('INVALID_ARGUMENT'))
    await expect(map.getMany(Array(10_001).fill('a'))).rejects.toMatchObject(coded('TOO_LARGE'))
    expect(await map.deleteMany(['a', 'b'])).toBe(0)
    await map.setMany(Object.entries({ a: 1, b: 2 }))
    expect(await map.deleteMany(['a', 'b', 'c'])).toBe(2)
  })

  test('callers of `remember` share the error of the computation, and the next one tries again', async () => {
    const map = begin().troupe.map(counts)
    let runs = 0
    const fail = (): Promise<number> => Promise.reject(new Error(`run ${++runs}`))
    const ends = await Promise.allSettled([map.remember('a', fail), map.remember('a', fail)])
    expect(ends.map((end) => end.status === 'rejected' && end.reason.message)).toEqual(['run 1', 'run 1'])
    expect(await map.remember('a', () => 7)).toBe(7)
  })

  test('a rate limit allows its burst, and then one request after each `retryAfter`', async () => {
    const { troupe, pass } = begin()
    const limiter = troupe.rateLimit('logins', { limit: 3, per: 1000 })
    const verdicts = await Promise.all([1, 2, 3, 4].map(() => limiter.take('ann')))
    expect(verdicts.map(({ remaining, retryAfter }) => `${remaining} ${retryAfter}`)).toEqual([
      '2 0',
      '1 0',
      '0 0',
      '0 334',
    ])
    expect((await limiter.take('bob')).allowed).toBe(true)
    await pass(334)
    expect([(await limiter.take('ann')).allowed, (await limiter.take('ann')).allowed]).toEqual([true, false])
    await limiter.reset('ann')
    expect((await limiter.take('ann', { cost: 3 })).allowed).toBe(true)
    await expect(limiter.take('ann', { cost: 4 })).rejects.toMatchObject(coded('INVALID_ARGUMENT', /`cost`/))
  })
})
