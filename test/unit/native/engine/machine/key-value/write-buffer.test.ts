import { expect, test, vi } from 'vitest'
import { spanOf } from '../../../../../../src/base/binary/span.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { FrozenMemtable } from '../../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'
import { Memtable } from '../../../../../../src/native/engine/machine/key-value/memtable.ts'
import { MANY_BYTES, MANY_KEYS } from '../../../../../../src/native/engine/machine/key-value/write-buffer.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { type Key, keyOf } from '../../../../../../src/native/engine/records/key.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import { NONE } from '../../../../../../src/native/engine/records/record-store.ts'
import { decodeMaps, encodeMaps } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { MemoryCold } from '../../records/cold.ts'
import { attaching, granting, part, revoking, together } from '../lease/operations.ts'
import { applyEntry, batchOf, bytes, clearing, deleting, get, scan, setting } from '../operations.ts'

const HASH = new KeyHash({ low: 1, high: 2 })
const NOTHING = spanOf(new Uint8Array(0))
/** The tests change so many keys, which come before the others. */
const HOT_KEYS = 600
/** Enough other keys for a table to buffer its writes. */
const BALLAST = Array.from({ length: MANY_KEYS }, (_, at) => `z${100_000 + at}`)
const BALLAST_RECORDS = BALLAST.map((name) => ({ key: keyNamed(name), revision: 1, value: NOTHING, expiresAt: 0 }))

function keyNamed(name: string): Key {
  return keyOf(Buffer.from(name), HASH)
}

/** A large table, and what its callers have seen. */
class Observed {
  readonly cold = new MemoryCold()
  readonly seen: unknown[] = []
  readonly table = new Memtable(HASH, (key) => this.seen.push(`changed ${key.join()}`), this.cold)
  readonly frozen: FrozenMemtable[] = []
  revision = 2 ** 50

  constructor() {
    for (let at = 0; at < BALLAST.length; at += 64) this.table.append(BALLAST_RECORDS.slice(at, at + 64))
  }

  describe(record: number): string {
    const { table } = this
    return record === NONE ? 'none' : `${table.revisionOf(record)} ${Buffer.from(table.valueOf(record)).toString()}`
  }

  /** Reads the hot keys of the oldest generation, and releases it. */
  thaw(): void {
    const generation = this.frozen.shift()
    const next = generation?.cursor()
    for (let record = next?.(); record !== undefined && record.revision > 1; record = next?.())
      this.seen.push(`${record.revision} ${record.value.end - record.value.start}`)
    generation?.release()
  }
}

/** Each of these calls may be the first one after a buffered write of the key. */
const CALLS: readonly ((observed: Observed, key: Key) => unknown)[] = [
  ({ table }) => table.size,
  ({ table }) => table.bytes,
  (observed, key) => observed.describe(observed.table.find(key)),
  (observed, key) => observed.describe(observed.table.read(key, { ...NOTHING })),
  (observed, key) => observed.table.scan({ from: key, until: NOTHING }, false, seeFirst(observed)),
  (observed) => observed.table.scan({ from: NOTHING, until: keyNamed('z') }, true, seeFirst(observed)),
  (observed) => observed.frozen.push(observed.table.freeze(observed.revision)),
  (observed) => observed.thaw(),
  ({ table }) => void table.evict(table.valueBytes / 2),
  ({ table, revision }, key) => table.set(key, spanOf(Buffer.from('moved here')), revision - 1000),
  (observed, key) => observed.table.delete(observed.table.find(key), ++observed.revision),
  (observed, key) => {
    const { table } = observed
    table.reportNextChange(table.find(key))
    table.reportNextChange(table.find(key))
    table.setLazily(key, NOTHING, ++observed.revision)
    return observed.seen.at(-1)
  },
]

function seeFirst(observed: Observed): (record: number) => boolean {
  return (record) => observed.seen.push(observed.describe(record)) < 0
}

/** Returns what the callers of a table see. */
function observe(seed: number, isLazy: boolean): unknown[] {
  const random = new SeededRandom(seed)
  const observed = new Observed()
  const { table, seen } = observed
  if (!isLazy) table.setLazily = table.set.bind(table)
  // The caller reuses its memory after each write, and its keys are not always aligned.
  const memory = Buffer.alloc(4000)
  for (let round = 0; round < 20 * CALLS.length; round++) {
    const longest = [1, 30, 30, 600, 2100][random.below(5)] ?? 0
    let name = ''
    for (let left = random.below(20) === 0 ? 1100 : 1 + random.below(20); left > 0; left--) {
      name = `k${random.below(HOT_KEYS)}`
      const start = random.below(9)
      const end = start + memory.fill(`${++observed.revision % 1e6},`).write(name, start)
      const value = { bytes: memory, start: end, end: end + random.below(longest) }
      table.setLazily({ bytes: memory, start, end, hash: keyNamed(name).hash }, value, observed.revision)
    }
    seen.push(CALLS[random.below(CALLS.length)]?.(observed, keyNamed(name)))
  }
  while (observed.frozen.length > 0) observed.thaw()
  table.scan({ from: NOTHING, until: keyNamed('z') }, false, (record) => seen.push(observed.describe(record)) > 0)
  table.discard()
  return [...seen, observed.cold.blocks.size]
}

