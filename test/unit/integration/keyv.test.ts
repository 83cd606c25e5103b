import { createCache as createCache8 } from 'cache-manager'
import { createCache as createCache7 } from 'cache-manager-7'
import { Keyv as Keyv6 } from 'keyv'
import { Keyv as Keyv5 } from 'keyv-5'
import { describe, expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { keyvStore } from '../../../src/entry/keyv.ts'
import { ODD_KEYS, pass, twoPrograms } from './store-scene.ts'

interface Options {
  readonly namespace?: string
  readonly throwOnErrors?: boolean
  readonly limit?: { readonly keys: number }
}

/** The tests make only calls that both versions have. */
const VERSIONS: Record<string, (options: object) => Keyv5> = {
  'Keyv 5': (options) => new Keyv5(options),
  'Keyv 5 without a prefix': (options) => new Keyv5({ ...options, useKeyPrefix: false }),
  'Keyv 6': (options) => new Keyv6(options) as unknown as Keyv5,
}

async function entriesOf(keyv: Keyv5): Promise<Map<unknown, unknown>> {
  const entries = new Map()
  for await (const [key, value] of keyv.iterator?.(undefined) ?? []) entries.set(key, value)
  return entries
}

describe.each(Object.entries(VERSIONS))('%s', (version, create) => {
  const isKeyv6 = version === 'Keyv 6'
  const keyvOf = (troupe: Troupe, { limit, ...options }: Options = {}): Keyv5 =>
    create({ store: keyvStore(troupe, limit && { limit }), throwOnErrors: true, ...options })

  test('cache-manager computes a value in one program, and the other uses it until it expires', async () => {
    // cache-manager 7 is built on Keyv 5, and version 8 on Keyv 6.
    const createCache = (isKeyv6 ? createCache8 : createCache7) as typeof createCache7
    const caches = (await twoPrograms()).map((troupe) => createCache({ stores: [keyvOf(troupe)], ttl: 5000 }))
    let computed = 0
    const read = (at: number) => caches[at]?.wrap('price', () => ++computed)
    expect([await read(0), await read(1)]).toEqual([1, 1])
    await pass(5001)
    expect([await read(1), await read(0)]).toEqual([2, 2])
    await caches[0]?.mset([{ key: 'tea', value: 90 }])
    await caches[0]?.del('price')
    expect(await caches[1]?.mget(['price', 'tea'])).toEqual([undefined, 90])
  })

  test('a key leaves the map when it expires, although nobody reads it', async () => {
    const [troupe] = await twoPrograms()
    const keyv = keyvOf(troupe)
    const ttls = {
      brief: 0.5,
      past: -1,
      minute: 60_000,
      century: 3e12,
      always: Number.POSITIVE_INFINITY,
      none: 0,
    }
    await keyv.set('past', 'old')
    const written = await keyv.setMany(Object.entries(ttls).map(([key, ttl]) => ({ key, value: key, ttl })))
    expect(written).toEqual(Array(6).fill(true))
    await pass(60_001)
    // For Keyv 6, a time to live of 0 has passed.
    expect(await keyv.hasMany(Object.keys(ttls))).toEqual([false, false, false, true, true, !isKeyv6])
  })

  test('`clear` spares namespaces with similar names', async () => {
    const [troupe] = await twoPrograms()
    const namespaces = ['a', 'a:b', 'a|b', 'a%7Cb', 'ab', '', 'a'.repeat(5000)]
    const all = namespaces.map((namespace) => keyvOf(troupe, { namespace }))
    for (const keyv of all) await keyv.set('b:c', 1)
    for (const [at, keyv] of all.entries()) {
      await keyv.clear()
      expect(await Promise.all(all.map((one) => one.has('b:c')))).toEqual(all.map((_, other) => other > at))
    }
  })

  test('each text is a key of its own, however long or malformed it is', async () => {
    const keyv = keyvOf((await twoPrograms())[0])
    // Keyv 6 passes no empty key on.
    const keys = isKeyv6 ? ODD_KEYS : [...ODD_KEYS, '']
    const entries = new Map(keys.map((key, at) => [key, at]))
    for (const [key, value] of entries) await keyv.set(key, value)
    expect(await keyv.get([...entries.keys()])).toEqual([...entries.values()])
    expect(await entriesOf(keyv)).toEqual(entries)
    expect(await keyv.delete([...entries.keys()])).toEqual(isKeyv6 ? keys.map(() => true) : true)
    expect(await entriesOf(keyv)).toEqual(new Map())
  })

  test('lists of keys may be longer than those that a map takes', { tags: 'long' }, async () => {
    const keyv = keyvOf((await twoPrograms())[0])
    const keys = Array.from({ length: 10_001 }, (_, at) => `${at}`)
    await keyv.setMany(keys.map((key) => ({ key, value: key })))
    expect(await keyv.get(keys)).toEqual(keys)
    await keyv.clear()
    expect(await entriesOf(keyv)).toEqual(new Map())
  })

  test('a store with a `limit` drops the keys that were used longest ago', async () => {
    const [troupe] = await twoPrograms()
    const keyv = keyvOf(troupe, { limit: { keys: 2 } })
    for (const key of ['a', 'b', 'c']) {
      await keyv.set(key, key)
      await pass(2000)
    }
    expect(await keyv.hasMany(['a', 'b', 'c'])).toEqual([false, true, true])
  })

  test('without an engine Keyv reports each failure once, also that of a read', async () => {
    const [troupe] = await twoPrograms()
    const keyv = keyvOf(troupe, { throwOnErrors: false })
    const codes: string[] = []
    keyv.on('error', ({ code }) => codes.push(code))
    await troupe.close()
    expect([await keyv.get('a'), await keyv.set('a', 1), codes]).toEqual([undefined, false, ['CLOSED', 'CLOSED']])
  })
})
