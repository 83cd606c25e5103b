import { expect, test } from 'vitest'
import { KeyCopy } from '../../../../../src/api/runtime/migration/key-copy.ts'
import type { MigrationPorts } from '../../../../../src/api/runtime/migration/side.ts'
import type { MovedKey } from '../../../../../src/contract/contract.ts'
import { movedKey } from '../../../../conformance/migration-world.ts'

/** Two engines with one key, of which they keep the expiry. */
interface Engines {
  now: number
  loads: number
  source: { expiry: number; revision: bigint }
  target: { expiry: number; revision: bigint }
}

/** Migrates a key that expires at 60 s. `onLoad` runs while a write is under way, and returns `'lost'` to drop it. */
async function migrate(onLoad: (engines: Engines) => unknown): Promise<Engines> {
  const engines = { now: 0, loads: 0, source: { expiry: 60_000, revision: 1n }, target: { expiry: 0, revision: 0n } }
  const read = ({ expiry, revision }: Engines['source']): MovedKey =>
    expiry > engines.now
      ? movedKey('m', 'a', '1', { ttl: expiry - engines.now, revision })
      : movedKey('m', 'a', undefined)
  const side = (label: 'source' | 'target') => ({
    label,
    driver: { migration: { find: async () => [read(engines[label])] } },
  })
  const ports = { source: side('source'), target: side('target'), clock: { now: () => engines.now }, onProgress() {} }
  const copy = new KeyCopy(ports as unknown as MigrationPorts, async ([item]) => {
    const { ttl = 0, revision } = item as MovedKey
    engines.loads++
    if (onLoad(engines) !== 'lost') engines.target = { expiry: engines.now + ttl, revision: revision + 1n }
  })
  await copy.copy({ isAll: false, maps: new Map([['m', new Set(['a'])]]) })
  return engines
}

test('a migration writes a key once if nothing delays it', async () => {
  expect(await migrate(() => {})).toMatchObject({ loads: 1, target: { expiry: 60_000 } })
})

test('a stalled migration keeps the expiry of a key', async () => {
  expect((await migrate((engines) => (engines.now = 20_000))).target.expiry).toBe(60_000)
})

test('a key that expires during a stall does not come back', async () => {
  expect((await migrate((engines) => (engines.now = 70_000))).target.expiry).toBeLessThanOrEqual(70_000)
})

test('a key that the target loses does not count as expired', async () => {
  expect((await migrate(({ loads }) => loads === 1 && 'lost')).target.expiry).toBe(60_000)
  await expect(migrate(() => 'lost')).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
})

test('a target whose writes are all slow does not fail a migration', async () => {
  expect((await migrate((engines) => (engines.now += 3000))).target.expiry).toBe(63_000)
})

test('a key that a program changes meanwhile is left to the next round', async () => {
  expect((await migrate((engines) => (engines.source = { expiry: 90_000, revision: 5n }))).loads).toBe(1)
})