test.each(Array.from({ length: sizeOf('storage', 1) }, (_, seed) => seed))(
  'no caller of a large table can tell buffered writes from direct ones (seed %i)',
  { tags: 'long' },
  (seed) => {
    expect(observe(seed, true)).toEqual(observe(seed, false))
  },
)

test('a large table buffers its writes, except while it has a key to report or its keys are on the disk', () => {
  const { table } = new Observed()
  let revision = 1
  // Each of these values is the first of its size, so it takes new memory when it reaches the table.
  const isBuffered = (): boolean => {
    table.setLazily(keyNamed('k'), spanOf(new Uint8Array(300 * revision)), ++revision)
    const { valueBytes } = table
    table.find(keyNamed('k'))
    return valueBytes !== table.valueBytes
  }
  expect(isBuffered()).toBe(true)
  const other = table.find(keyNamed('z100000'))
  for (let times = 0; times < 2; times++) table.reportNextChange(other)
  expect(isBuffered()).toBe(false)
  table.delete(other, revision)
  expect(isBuffered()).toBe(true)
  table.evict(Number.POSITIVE_INFINITY, true)
  expect(isBuffered()).toBe(false)
})

test('a table buffers few writes once it has many bytes, and more once it has many keys', { tags: 'long' }, () => {
  const table = new Memtable(HASH)
  const value = spanOf(new Uint8Array(100))
  let revision = 0
  const waitingWith = (keys: number, length: number): number => {
    for (let at = table.size; at < keys; at++) table.setLazily(keyNamed(`k${at}`), value, ++revision)
    table.find(keyNamed('k0'))
    const { valueBytes } = table
    // No other value has this length, so it takes new memory when it reaches the table.
    table.setLazily(keyNamed('k0'), spanOf(new Uint8Array(length)), ++revision)
    let waiting = 0
    for (; table.valueBytes === valueBytes; waiting++) table.setLazily(keyNamed('k1'), value, ++revision)
    return waiting
  }
  const keys = Math.ceil(MANY_BYTES / 100)
  expect([waitingWith(keys / 2, 500), waitingWith(keys, 1000), waitingWith(MANY_KEYS, 1500)]).toEqual([0, 256, 1024])
})

test('after a read has failed to execute the buffered writes, the table does not go on without them', () => {
  const { table, cold } = new Observed()
  const count = 1000
  for (let at = 0; at < count; at++) table.setLazily(keyNamed(`k${at}`), spanOf(new Uint8Array(200)), 2 + at)
  // A node refuses a read that throws such an error, and lets the group go on: see `refuseFailed`.
  vi.spyOn(cold.spare, 'take').mockImplementationOnce(() => {
    throw new RangeError('Array buffer allocation failed')
  })
  expect(() => table.find(keyNamed('k0'))).toThrow(RangeError)
  expect(() => table.freeze(2 + count)).toThrow(RangeError)
  expect(() => table.setLazily(keyNamed('k0'), NOTHING, 3 + count)).toThrow(RangeError)
})

function randomCommand(random: SeededRandom): Uint8Array {
  const [key, other, value] = [`k${random.below(20)}`, `k${random.below(20)}`, random.below(256)]
  const choice = random.below(40)
  if (choice < 1) return granting(7)
  if (choice < 3) return revoking(7)
  if (choice < 6) return together([part(setting(key, value)), attaching(key, 7)])
  if (choice < 9) return together([part(setting(key, value)), part(deleting(other))])
  if (choice < 12) return together([part(setting(key, value)), part(setting(other, value, undefined, 0))])
  if (choice < 15) return setting(key, value, undefined, 0)
  return choice < 22 ? deleting(key) : setting(key, value)
}

test('leases, transactions, conditions, lists and clearing treat a large map like a small one', {
  tags: 'long',
}, () => {
  const [large, small] = [new Shard(), new Shard()]
  const filling = BALLAST.map((key) => setting(key, 0))
  large.apply(batchOf(1, filling, LEVEL), () => {})
  const random = new SeededRandom(1)
  const listing = bytes((writer) => encodeMaps(writer, '', 1))
  const keysOf = (shard: Shard): number => decodeMaps(shard.query(listing))[0]?.keys ?? 0
  const views = [
    (shard: Shard) => get(shard, 'k1'),
    (shard: Shard) => scan(shard, { until: 'z' }).entries,
    (shard: Shard) => keysOf(shard) - (shard === large ? BALLAST.length : 0),
  ]
  for (let round = 1; round <= 150; round++) {
    const commands = [...Array.from({ length: 8 }, () => randomCommand(random)), setting('k1', round)]
    const entry = batchOf(100_000 + 100 * round, commands, LEVEL)
    expect(applyEntry(large, entry)).toEqual(applyEntry(small, entry))
    const view = views[random.below(2 * views.length)]
    expect(view?.(large)).toEqual(view?.(small))
  }
  const last = batchOf(200_000, [revoking(7), setting('new', 1), clearing()], LEVEL)
  const [cleared = 0, others = 0] = [large, small].map((shard) => applyEntry(shard, last).at(-1)?.revision)
  expect([cleared - others, scan(large).entries]).toEqual([BALLAST.length, []])
})
