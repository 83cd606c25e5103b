/**
 * The records of a table in the order of their last use, for a map that is a cache. Reads are not in the log, so this
 * order differs between replicas, and no command depends on it.
 */

import type { LeaderMicros } from '../../format/command/batch.ts'
import type { RecordNumber } from './record-store.ts'
import { Rows } from './rows.ts'

/** The words of a row. `usedAt` is a double, and 0 for a record that is not listed. */
const FIELD = { usedAt: 0, older: 2, newer: 3 } as const
const ROW_WORDS = 4
/** The row that joins both ends of the list. A record has the row after its number. */
const HEAD = 0

export class RecordUses {
  readonly #rows = new Rows(ROW_WORDS)

  use(record: RecordNumber, time: LeaderMicros): void {
    this.forget(record)
    const rows = this.#rows
    const newest = rows.word(HEAD, FIELD.older)
    rows.setDouble(record + 1, FIELD.usedAt, Math.max(1, time, rows.double(newest, FIELD.usedAt)))
    this.#link(newest, record + 1)
    this.#link(record + 1, HEAD)
  }

  forget(record: RecordNumber): void {
    const rows = this.#rows
    if (rows.double(record + 1, FIELD.usedAt) === 0) return
    rows.setDouble(record + 1, FIELD.usedAt, 0)
    this.#link(rows.word(record + 1, FIELD.older), rows.word(record + 1, FIELD.newer))
  }

  /** Yields each record with the time of its last use, the oldest first. */
  *[Symbol.iterator](): Generator<readonly [RecordNumber, LeaderMicros]> {
    const rows = this.#rows
    for (let row = rows.word(HEAD, FIELD.newer); row !== HEAD; row = rows.word(row, FIELD.newer))
      yield [row - 1, rows.double(row, FIELD.usedAt)]
  }

  #link(older: number, newer: number): void {
    this.#rows.setWord(older, FIELD.newer, newer)
    this.#rows.setWord(newer, FIELD.older, older)
  }
}
