import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { AssertionError } from '../../../../../../src/base/assert.ts'
import { RaftLog } from '../../../../../../src/native/engine/protocol/raft/log.ts'

interface Slot {
  readonly term: number
  readonly size: number
}

/** The same log as a plain list; `slots[0]` is the snapshot's last position. */
interface Model {
  first: number
  slots: Slot[]
}

const operation = fc.oneof(
  { weight: 6, arbitrary: fc.record({ type: fc.constant('append'), by: fc.nat(2), size: fc.nat(50) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('truncate'), by: fc.nat(100), size: fc.nat(0) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('compact'), by: fc.nat(100), size: fc.nat(0) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('append-many'), by: fc.nat(1), size: fc.nat(90) }) },
)

function apply(log: RaftLog, model: Model, { type, by, size }: { type: string; by: number; size: number }): void {
  if (type === 'append' || type === 'append-many') {
    for (let count = type === 'append' ? 1 : size; count > 0; count--) {
      const term = (model.slots.at(-1)?.term ?? 0) + by
      log.append(term, size)
      model.slots.push({ term, size })
    }
    return
  }
  const keep = by % model.slots.length
  if (type === 'truncate') {
    log.truncate(model.first + keep)
    model.slots.length = keep + 1
  } else {
    log.compact(model.first + keep)
    model.slots.splice(0, keep)
    model.first += keep
  }
}

/** The term of every position and the bytes up to it, with one position before the log and one after it. */
function contents(log: RaftLog): readonly unknown[] {
  const { snapshotIndex, lastIndex } = log
  const positions = Array.from({ length: lastIndex - snapshotIndex + 3 }, (_, at) => snapshotIndex - 1 + at)
  return positions.map((index) => [log.termAt(index), index > lastIndex ? 0 : log.bytes(snapshotIndex, index)])
}

function contentsOf({ slots }: Model): readonly unknown[] {
  let bytes = 0
  const inside = slots.map(({ term, size }, at) => {
    if (at > 0) bytes += size
    return [term, bytes]
  })
  return [[undefined, 0], ...inside, [undefined, 0]]
}

describe('RaftLog', () => {
  test('a Raft log has the same contents as a plain list after any appends, truncations and compactions', async () => {
    await fc.assert(
      fc.property(fc.nat(1000), fc.array(operation, { maxLength: 60 }), (start, operations) => {
        const log = new RaftLog({ index: start, term: 1 }, [])
        const model: Model = { first: start, slots: [{ term: 1, size: 0 }] }
        for (const each of operations) {
          apply(log, model, each)
          log.check()
        }
        expect(log.snapshotIndex).toBe(model.first)
        expect(contents(log)).toEqual(contentsOf(model))
      }),
    )
  })

  test('`rangeEnd` of a Raft log returns the end of the longest range of entries that fits the limit, with at least one entry', async () => {
    const sizes = fc.array(fc.nat(20), { minLength: 1, maxLength: 100 })
    await fc.assert(
      fc.property(sizes, fc.nat(99), fc.integer({ min: 1, max: 200 }), (all, at, limit) => {
        const log = new RaftLog(
          { index: 0, term: 0 },
          all.map((size) => ({ term: 1, size })),
        )
        const from = 1 + (at % all.length)
        const until = log.rangeEnd(from, limit)
        expect(until).toBeGreaterThan(from)
        expect(log.bytes(from - 1, until - 1) <= limit || until === from + 1).toBe(true)
        expect(until > log.lastIndex || log.bytes(from - 1, until) > limit).toBe(true)
      }),
    )
  })

  test('`rangeEnd` of a Raft log gives an empty range after the last entry', () => {
    expect(new RaftLog({ index: 4, term: 2 }, []).rangeEnd(5, 100)).toBe(5)
  })

  test('`lastIndexWithin` returns the index of the last entry of a Raft log whose term is not later than the given one', () => {
    const log = new RaftLog(
      { index: 0, term: 0 },
      [1, 1, 4, 4, 4, 7].map((term) => ({ term, size: 1 })),
    )
    expect(log.lastIndexWithin(6, 6)).toBe(5)
    expect(log.lastIndexWithin(5, 3)).toBe(2)
    expect(log.lastIndexWithin(99, 7)).toBe(6)
    expect(log.lastIndexWithin(3, 0)).toBe(0)
  })

  test('`lastIndexWithin` returns an index before the snapshot if all entries of the Raft log have later terms', () => {
    const log = new RaftLog({ index: 10, term: 5 }, [{ term: 6, size: 1 }])
    expect(log.lastIndexWithin(11, 3)).toBeLessThan(10)
    expect(log.lastIndexWithin(7, 3)).toBe(7)
  })

  test('one Raft log is as up to date as another if its last entry has a later term, or the same term and at least the same index', () => {
    const log = new RaftLog({ index: 0, term: 0 }, [{ term: 2, size: 1 }])
    const ends = [
      { index: 9, term: 1 },
      { index: 0, term: 2 },
      { index: 1, term: 2 },
      { index: 1, term: 3 },
    ]
    expect(ends.map((last) => log.isCoveredBy(last))).toEqual([false, false, true, true])
  })

  test('an installed snapshot replaces the Raft log', () => {
    const log = new RaftLog({ index: 0, term: 0 }, [{ term: 2, size: 1 }])
    log.reset({ index: 70, term: 3 })
    log.append(3, 5)
    expect([log.snapshot, log.last, log.bytes(70, 71)]).toEqual([{ index: 70, term: 3 }, { index: 71, term: 3 }, 5])
  })

  test('a Raft log refuses an entry of an earlier term than that of its last entry', () => {
    const log = new RaftLog({ index: 0, term: 4 }, [])
    expect(() => log.append(3, 1)).toThrow(AssertionError)
  })
})

test('a log knows the size of ranges beyond 4 GiB, and counts only the entries that it has', () => {
  const entries = Array.from({ length: 6 }, (_, at) => ({ term: 1 + at, size: 2 ** 30 + 1 }))
  const log = new RaftLog({ index: 10, term: 1 }, entries)
  expect(log.bytes(0, 100)).toBe(6 * (2 ** 30 + 1))
  log.compact(12)
  expect([log.bytes(0, 11), log.bytes(13, 16), log.termAt(12), log.termAt(14)]).toEqual([0, 3 * (2 ** 30 + 1), 2, 4])
})
