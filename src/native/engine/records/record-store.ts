/** A record is the current state of one key in a memtable. Its number finds its fields in a row. */

import { assert, required } from '../../../base/assert.ts'
import type { ColdStore } from './cold-store.ts'
import { Rows } from './rows.ts'
import type { Address } from './slab.ts'

export type RecordNumber = number

export const NONE: RecordNumber = -1
/** The length that stands for an absent value. */
export const ABSENT = -1

/**
 * The words of a record. Records never leave the memory, so their size limits the number of keys of a node.
 *
 * - `low`: the lowest 32 bits of the revision.
 * - `high`: from the lowest bit on, 21 further bits of the revision, whether the record is reported, and the highest 10
 *   bits of the key's length.
 * - `lengths`: the lowest 5 bits of the key's length, and the value's length.
 */
const FIELD = { low: 0, high: 1, address: 2, lengths: 3 } as const
export const RECORD_WORDS = 4
const WORD = 2 ** 32
const REPORTED: number = 1 << 21
const REVISION_MASK: number = REPORTED - 1
const KEY_SHIFT = 22
const KEY_LOW_BITS = 5
const KEY_LOW_MASK: number = (1 << KEY_LOW_BITS) - 1
const KEY_BYTES_LIMIT: number = 2 ** 15
const VALUE_BYTES_LIMIT: number = 2 ** 27 - 1

/** The fields of a record at one time, with the address of its key and value. */
export interface Version {
  readonly revision: number
  readonly address: Address
  readonly keyLength: number
  readonly valueLength: number
  /** See `RecordExpiries`. */
  readonly expiresAt: number
}

/** Writes the words of a record that is not reported. Words that are all 0 stand for an absent value. */
export function packRecord(
  { revision, address, keyLength, valueLength }: Omit<Version, 'expiresAt'>,
  words: Int32Array,
  at: number,
): void {
  const high = Math.floor(revision / WORD)
  words[at + FIELD.low] = revision - high * WORD
  words[at + FIELD.high] = ((keyLength >>> KEY_LOW_BITS) << KEY_SHIFT) | high
  words[at + FIELD.address] = address
  words[at + FIELD.lengths] = (keyLength & KEY_LOW_MASK) | ((valueLength - ABSENT) << KEY_LOW_BITS)
}

/** The size of the key and the value of a packed record; {@link ABSENT} if it has no value, or is newer than `revision`. */
export function packedLength(words: Int32Array, at: number, revision: number): number {
  const high = required(words[at + FIELD.high], 'a field')
  const lengths = required(words[at + FIELD.lengths], 'a field')
  const valueLength = (lengths >>> KEY_LOW_BITS) + ABSENT
  const own = (high & REVISION_MASK) * WORD + (required(words[at + FIELD.low], 'a field') >>> 0)
  if (valueLength === ABSENT || own > revision) return ABSENT
  return (((high >>> KEY_SHIFT) << KEY_LOW_BITS) | (lengths & KEY_LOW_MASK)) + valueLength
}

export function packedAddress(words: Int32Array, at: number): Address {
  return required(words[at + FIELD.address], 'a field')
}

export class RecordStore {
  readonly #rows: Rows
  /** The numbers of removed records, for new ones. */
  readonly #vacant: RecordNumber[] = []
  #used = 0

  /** @param cold has the memory of values that have moved to the disk, which new records use first */
  constructor(cold?: ColdStore) {
    this.#rows = new Rows(RECORD_WORDS, cold)
  }

  /** All records have lower numbers. */
  get count(): number {
    return this.#used
  }

  /** Returns a new record, whose fields the caller must set. */
  add(): RecordNumber {
    return this.#vacant.pop() ?? this.#used++
  }

  /** Removes a record. Its value counts as absent. */
  remove(record: RecordNumber): void {
    this.#rows.setWord(record, FIELD.lengths, 0)
    this.#vacant.push(record)
  }

