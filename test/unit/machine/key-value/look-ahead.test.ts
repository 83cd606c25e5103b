import { expect, test, vi } from 'vitest'
import { COMMAND, encodeSet } from '../../../../src/command/command.ts'
import { LEVEL } from '../../../../src/command/level.ts'
import { FEWEST_KEYS } from '../../../../src/machine/key-value/look-ahead.ts'
import { Memtable } from '../../../../src/machine/key-value/memtable.ts'
import { SHARD_LIMITS, Shard } from '../../../../src/machine/shard/shard.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, applyEntry, batchOf, clearing, command, contents, deleting, get, setting } from '../operations.ts'

const keyAt = (at: number): string => `key ${at}`

/** A shard whose map has so many keys. */
function shardWith(keys: number): Shard {
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, new MemoryCold())
  for (let first = 0; first < keys; first += 1000)
    apply(shard, 1, ...Array.from({ length: 1000 }, (_, at) => setting(keyAt(first + at), 1)))
  return shard
}

/** Applies an entry. Returns the status of each command, and the number of keys that the shard prefetched. */
function run(shard: Shard, ...commands: Uint8Array[]): { statuses: string[]; prefetched: number } {
  const expected = vi.spyOn(Memtable.prototype, 'expect')
  const statuses = applyEntry(shard, batchOf(2, commands, LEVEL)).map(({ status }) => status)
  const prefetched = expected.mock.calls.length
  expected.mockRestore()
  return { statuses, prefetched }
}

test('a shard does not prefetch the keys of a small map', () => {
  expect(run(shardWith(1000), setting('a', 2), setting('b', 2))).toEqual({ statuses: ['ok', 'ok'], prefetched: 0 })
})

test('a shard prefetches the keys of a large map, and executes each command as it would otherwise', () => {
  const shard = shardWith(FEWEST_KEYS + 1000)
  expect(shard.chill(Number.POSITIVE_INFINITY)).toBeGreaterThan(0)
  const elsewhere = command(COMMAND.set, (writer) => encodeSet(writer, { map: 'n', key: 'a', value: Uint8Array.of(3) }))
  const cut = setting('cut'.repeat(40), 2).subarray(0, -60)
  expect(run(shard, elsewhere, deleting(keyAt(7)), setting(keyAt(8), 2), cut)).toEqual({
    statuses: ['ok', 'ok', 'ok', 'malformed'],
    prefetched: 2,
  })
  expect([get(shard, keyAt(7)).status, get(shard, keyAt(8))]).toMatchObject(['absent', { value: Uint8Array.of(2) }])

  // The commands after the first are prefetched from a table that the shard has discarded.
  const writes = Array.from({ length: 100 }, (_, at) => setting(keyAt(100 + at), 4))
  expect(run(shard, clearing(), ...writes)).toEqual({ statuses: Array(101).fill('ok'), prefetched: 100 })
  expect(contents(shard)).toEqual(writes.map((_, at) => [keyAt(100 + at), 4]))
})

test('a shard prefetches the keys of announced entries together, and each of them once', () => {
  const shard = shardWith(FEWEST_KEYS)
  const entries = Array.from({ length: 32 }, (_, at) => ({
    payload: batchOf(2, [setting(keyAt(2 * at), 5), setting(keyAt(2 * at + 1), 5)], LEVEL),
  }))
  const [expected, loaded] = [vi.spyOn(Memtable.prototype, 'expect'), vi.spyOn(Memtable.prototype, 'loadExpected')]
  shard.expect(entries)
  for (const { payload } of entries) applyEntry(shard, payload)
  expect([expected.mock.calls.length, loaded.mock.calls.length]).toEqual([64, 1])
  vi.restoreAllMocks()
  expect(run(shard, setting(keyAt(0), 6), setting(keyAt(1), 6))).toEqual({ statuses: ['ok', 'ok'], prefetched: 2 })
})
