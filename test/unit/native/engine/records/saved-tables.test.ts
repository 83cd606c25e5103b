import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { type Span, spanOf } from '../../../../../src/base/binary/span.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { SlotCollector } from '../../../../../src/native/engine/records/cold-slabs.ts'
import { KeyIndex } from '../../../../../src/native/engine/records/key-index.ts'
import { KeyTable } from '../../../../../src/native/engine/records/key-table.ts'
import { packRecord, RECORD_WORDS, RecordStore } from '../../../../../src/native/engine/records/record-store.ts'
import { ValueArena } from '../../../../../src/native/engine/records/value-arena.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

test('a walk over the segments of a hash table finds each record once, while segments split before and behind it', () => {
  const random = new SeededRandom(1)
  const table = new KeyTable(() => false)
  const staying = 14_000
  let count = 0
  const add = (records: number): void => {
    for (let left = records; left > 0; left--) table.add(random.below(2 ** 32), count++)
  }
  add(staying)
  const found: number[] = []
  let segments = 0
  for (const { slots } of table.segments()) {
    for (let at = 1; at < slots.length; at += 2) found.push((slots[at] ?? 0) - 1)
    if (segments++ < 3) add(15_000)
  }
  expect(segments).toBeGreaterThan(4)
  expect(found.filter((record) => record >= 0 && record < staying).sort((a, b) => a - b)).toEqual(numbers(staying))
})

test.each([0, 1])(
  'a copy of an index finds each record that has stayed, while leaves split and vanish during the copying (seed %i)',
  (seed) => {
    const random = new SeededRandom(seed)
    const staying = 3000
    const nameOf = (record: number): string => `${record >> 10}/orders/${100_000 + record}`
    const keys: Span[] = numbers(staying).map((record) => spanOf(Buffer.from(nameOf(record))))
    const keyOf = (record: number): Span => required(keys[record], 'a key')
    const [index, copy] = [new KeyIndex(keyOf), new KeyIndex(keyOf)]
    const addRun = (prefix: string): number[] =>
      numbers(1200).map((at) => {
        index.insert(keys.push(spanOf(Buffer.from(`${prefix}/${keys.length}/${at}`))) - 1)
        return keys.length - 1
      })
    for (const record of numbers(staying)) index.insert(record)
    const runs = [addRun(''), ...numbers(6).map((at) => addRun(nameOf(500 * at + random.below(500))))]
    for (const { low, skip, words } of index.leaves()) {
      const kept = words.filter((_, at) => (words[at | 1] ?? 0) < staying)
      if (kept.length > 0) copy.load({ low, skip, words: kept })
      if (random.below(3) > 0) continue
      const [run = []] = runs.splice(random.below(runs.length + 1), 1)
      for (const record of run) index.remove(record, keyOf(record))
      if (random.below(2) === 0) runs.push(addRun(nameOf(random.below(staying))))
    }
    copy.finishLoading()
    expect(copy.size).toBe(staying)
    expect(numbers(staying).map((record) => copy.next(copy.seek(keyOf(record))))).toEqual(numbers(staying))
  },
)

test('a walk over the leaves of an index repeats no record when the next leaf vanishes', () => {
  const keys = numbers(1500).map((record) => spanOf(Buffer.from(`${10_000 + record}`)))
  const keyOf = (record: number): Span => required(keys[record], 'a key')
  const index = new KeyIndex(keyOf)
  for (const record of keys.keys()) index.insert(record)
  const isStaying = (record: number): boolean => record < 512 || record >= 1024
  const found: number[] = []
  for (const { words } of index.leaves()) {
    found.push(...words.filter((_, at) => at % 2 === 1))
    if (index.size < keys.length) continue
    for (const record of keys.keys()) if (!isStaying(record)) index.remove(record, keyOf(record))
  }
  expect(found).toEqual(numbers(keys.length).filter(isStaying))
})

test('a loaded record has its largest fields unchanged, and a new record takes the number of an absent one', () => {
  const version = { revision: 2 ** 53 - 1, address: -7, keyLength: 2 ** 15 - 1, valueLength: 2 ** 27 - 2 }
  const words = new Int32Array(3 * RECORD_WORDS)
  packRecord(version, words, 0)
  packRecord({ revision: 1, address: 0, keyLength: 0, valueLength: 0 }, words, 2 * RECORD_WORDS)
  const records = new RecordStore()
  records.load(words)
  const fields = [records.revision(0), records.address(0), records.keyLength(0), records.valueLength(0)]
  expect(fields).toEqual(Object.values(version))
  expect(records.isReported(0)).toBe(false)
  expect([records.add(), records.add()]).toEqual([1, 3])
})

test('a loaded arena gives the slots that its image has left out to new values, and needs no more memory', () => {
  const [arena, copy] = [new ValueArena(), new ValueArena()]
  const addresses = numbers(1000).map((at) => arena.put(new Uint8Array(100).fill(at)))
  const slots = new SlotCollector((address) => arena.slotsOf(address))
  const kept = [...addresses.entries()].filter(([at]) => at % 2 === 0)
  for (const [, address] of kept) slots.add(address)
  for (const used of slots.sorted()) copy.load(arena.save(used))
  for (let left = 500; left > 0; left--) copy.put(new Uint8Array(100).fill(1))
  expect(copy.size).toBe(arena.size)
  expect(kept.map(([, address]) => copy.view(address, 100)[99])).toEqual(kept.map(([at]) => at % 256))
})
