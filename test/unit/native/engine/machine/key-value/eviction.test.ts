import { expect, test, vi } from 'vitest'
import { spanOf } from '../../../../../../src/base/binary/span.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { newEvictor } from '../../../../../../src/native/engine/cluster/group/eviction.ts'
import { Memtable } from '../../../../../../src/native/engine/machine/key-value/memtable.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { keyOf } from '../../../../../../src/native/engine/records/key.ts'
import { KeyHash } from '../../../../../../src/native/engine/records/key-hash.ts'
import { COMMAND, encodeSet } from '../../../../../../src/native/format/command/command.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, command } from '../operations.ts'

const HASH = new KeyHash({ low: 1, high: 2 })

test('when a shard with many maps is asked to move a number of bytes to the disk, it moves no more', () => {
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, new MemoryCold())
  const value = new Uint8Array(3000)
  const setIn = (at: number): Uint8Array =>
    command(COMMAND.set, (writer) => encodeSet(writer, { map: `m${at}`, key: 'k', value }))
  apply(shard, 1, ...Array.from({ length: 200 }, (_, at) => setIn(at)))
  const moved = Array.from({ length: 10 }, () => shard.evict(10_000)).reduce((sum, bytes) => sum + bytes)
  expect(moved).toBeGreaterThan(90_000)
  expect(moved).toBeLessThan(110_000)
})

test('the keys of a shard stay in memory while another shard has values that can move to the disk', () => {
  const cold = new MemoryCold()
  const [idle, busy] = [
    new Shard(SHARD_LIMITS, undefined, undefined, cold),
    new Shard(SHARD_LIMITS, undefined, undefined, cold),
  ]
  const value = new Uint8Array(256)
  const fill = (shard: Shard, length: number): unknown =>
    apply(
      shard,
      1,
      ...Array.from({ length }, (_, at) =>
        command(COMMAND.set, (writer) => encodeSet(writer, { map: 'm', key: `k${at}`, value })),
      ),
    )
  fill(idle, 1000)
  idle.evict(Number.POSITIVE_INFINITY)
  fill(busy, 5000)
  const evict = newEvictor(() => [idle, busy])
  for (let round = 0; round < 5; round++) expect(evict(100_000)).toBeGreaterThanOrEqual(100_000)
  // Keys stay if only values are asked for.
  expect(evict(10_000_000, 0)).toBeGreaterThan(0)
  const keyBytes = (shard: Shard): number => shard.evict(Number.POSITIVE_INFINITY, true)
  expect(keyBytes(idle)).toBeGreaterThan(2000)
  evict(10_000_000)
  expect(keyBytes(busy)).toBe(0)
})

test('after keys were overwritten in random order, a reader of neighbouring keys still needs only few blocks of the disk', {
  tags: 'long',
}, () => {
  const [keys, memoryBytes, neighbours] = [60_000, 5_000_000, 1000]
  const cold = new MemoryCold()
  const table = new Memtable(HASH, undefined, cold)
  const random = new SeededRandom(1)
  const contents = new Uint8Array(keys)
  for (let revision = 1; revision <= 4 * keys; revision++) {
    const at = revision <= keys ? revision - 1 : random.below(keys)
    contents[at] = revision
    table.set(keyOf(Buffer.from(`k${100_000 + at}`), HASH), spanOf(new Uint8Array(256).fill(revision)), revision)
    if (revision % 500 === 0) table.evict(table.valueBytes - memoryBytes)
  }
  const get = vi.spyOn(cold, 'get')
  const next = table.freeze(4 * keys).cursor()
  let blocks = 0
  for (let from = 0; from < keys; from += neighbours) {
    const found = Uint8Array.from(
      { length: neighbours },
      (_, __, record = next()) => record?.value.bytes[record.value.start] ?? 0,
    )
    expect(found).toEqual(contents.subarray(from, from + neighbours))
    blocks += new Set(get.mock.calls.map(([block]) => block)).size
    get.mockClear()
  }
  expect(blocks / (keys / neighbours)).toBeLessThan(cold.blocks.size / 4)
  expect(cold.blocks.size * 65_536).toBeLessThan(2 * keys * 288)
})

