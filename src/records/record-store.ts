/** A record is the current state of one key in a memtable. Its number finds its fields in columns. */

import { longLivedBuffer } from '../base/long-lived-buffer.ts'
import type { Address } from './value-arena.ts'

export type RecordNumber = number

export const NONE: RecordNumber = -1
/** The length that stands for an absent value. */
export const ABSENT = -1

/**
 * The position of each field of a record. The fields lie together because they are read together, which saves cache
 * lines.
 */
const FIELD = { revision: 0, address: 2, keyLength: 3, valueLength: 4, reported: 5 } as const
/** The size of a record in words. It is even, because a revision takes two words. */
const RECORD_WORDS = 6
const CHUNK_BITS = 12
/** The size of the first chunk, from which it grows, so that a map of a few keys is small. */
const FEWEST_RECORDS = 32
const CHUNK_MASK: number = (1 << CHUNK_BITS) - 1

/** Stores records in chunks, so that growing copies at most one chunk. */
export class RecordStore {
  readonly #words: Int32Array[] = []
  /** Views of the memory of `#words`, for revisions. */
  readonly #doubles: Float64Array[] = []
  /** The numbers of removed records, for new ones. */
  readonly #vacant: RecordNumber[] = []
  #used = 0

  /** Returns a new record, whose fields the caller must set. */
  add(): RecordNumber {
    const vacant = this.#vacant.pop()
    if (vacant !== undefined) return vacant
    const chunk = this.#used >>> CHUNK_BITS
    const words = this.#words[chunk]
    if (words === undefined) this.#allocate(chunk, chunk === 0 ? FEWEST_RECORDS : 1 << CHUNK_BITS)
    else if ((this.#used & CHUNK_MASK) * RECORD_WORDS === words.length) {
      this.#allocate(chunk, (2 * words.length) / RECORD_WORDS)
      this.#words[chunk]?.set(words)
    }
    return this.#used++
  }

  remove(record: RecordNumber): void {
    this.#vacant.push(record)
  }

  /** The revision of the record's last change, also of a delete. */
  revision(record: RecordNumber): number {
    return this.#doubles[record >>> CHUNK_BITS]?.[((record & CHUNK_MASK) * RECORD_WORDS) >>> 1] ?? 0
  }

  /** The address of the record's key. The value follows the key. */
  address(record: RecordNumber): Address {
    return this.#field(record, FIELD.address)
  }

  keyLength(record: RecordNumber): number {
    return this.#field(record, FIELD.keyLength)
  }

  /**
   * The length of the record's value; {@link ABSENT} for a deleted key, whose record stays only while a frozen
   * generation needs its place.
   */
  valueLength(record: RecordNumber): number {
    return this.#field(record, FIELD.valueLength)
  }

  /** Whether the next write or delete of the record's key must be reported. */
  isReported(record: RecordNumber): boolean {
    return this.#field(record, FIELD.reported) === 1
  }

  setReported(record: RecordNumber, isReported: boolean): void {
    this.#setField(record, FIELD.reported, isReported ? 1 : 0)
  }

  setRevision(record: RecordNumber, revision: number): void {
    const doubles = this.#doubles[record >>> CHUNK_BITS]
    if (doubles !== undefined) doubles[((record & CHUNK_MASK) * RECORD_WORDS) >>> 1] = revision
  }

  setKeyLength(record: RecordNumber, keyLength: number): void {
    this.#setField(record, FIELD.keyLength, keyLength)
  }

  setValue(record: RecordNumber, address: Address, valueLength: number): void {
    this.#setField(record, FIELD.address, address)
    this.#setField(record, FIELD.valueLength, valueLength)
  }

  #allocate(chunk: number, records: number): void {
    const { buffer } = longLivedBuffer(records * RECORD_WORDS * Int32Array.BYTES_PER_ELEMENT)
    this.#words[chunk] = new Int32Array(buffer)
    this.#doubles[chunk] = new Float64Array(buffer)
  }

  #field(record: RecordNumber, field: number): number {
    return this.#words[record >>> CHUNK_BITS]?.[(record & CHUNK_MASK) * RECORD_WORDS + field] ?? 0
  }

  #setField(record: RecordNumber, field: number, value: number): void {
    const words = this.#words[record >>> CHUNK_BITS]
    if (words !== undefined) words[(record & CHUNK_MASK) * RECORD_WORDS + field] = value
  }
}
