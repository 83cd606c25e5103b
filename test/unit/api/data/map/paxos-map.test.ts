import { beforeEach, describe, expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { checkStrongMap } from '../../../../../src/api/data/name.ts'
import { defineMap, memoryDriver, open, type PaxosMap, type Troupe } from '../../../../../src/entry/index.ts'

const flags = defineMap<string>('flags', { consensus: 'paxos' })

let troupe: Troupe

beforeEach(async () => {
  troupe = await open({ driver: memoryDriver() })
  return () => troupe.close()
})

describe("a map with `consensus: 'paxos'`", () => {
  test("a map with `consensus: 'paxos'` sets, reads, changes and deletes keys", async () => {
    const map = troupe.map(flags)
    expect(await map.get('a')).toBeUndefined()
    const { revision } = await map.set('a', 'one', { ifRevision: 0n })
    expect(await map.get('a')).toMatchObject({ value: 'one', revision })
    await expect(map.set('a', 'two', { ifRevision: 0n })).rejects.toMatchObject({ code: 'CONFLICT' })
    expect((await map.update('a', (value = '') => `${value}, two`)).value).toBe('one, two')
    expect([(await map.delete('a')).existed, (await map.delete('a')).existed]).toEqual([true, false])
  })

  test("a map with `consensus: 'paxos'` reads, writes and deletes many keys with one call", async () => {
    const map = troupe.map(flags)
    expect(await map.setMany(Object.entries({ a: 'one', b: 'two' }))).toHaveLength(2)
    expect((await map.getMany(['b', 'c', 'a'])).map((found) => found?.value)).toEqual(['two', undefined, 'one'])
    expect(await map.deleteMany(['a', 'c'])).toBe(1)
    await expect(troupe.map(defineMap('flags')).get('b')).rejects.toMatchObject({ code: 'CONVERTED' })
  })

  test("a map with `consensus: 'paxos'` and an ordinary map of the same name have different keys", async () => {
    await troupe.map(defineMap('flags')).get('a')
    await troupe.map(flags).set('a', 'register')
    await troupe.map(defineMap<string>('flags')).set('a', 'map')
    expect((await troupe.map(flags).get('a'))?.value).toBe('register')
    const both = [flags, defineMap<string>('flags')] as const
    await Promise.all(both.map((map) => troupe.map(map as typeof flags).update('a', (value) => `${value}!`)))
    expect((await troupe.map(flags).get('a'))?.value).toBe('register!')
  })

  test("a map with `consensus: 'paxos'` loses no update when many callers change a key at once", async () => {
    const map = troupe.map(defineMap<number>('counts', { consensus: 'paxos' }))
    await Promise.all(Array.from({ length: 50 }, () => map.update('n', (n = 0) => n + 1)))
    expect((await map.get('n'))?.value).toBe(50)
  })

  test("a map with `consensus: 'paxos'` checks values by its schema, and refuses those above 64 KiB", async () => {
    const map = troupe.map(defineMap('limits', { consensus: 'paxos', schema: z.string().min(1) }))
    await expect(map.set('a', '')).rejects.toMatchObject({ code: 'VALIDATION' })
    await map.set('a', 'x'.repeat(65_000))
    await expect(map.set('a', 'x'.repeat(66_000))).rejects.toThrow(/at most 65536 bytes, got 660/)
    await expect(map.set('a', 'x'.repeat(66_000))).rejects.toMatchObject({ code: 'TOO_LARGE' })
  })

  test("a map with `consensus: 'paxos'` has no watches, fences and options for stale reads, neither in its type nor at run time", async () => {
    expectTypeOf<keyof PaxosMap<string>>().toEqualTypeOf<
      'name' | 'get' | 'set' | 'delete' | 'update' | 'scan' | 'getMany' | 'setMany' | 'deleteMany'
    >()
    const map = troupe.map(flags)
    const untyped = map as unknown as Record<'watch' | 'clear', () => unknown>
    for (const call of ['watch', 'clear'] as const) expect(() => untyped[call]()).toThrow(`'flags' has no \`${call}\``)
    // @ts-expect-error a register has no local reads
    await expect(map.get('a', { read: 'local' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    // @ts-expect-error a register knows no fences
    await expect(map.set('a', 'b', { fence: { name: 'lock', token: 1n } })).rejects.toThrow('fence')
  })

  test("a map with `consensus: 'paxos'` cannot take part in a transaction or a lease", () => {
    checkStrongMap('map', defineMap('flags'))
    expect(() => checkStrongMap('map', flags)).toThrow(
      "`map` must be a strongly consistent map with leaders, got 'flags': define it without",
    )
  })

  test("`consensus: 'paxos'` is refused together with options that need another kind of map", () => {
    // @ts-expect-error registers have no placement
    expect(() => defineMap('flags', { consensus: 'paxos', placement: 'eu' })).toThrow('`placement` cannot be combined')
    // @ts-expect-error registers are never merged
    expect(() => defineMap('flags', { consensus: 'paxos', consistency: 'eventual' })).toThrow('`consistency` cannot')
    // @ts-expect-error there is no such consensus
    expect(() => defineMap('flags', { consensus: 'raft' })).toThrow("`consensus` must be 'paxos', or nothing")
  })
})
