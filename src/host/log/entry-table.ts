/** The index of one group's entries in memory, stored in one array rather than as an object for each entry. */

import { assert } from '../../base/assert.ts'
import type { LogIndex, Term } from '../../protocol/core.ts'
import type { PayloadSlab } from './payload-slab.ts'
import type { Usage } from './usage.ts'

const FEWEST_ROWS = 16
/** A table doubles up to this many rows. Then it grows by this many or by a quarter, whichever is more, to save memory. */
const DOUBLED_ROWS = 4096
/**
 * The position of each field in the row of an entry, in words. The fields lie together because they are used together,
 * which saves cache lines. The term takes two words. `start` is the payload's offset in its slab.
 */
const FIELD = { term: 0, size: 2, chain: 3, segment: 4, offset: 5, kind: 6, start: 7 } as const
const ROW_WORDS = 8

/**
 * Consecutive entries from `first` on. Entries are added at the end and removed at both ends.
 *
 * Invariant: `last` is `first - 1` when the table is empty.
 */
export class EntryTable {
  first: LogIndex
  last: LogIndex
  /** The size of the payloads of all entries, in memory or not. */
  bytes = 0
  readonly #usage: Usage
  /** The row of the entry `first`. */
  #head = 0
  #words = new Uint32Array(FEWEST_ROWS * ROW_WORDS)
  /** A view of the memory of `#words`, for terms. */
  #doubles = new Float64Array(this.#words.buffer)
  /** For each row, the slab in which the payload is cached; undefined for payloads that are not in memory. */
  #slabs: (PayloadSlab | undefined)[] = []

  constructor(first: LogIndex, usage: Usage) {
    this.#usage = usage
    this.first = first
    this.last = first - 1
  }

  append(term: Term, kind: number, chain: number, size: number): void {
    const row = this.#head + this.last + 1 - this.first
    if (row * ROW_WORDS === this.#words.length) {
      this.#makeRoom()
      this.append(term, kind, chain, size)
      return
    }
    this.last++
    this.bytes += size
    this.#doubles[(row * ROW_WORDS + FIELD.term) / 2] = term
    this.#set(row, FIELD.size, size)
    this.#set(row, FIELD.chain, chain)
    this.#set(row, FIELD.segment, 0)
    this.#set(row, FIELD.offset, 0)
    this.#set(row, FIELD.kind, kind)
    this.#slabs[row] = undefined
  }

  has(index: LogIndex): boolean {
    return index >= this.first && index <= this.last
  }

  term(index: LogIndex): Term {
    return this.#doubles[(this.#row(index) * ROW_WORDS + FIELD.term) / 2] ?? 0
  }

  size(index: LogIndex): number {
    return this.#get(this.#row(index), FIELD.size)
  }

  chain(index: LogIndex): number {
    return this.#get(this.#row(index), FIELD.chain)
  }

  kind(index: LogIndex): number {
    return this.#get(this.#row(index), FIELD.kind)
  }

  /** The segment that contains the entry; 0 before the entry was written. */
  segment(index: LogIndex): number {
    return this.#get(this.#row(index), FIELD.segment)
  }

  offset(index: LogIndex): number {
    return this.#get(this.#row(index), FIELD.offset)
  }

  place(index: LogIndex, segment: number, offset: number): void {
    const row = this.#row(index)
    this.#usage.entryRemoved(this.#get(row, FIELD.segment))
    this.#usage.entryPlaced(segment)
    this.#set(row, FIELD.segment, segment)
    this.#set(row, FIELD.offset, offset)
  }

  /**
   * Returns the payload of an entry as a view, valid until the payload is removed or evicted; undefined if it is not in
   * memory.
   */
  payload(index: LogIndex): Uint8Array | undefined {
    const row = this.#row(index)
    return this.#slabs[row]?.view(this.#get(row, FIELD.start), this.#get(row, FIELD.size))
  }

  isCached(index: LogIndex): boolean {
    return this.#slabs[this.#row(index)] !== undefined
  }

  cachePayload(index: LogIndex, slab: PayloadSlab, payload: Uint8Array): void {
    const row = this.#row(index)
    assert(
      this.#slabs[row] === undefined && payload.length === this.#get(row, FIELD.size),
      'a payload is cached once and whole',
    )
    this.#set(row, FIELD.start, slab.put(payload))
    this.#slabs[row] = slab
    this.#usage.payloadCached(payload.length)
  }

  evictPayload(index: LogIndex): void {
    const row = this.#row(index)
    const slab = this.#slabs[row]
    if (slab === undefined) return
    slab.drop()
    this.#slabs[row] = undefined
    this.#usage.payloadEvicted(this.#get(row, FIELD.size))
  }

  pop(): void {
    this.#remove(this.last)
    this.last--
  }

  shift(): void {
    this.#remove(this.first)
    this.first++
    this.#head++
  }

  #remove(index: LogIndex): void {
    this.evictPayload(index)
    this.bytes -= this.size(index)
    this.#usage.entryRemoved(this.segment(index))
  }

  #row(index: LogIndex): number {
    assert(this.has(index), 'the requested entry is in the log')
    return this.#head + index - this.first
  }

  #get(row: number, field: number): number {
    return this.#words[row * ROW_WORDS + field] ?? 0
  }

  #set(row: number, field: number, value: number): void {
    this.#words[row * ROW_WORDS + field] = value
  }

  /** Moves the rows to the front of a new array that is larger by a factor, so that appending takes constant time. */
  #makeRoom(): void {
    const kept = this.#words.subarray(this.#head * ROW_WORDS)
    const rows = kept.length / ROW_WORDS
    const room = Math.max(FEWEST_ROWS, Math.min(rows, DOUBLED_ROWS), rows >>> 2)
    this.#words = new Uint32Array((rows + room) * ROW_WORDS)
    this.#words.set(kept)
    this.#doubles = new Float64Array(this.#words.buffer)
    this.#slabs = this.#slabs.slice(this.#head)
    this.#head = 0
  }
}
