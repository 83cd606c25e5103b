/** The index of one group's entries in memory, stored as rows of numbers rather than as an object for each entry. */

import { assert } from '../../../../base/assert.ts'
import { RowQueue } from '../../../../base/collection/row-queue.ts'
import type { LogIndex, Term } from '../../protocol/core.ts'
import { Terms } from '../../protocol/raft/terms.ts'
import { CachedPayloads } from './cached-payloads.ts'
import type { PayloadSlab } from './payload-slab.ts'
import type { Usage } from './usage.ts'

/**
 * The words in the row of an entry. A node with much data has a million entries, so rows are short. `shape` has the
 * entry's kind in its lowest bits, and its size above them.
 */
const FIELD = { shape: 0, chain: 1, segment: 2, offset: 3 } as const
const ROW_WORDS = 4
const KIND_BITS = 2
const SIZE_LIMIT: number = 2 ** (32 - KIND_BITS)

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
  readonly #rows = new RowQueue(ROW_WORDS)
  readonly #terms = new Terms()
  readonly #cached = new CachedPayloads()

  constructor(first: LogIndex, usage: Usage) {
    this.#usage = usage
    this.first = first
    this.last = first - 1
  }

  append(term: Term, kind: number, chain: number, size: number): void {
    assert(kind < 1 << KIND_BITS && size < SIZE_LIMIT, 'the kind and the size of an entry fit into its row')
    const rows = this.#rows
    const row = rows.push()
    this.last++
    this.bytes += size
    this.#terms.append(this.last, term)
    rows.set(row, FIELD.shape, (size << KIND_BITS) | kind)
    rows.set(row, FIELD.chain, chain)
    rows.set(row, FIELD.segment, 0)
    rows.set(row, FIELD.offset, 0)
  }

  has(index: LogIndex): boolean {
    return index >= this.first && index <= this.last
  }

  term(index: LogIndex): Term {
    assert(this.has(index), 'the requested entry is in the log')
    return this.#terms.at(index)
  }

  size(index: LogIndex): number {
    return this.#rows.get(this.#row(index), FIELD.shape) >>> KIND_BITS
  }

  chain(index: LogIndex): number {
    return this.#rows.get(this.#row(index), FIELD.chain)
  }

  kind(index: LogIndex): number {
    return this.#rows.get(this.#row(index), FIELD.shape) & ((1 << KIND_BITS) - 1)
  }

  /** The segment that contains the entry; 0 before the entry was written. */
  segment(index: LogIndex): number {
    return this.#rows.get(this.#row(index), FIELD.segment)
  }

  offset(index: LogIndex): number {
    return this.#rows.get(this.#row(index), FIELD.offset)
  }

  place(index: LogIndex, segment: number, offset: number): void {
    const row = this.#row(index)
    this.#usage.entryRemoved(this.#rows.get(row, FIELD.segment))
    this.#usage.entryPlaced(segment)
    this.#rows.set(row, FIELD.segment, segment)
    this.#rows.set(row, FIELD.offset, offset)
  }

  /**
   * Returns the payload of an entry as a view, valid until the payload is removed or evicted; undefined if it is not in
   * memory.
   */
  payload(index: LogIndex): Uint8Array | undefined {
    return this.#cached.view(index, this.size(index))
  }

  isCached(index: LogIndex): boolean {
    return this.#cached.has(index)
  }

  /** Copies the payload of the last entry to a slab. */
  cachePayload(index: LogIndex, slab: PayloadSlab, payload: Uint8Array): void {
    assert(index === this.last && payload.length === this.size(index), 'the last payload is cached whole')
    this.#cached.add(index, slab, payload)
    this.#usage.payloadCached(payload.length)
  }

  evictPayload(index: LogIndex): void {
    if (this.#cached.delete(index)) this.#usage.payloadEvicted(this.size(index))
  }

  pop(): void {
    this.#remove(this.last)
    this.last--
    this.#rows.pop(1)
  }

  shift(): void {
    this.#remove(this.first)
    this.first++
    this.#rows.shift(1)
    this.#terms.forgetBefore(this.first)
  }

  #remove(index: LogIndex): void {
    this.evictPayload(index)
    this.bytes -= this.size(index)
    this.#usage.entryRemoved(this.segment(index))
  }

  #row(index: LogIndex): number {
    assert(this.has(index), 'the requested entry is in the log')
    return index - this.first
  }
}