test('the slabs that take new values of a large map leave the memory after all others, but before the keys', () => {
  const table = new Memtable(HASH, undefined, new MemoryCold())
  const set = (at: number, revision: number): void =>
    table.set(keyOf(Buffer.from(`k${100_000 + at}`), HASH), spanOf(new Uint8Array(1000)), revision)
  for (let at = 0; at < 10_000; at++) set(at, 1 + at)
  table.evict(Number.POSITIVE_INFINITY)
  for (let at = 0; at < 10_000; at += 200) set(at, 20_000 + at)
  table.evict(Number.POSITIVE_INFINITY)
  const withKeys = table.valueBytes
  expect(withKeys).toBeGreaterThan(4 * 60_000)
  table.evict(withKeys, true)
  expect(table.valueBytes).toBeGreaterThan(10_000)
  expect(table.valueBytes).toBeLessThan(60_000)
  table.evict(Number.POSITIVE_INFINITY, true)
  expect(table.valueBytes).toBe(0)
})

test('a small map whose key is written between moves to the disk keeps small slabs', () => {
  const cold = new MemoryCold()
  const table = new Memtable(HASH, undefined, cold)
  for (let revision = 1; revision <= 10; revision++) {
    table.set(keyOf(Buffer.from('key'), HASH), spanOf(new Uint8Array(100)), revision)
    expect(table.valueBytes).toBeLessThanOrEqual(4096)
    table.evict(Number.POSITIVE_INFINITY)
  }
  expect([...cold.blocks.values()].map(({ length }) => length <= 4096)).toEqual([true])
})

test('a key that is in memory needs no read of its value from the disk, also when a frozen copy finds its place again', () => {
  const cold = new MemoryCold()
  const table = new Memtable(HASH, undefined, cold)
  const named = (name: string) => keyOf(Buffer.from(name), HASH)
  for (const name of ['a', 'b']) table.set(named(name), spanOf(new Uint8Array(100_000)), 1)
  table.evict(Number.POSITIVE_INFINITY)
  const get = vi.spyOn(cold, 'get')
  expect([...table.keyOf(table.find(named('b')))]).toEqual([...Buffer.from('b')])
  expect(get).not.toHaveBeenCalled()
  const next = table.freeze(1).cursor()
  next()
  table.set(named('c'), spanOf(new Uint8Array(0)), 2)
  table.scan({ from: named('c'), until: named('') }, false, () => false)
  next()
  expect(get).toHaveBeenCalledTimes(2)
})

test('keys that had to leave the memory return little by little once many values may stay, so that writes stop reading the disk', () => {
  const cold = new MemoryCold()
  const table = new Memtable(HASH, undefined, cold)
  const value = spanOf(new Uint8Array(1000))
  let revision = 0
  const keyAt = (at: number) => keyOf(Buffer.from(`key-${at}`), HASH)
  const write = (from: number, until: number): void => {
    for (let at = from; at < until; at++) table.set(keyAt(at), value, ++revision)
  }
  /** Finds each of the first keys. Returns how many values that has read from the disk. */
  const readsOfFinding = (): number => {
    cold.readsLeft = 0
    for (let at = 0; at < 2000; at++) table.find(keyAt(at))
    return 0 - cold.readsLeft
  }
  write(0, 2000)
  table.evict(Number.POSITIVE_INFINITY, true)
  expect([readsOfFinding(), table.valueBytes < 10_000]).toEqual([2000, true])

  // These values stay in memory, which shows that there is room.
  write(2000, 7000)
  const before = table.valueBytes
  readsOfFinding()
  expect(table.valueBytes - before).toBeLessThan(300_000)
  for (let from = 7000; from < 8000; from += 50) {
    write(from, from + 50)
    readsOfFinding()
  }
  table.evict(Number.POSITIVE_INFINITY)
  expect([readsOfFinding(), table.coldBytes > 6_000_000]).toEqual([0, true])
})