  /** Writes the records [from, until) like `packRecord`. */
  pack(from: RecordNumber, until: RecordNumber, packed: Int32Array): void {
    for (let record = from, to = 0; record < until; record++, to += RECORD_WORDS) {
      const { words } = this.#rows.readable(record)
      const at = this.#rows.startOf(record)
      packed[to + FIELD.low] = required(words[at + FIELD.low], 'a field')
      packed[to + FIELD.high] = required(words[at + FIELD.high], 'a field') & ~REPORTED
      packed[to + FIELD.address] = required(words[at + FIELD.address], 'a field')
      packed[to + FIELD.lengths] = required(words[at + FIELD.lengths], 'a field')
    }
  }

  /** Adds the next records of an image, from the words of `packRecord`. Those without a value count as removed. */
  load(packed: Int32Array): void {
    for (let from = 0; from < packed.length; from += RECORD_WORDS) {
      const record = this.#used++
      const { words } = this.#rows.writable(record)
      const at = this.#rows.startOf(record)
      for (let field = 0; field < RECORD_WORDS; field++) words[at + field] = required(packed[from + field], 'a field')
      if (packed[from + FIELD.lengths] === 0) this.#vacant.push(record)
    }
  }

  /** Loads these records into the processor's cache; see `Prefetch`. */
  touch(records: Int32Array, count: number): number {
    return this.#rows.touch(records, count)
  }

  /** The revision of the record's last change, also of a delete. */
  revision(record: RecordNumber): number {
    const { words } = this.#rows.readable(record)
    const at = this.#rows.startOf(record)
    return (
      (required(words[at + FIELD.high], 'a field') & REVISION_MASK) * WORD +
      (required(words[at + FIELD.low], 'a field') >>> 0)
    )
  }

  /** The address of the record's key. The value follows the key. */
  address(record: RecordNumber): Address {
    return this.#rows.word(record, FIELD.address)
  }

  keyLength(record: RecordNumber): number {
    const { words } = this.#rows.readable(record)
    const at = this.#rows.startOf(record)
    const high = required(words[at + FIELD.high], 'a field') >>> KEY_SHIFT
    return (high << KEY_LOW_BITS) | (required(words[at + FIELD.lengths], 'a field') & KEY_LOW_MASK)
  }

  /**
   * The length of the record's value; {@link ABSENT} for a deleted key, whose record stays only while a frozen
   * generation needs its place.
   */
  valueLength(record: RecordNumber): number {
    return (this.#rows.word(record, FIELD.lengths) >>> KEY_LOW_BITS) + ABSENT
  }

  /** Whether the next write or delete of the record's key must be reported. */
  isReported(record: RecordNumber): boolean {
    return (this.#rows.word(record, FIELD.high) & REPORTED) !== 0
  }

  setReported(record: RecordNumber, isReported: boolean): void {
    this.#setBits(record, FIELD.high, REPORTED, isReported ? REPORTED : 0)
  }

  setRevision(record: RecordNumber, revision: number): void {
    const high = Math.floor(revision / WORD)
    const { words } = this.#rows.writable(record)
    const at = this.#rows.startOf(record)
    words[at + FIELD.low] = revision - high * WORD
    words[at + FIELD.high] = (required(words[at + FIELD.high], 'a field') & ~REVISION_MASK) | high
  }

  setKeyLength(record: RecordNumber, keyLength: number): void {
    assert(keyLength < KEY_BYTES_LIMIT, 'the length of a key fits into its record')
    this.#setBits(record, FIELD.high, -1 << KEY_SHIFT, (keyLength >>> KEY_LOW_BITS) << KEY_SHIFT)
    this.#setBits(record, FIELD.lengths, KEY_LOW_MASK, keyLength)
  }

  setValue(record: RecordNumber, address: Address, valueLength: number): void {
    assert(valueLength < VALUE_BYTES_LIMIT, 'the length of a value fits into its record')
    const { words } = this.#rows.writable(record)
    const at = this.#rows.startOf(record)
    words[at + FIELD.address] = address
    words[at + FIELD.lengths] =
      (required(words[at + FIELD.lengths], 'a field') & KEY_LOW_MASK) | ((valueLength - ABSENT) << KEY_LOW_BITS)
  }

  #setBits(record: RecordNumber, field: number, mask: number, bits: number): void {
    this.#rows.setWord(record, field, (this.#rows.word(record, field) & ~mask) | (bits & mask))
  }
}
