import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { SLAB_BYTES } from '../../../../../src/native/engine/records/cold-store.ts'
import { ABSENT, RecordStore } from '../../../../../src/native/engine/records/record-store.ts'
import { Rows } from '../../../../../src/native/engine/records/rows.ts'
import { MemoryCold } from './cold.ts'

const ROW_WORDS = 8
/** Rows at the ends of the first page while it grows, at the ends of whole pages, and far behind. */
const ROWS = [0, 7, 8, 500, 2047, 2048, 4095, 4096, 9000, 20_000]

const step = fc.record({
  what: fc.constantFrom('set', 'set', 'set', 'read', 'copy', 'clear', 'evict', 'fill disk'),
  which: fc.nat(),
  row: fc.constantFrom(...ROWS),
  value: fc.integer(),
})

test('rows and their copies keep their own numbers, wherever their pages are', { tags: 'long' }, async () => {
  const check = ({ rows, model }: { rows: Rows; model: Map<number, number> }, row: number): void =>
    expect([rows.double(row, 0), rows.word(row, 5)]).toEqual([(model.get(row) ?? 0) * 2 ** 20, model.get(row) ?? 0])
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
      const cold = new MemoryCold()
      const first = { rows: new Rows(ROW_WORDS, cold), model: new Map<number, number>() }
      const all = [first]
      for (const { what, which, row, value } of steps) {
        const { rows, model } = all[which % all.length] ?? first
        if (what === 'set') {
          rows.setDouble(row, 0, value * 2 ** 20)
          rows.setWord(row, 5, value)
          model.set(row, value)
        } else if (what === 'clear') {
          rows.clear()
          model.clear()
        } else if (what === 'copy') all.push({ rows: rows.copy(), model: new Map(model) })
        else if (what === 'evict') rows.evict(row * 20)
        else if (what === 'read') check({ rows, model }, row)
        else cold.isFull = value % 3 === 0
      }
      for (const one of all) {
        for (const row of ROWS) check(one, row)
        one.rows.clear()
      }
      expect(cold.blocks.size).toBe(0)
    }),
  )
})

test('a page that was only read leaves the memory again without a write to the disk', () => {
  const cold = new MemoryCold()
  const rows = new Rows(4, cold)
  rows.setWord(10_000, 0, 7)
  expect(rows.evict(Number.POSITIVE_INFINITY)).toBe(3 * SLAB_BYTES)
  expect(rows.word(10_000, 0)).toBe(7)
  cold.isFull = true
  expect(rows.evict(Number.POSITIVE_INFINITY)).toBe(SLAB_BYTES)
  rows.setWord(10_000, 0, 8)
  expect(rows.evict(Number.POSITIVE_INFINITY)).toBe(0)
  expect(rows.word(10_000, 0)).toBe(8)
})

test('unchanged pages leave the memory while the disk is full, even if changed pages lie between them', () => {
  const cold = new MemoryCold()
  const rows = new Rows(ROW_WORDS, cold)
  const firsts = Array.from({ length: 6 }, (_, page) => page * 2048)
  for (const row of firsts) rows.setWord(row, 0, 1)
  rows.evict(Number.POSITIVE_INFINITY)
  cold.isFull = true
  for (const [page, row] of firsts.entries()) {
    if (page % 2 === 0) rows.word(row, 0)
    else rows.setWord(row, 0, 2)
  }
  expect(rows.evict(Number.POSITIVE_INFINITY)).toBe(3 * SLAB_BYTES)
  expect(firsts.map((row) => rows.word(row, 0))).toEqual([1, 2, 1, 2, 1, 2])
})

test('the fields of a record share its words, and do not change each other', async () => {
  const fields = fc.record({
    revision: fc.maxSafeNat(),
    keyLength: fc.nat(2 ** 15 - 1),
    valueLength: fc.integer({ min: ABSENT, max: 2 ** 27 - 2 }),
    address: fc.integer(),
    isReported: fc.boolean(),
  })
  const records = new RecordStore()
  const record = records.add()
  await fc.assert(
    fc.property(fields, fc.shuffledSubarray([0, 1, 2, 3], { minLength: 4 }), (wanted, order) => {
      const setters = [
        () => records.setRevision(record, wanted.revision),
        () => records.setKeyLength(record, wanted.keyLength),
        () => records.setValue(record, wanted.address, wanted.valueLength),
        () => records.setReported(record, wanted.isReported),
      ]
      for (const at of order) setters[at]?.()
      expect({
        revision: records.revision(record),
        keyLength: records.keyLength(record),
        valueLength: records.valueLength(record),
        address: records.address(record),
        isReported: records.isReported(record),
      }).toEqual(wanted)
    }),
  )
})
