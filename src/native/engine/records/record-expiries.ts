/** The times at which the records of a table expire, and the record that does so first. */

import { Heap } from '../../../base/collection/heap.ts'
import { type ExpiryTime, NO_EXPIRY } from '../../format/command/key.ts'
import { NONE, type RecordNumber } from './record-store.ts'
import { Rows } from './rows.ts'

/**
 * The words of a row. `expiresAt` (a double) and `position` belong to the record with the row's number, `heap` to that
 * position.
 */
const FIELD = { expiresAt: 0, position: 2, heap: 3 } as const
const ROW_WORDS = 4

/** Returns the expiry that `RecordExpiries.stored` meant when `RecordExpiries.postponed` had this value. */
export function expiryOf(stored: number, postponed: number): ExpiryTime {
  return stored === NO_EXPIRY ? NO_EXPIRY : Math.min(stored + postponed, Number.MAX_SAFE_INTEGER)
}

/**
 * A binary heap of record numbers. `Heap` would need an object for each key, and breaks ties by the order of insertion,
 * which differs between a replica that has executed the log and one that has loaded a snapshot.
 */
export class RecordExpiries {
  readonly #rows = new Rows(ROW_WORDS)
  readonly #precedes: (one: RecordNumber, other: RecordNumber) => boolean
  #size = 0
  /** By how much all expiries were postponed. The rows have each expiry without it. */
  postponed = 0

  /** @param precedes orders the records with equal expiries. Call `set` when its answer for a record changes. */
  constructor(precedes: (one: RecordNumber, other: RecordNumber) => boolean) {
    this.#precedes = precedes
  }

  /** How many records have an expiry. */
  get size(): number {
    return this.#size
  }

  /** The record that expires first; {@link NONE} if none expires. */
  get first(): RecordNumber {
    return this.#size === 0 ? NONE : this.#at(0)
  }

  of(record: RecordNumber): ExpiryTime {
    return expiryOf(this.stored(record), this.postponed)
  }

  /** The expiry of a record in a form that `postponed` does not change; see {@link expiryOf}. */
  stored(record: RecordNumber): number {
    return this.#size === 0 ? NO_EXPIRY : this.#rows.double(record, FIELD.expiresAt)
  }

  set(record: RecordNumber, expiresAt: ExpiryTime): void {
    const had = this.stored(record) !== NO_EXPIRY
    if (!had && expiresAt === NO_EXPIRY) return
    const position = had ? this.#rows.word(record, FIELD.position) : this.#size++
    this.#rows.setDouble(
      record,
      FIELD.expiresAt,
      expiresAt === NO_EXPIRY ? NO_EXPIRY : expiresAt - this.postponed || Number.MIN_VALUE,
    )
    if (expiresAt !== NO_EXPIRY) this.#settle(record, position)
    else if (--this.#size === 0) this.#rows.clear()
    else if (position < this.#size) this.#settle(this.#at(this.#size), position)
  }

  /** Yields the records by their expiries, and those with equal expiries in any order. Nothing may change meanwhile. */
  *[Symbol.iterator](): Generator<RecordNumber> {
    const next = new Heap<number>()
    if (this.#size > 0) next.add(0, 0)
    for (let at = next.take(); at !== undefined; at = next.take()) {
      yield this.#at(at)
      for (const child of [2 * at + 1, 2 * at + 2]) if (child < this.#size) next.add(child, this.of(this.#at(child)))
    }
  }

  /** Moves a record from this position to where it belongs. */
  #settle(record: RecordNumber, from: number): void {
    let at = from
    for (; at > 0 && this.#isBefore(record, this.#at((at - 1) >>> 1)); at = (at - 1) >>> 1)
      this.#put(this.#at((at - 1) >>> 1), at)
    for (let child = 2 * at + 1; at >= from && child < this.#size; child = 2 * at + 1) {
      if (child + 1 < this.#size && this.#isBefore(this.#at(child + 1), this.#at(child))) child++
      if (!this.#isBefore(this.#at(child), record)) break
      this.#put(this.#at(child), at)
      at = child
    }
    this.#put(record, at)
  }

  #isBefore(one: RecordNumber, other: RecordNumber): boolean {
    const difference = this.#rows.double(one, FIELD.expiresAt) - this.#rows.double(other, FIELD.expiresAt)
    return difference === 0 ? this.#precedes(one, other) : difference < 0
  }

  #at(position: number): RecordNumber {
    return this.#rows.word(position, FIELD.heap)
  }

  #put(record: RecordNumber, position: number): void {
    this.#rows.setWord(position, FIELD.heap, record)
    this.#rows.setWord(record, FIELD.position, position)
  }
}
