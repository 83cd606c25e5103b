import { expect, test } from 'vitest'
import { KeyCopy } from '../../../../../src/api/runtime/migration/key-copy.ts'
import type { MigrationPorts } from '../../../../../src/api/runtime/migration/side.ts'
import type { MovedKey, Place } from '../../../../../src/contract/contract.ts'
import { movedKey } from '../../../../conformance/migration-world.ts'

/** Two engines that keep only the expiries and revisions of their keys. */
interface Engines extends Record<'source' | 'target', Map<string, { expiry: number; revision: bigint }>> {
  now: number
  loads: number
}

/**
 * Migrates keys that expire at 60 s.
 *
 * @param onLoad runs while a write is under way, and returns `'lost'` to drop it
 * @param rounds the keys of each round
 */
async function migrate(onLoad: (engines: Engines) => unknown, rounds = [['a']]): Promise<Engines> {
  const source = new Map(rounds.flat().map((key) => [key, { expiry: 60_000, revision: 1n }]))
  const engines: Engines = { now: 0, loads: 0, source, target: new Map() }
  const side = (label: 'source' | 'target') => {
    const read = ({ key }: Place): MovedKey => {
      const { expiry = 0, revision = 0n } = engines[label].get(key) ?? {}
      const ttl = expiry - engines.now
      return ttl > 0 ? movedKey('m', key, '1', { ttl, revision }) : movedKey('m', key, undefined)
    }
    return { label, driver: { migration: { find: async (places: Place[]) => places.map(read) } } }
  }
  const ports = { source: side('source'), target: side('target'), clock: { now: () => engines.now }, onProgress() {} }
  const copy = new KeyCopy(ports as unknown as MigrationPorts, async (items) => {
    engines.loads++
    for (const { key, ttl = 0, revision } of onLoad(engines) === 'lost' ? [] : (items as MovedKey[]))
      engines.target.set(key, { expiry: engines.now + ttl, revision: revision + 1n })
  })
  for (const keys of rounds) await copy.copy({ isAll: false, maps: new Map([['m', new Set(keys)]]) })
  return engines
}

const expiryOf = ({ target }: Engines, key = 'a') => target.get(key)?.expiry

test('a migration writes a key once if nothing delays it', async () => {
  const engines = await migrate(() => {})
  expect([engines.loads, expiryOf(engines)]).toEqual([1, 60_000])
})

test('a stalled migration keeps the expiry of a key', async () => {
  expect(expiryOf(await migrate((engines) => (engines.now = 20_000)))).toBe(60_000)
})

test('a key that expires during a stall does not come back', async () => {
  expect(expiryOf(await migrate((engines) => (engines.now = 70_000)))).toBeLessThanOrEqual(70_000)
})

test('a key that the target loses does not count as expired', async () => {
  expect(expiryOf(await migrate(({ loads }) => loads === 1 && 'lost'))).toBe(60_000)
  await expect(migrate(() => 'lost')).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
})

test('a target whose writes are all slow gets only its first keys more than once', async () => {
  const engines = await migrate((slow) => (slow.now += 3000), [['a'], ['b'], ['c']])
  expect([engines.loads, expiryOf(engines, 'c')]).toEqual([5, 63_000])
})

test('two stalls in a row do not count as a slow target', async () => {
  expect(expiryOf(await migrate((engines) => (engines.now += engines.loads < 3 ? 10_000 : 0)))).toBe(60_000)
})

test('a key that a program touches meanwhile is left to the next round', async () => {
  expect((await migrate(({ source }) => source.set('a', { expiry: 90_000, revision: 5n }))).loads).toBe(1)
})

test('a program that keeps deleting keys does not fail a migration', async () => {
  const keys = Array.from({ length: 10 }, (_, at) => String(at))
  expect((await migrate(({ source, loads }) => source.delete(String(loads)), [keys])).loads).toBe(2)
})
