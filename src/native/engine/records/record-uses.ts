/**
 * The records of a table in the order of their last use, for a map that is a cache. Reads are not in the log, so this
 * order differs between replicas, and no command depends on it.
 */

import type { LeaderMicros } from '../../format/command/batch.ts'
import { NO_EXPIRY } from '../../format/command/key.ts'
import { RecordExpiries } from './record-expiries.ts'
import { ABSENT, type RecordNumber, type RecordStore } from './record-store.ts'
import { Rows } from './rows.ts'

/** The words of a row. `usedAt` is a double, and 0 for a record that is not listed. */
const FIELD = { usedAt: 0, older: 2, newer: 3 } as const
const ROW_WORDS = 4
/** The row that joins both ends of the list. A record has the row after its number. */
const HEAD = 0
/** How many records `advance` visits. That takes a few milliseconds. */
const STEP_RECORDS = 4096
/** Above the size of any record. */
const LARGEST = 2 ** 32
/** The most huge records that are compared. More than one exist only until the map has dropped them. */
const MOST_HUGE = 1000
/** Huge records count as used so much earlier that they precede all others. That is 71 years. */
const HUGE_AGE: LeaderMicros = 2 ** 51

export class RecordUses {
  readonly #records: RecordStore
  /** A list of the records that were used since this object exists. */
  readonly #rows = new Rows(ROW_WORDS)
  /** The other records, by their revisions. */
  readonly #unused = new RecordExpiries((one, other) => one < other)
  /** All records, the largest first. */
  readonly #sizes = new RecordExpiries((one, other) => one < other)
  /** The records below this number may be in neither order yet. */
  readonly #earlier: number
  #visited = 0

  constructor(records: RecordStore) {
    this.#records = records
    this.#earlier = records.count
  }

  /** Adds some of the records that are older than this object. All of a large table at once would stall its shard. */
  advance(): void {
    const records = this.#records
    for (const end = Math.min(this.#earlier, this.#visited + STEP_RECORDS); this.#visited < end; this.#visited++) {
      const record = this.#visited
      if (records.valueLength(record) === ABSENT || this.#rows.double(record + 1, FIELD.usedAt) !== 0) continue
      this.#unused.set(record, records.revision(record))
      this.#measure(record)
    }
  }

  use(record: RecordNumber, time: LeaderMicros): void {
    this.#unlist(record)
    this.#measure(record)
    const rows = this.#rows
    const newest = rows.word(HEAD, FIELD.older)
    rows.setDouble(record + 1, FIELD.usedAt, Math.max(1, time, rows.double(newest, FIELD.usedAt)))
    this.#link(newest, record + 1)
    this.#link(record + 1, HEAD)
  }

  forget(record: RecordNumber): void {
    this.#unlist(record)
    this.#sizes.set(record, NO_EXPIRY)
  }

  /** Like the iterator, but the records above `hugeBytes` come first, unless that is 0. */
  *inOrder(hugeBytes: number): Generator<readonly [RecordNumber, LeaderMicros]> {
    const huge = new Map<RecordNumber, LeaderMicros>()
    for (const record of hugeBytes === 0 ? [] : this.#sizes) {
      if (LARGEST - this.#sizes.of(record) <= hugeBytes || huge.size >= MOST_HUGE) break
      huge.set(record, (this.#unused.of(record) || this.#rows.double(record + 1, FIELD.usedAt)) - HUGE_AGE)
    }
    yield* [...huge].sort(([, one], [, other]) => one - other)
    for (const use of this) if (!huge.has(use[0])) yield use
  }

  #measure(record: RecordNumber): void {
    const rank = LARGEST - this.#records.keyLength(record) - this.#records.valueLength(record)
    if (this.#sizes.of(record) !== rank) this.#sizes.set(record, rank)
  }

  #unlist(record: RecordNumber): void {
    this.#unused.set(record, NO_EXPIRY)
    const rows = this.#rows
    if (rows.double(record + 1, FIELD.usedAt) === 0) return
    rows.setDouble(record + 1, FIELD.usedAt, 0)
    this.#link(rows.word(record + 1, FIELD.older), rows.word(record + 1, FIELD.newer))
  }

  /** Yields each record with the time of its last use, the oldest first. Omits those that `advance` has not reached. */
  *[Symbol.iterator](): Generator<readonly [RecordNumber, LeaderMicros]> {
    for (const record of this.#unused) yield [record, this.#unused.of(record)]
    const rows = this.#rows
    for (let row = rows.word(HEAD, FIELD.newer); row !== HEAD; row = rows.word(row, FIELD.newer))
      yield [row - 1, rows.double(row, FIELD.usedAt)]
  }

  #link(older: number, newer: number): void {
    this.#rows.setWord(older, FIELD.newer, newer)
    this.#rows.setWord(newer, FIELD.older, older)
  }
}
