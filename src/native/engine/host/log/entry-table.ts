/** The index of one group's entries in memory, stored as rows of numbers rather than as an object for each entry. */

import { assert, required } from '../../../../base/assert.ts'
import { RowQueue } from '../../../../base/collection/row-queue.ts'
import type { LogIndex, Term } from '../../protocol/core.ts'
import { Terms } from '../../protocol/raft/terms.ts'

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

/** The lists are shortened once so many of their first places are empty, and these are half of them. */
const FEWEST_DROPPED = 64

/** Finds the cached payloads of a group's entries. Older entries take no memory here. */
class CachedPayloads {
  /** The entry of the first place in both lists. */
  #first: LogIndex = 0
  /** For each entry, the slab that has its payload, and the offset in that slab. */
  #slabs: (PayloadSlab | undefined)[] = []
  #starts: number[] = []
  /** So many of the first places are empty. */
  #empty = 0

  /** Returns a payload as a view; undefined if it is not in memory. */
  view(index: LogIndex, size: number): Uint8Array | undefined {
    return this.#slabOf(index)?.view(required(this.#starts[index - this.#first], 'the start of a payload'), size)
  }

  has(index: LogIndex): boolean {
    return this.#slabOf(index) !== undefined
  }

  /** Copies the payload of the group's last entry to a slab. */
  add(index: LogIndex, slab: PayloadSlab, payload: Uint8Array): void {
    assert(!this.has(index), 'a payload is cached once')
    if (this.#empty === this.#slabs.length) this.#dropEmpty(index)
    this.#slabs[index - this.#first] = slab
    this.#starts[index - this.#first] = slab.put(payload)
  }

  /** Returns false if the payload was not in memory. */
  delete(index: LogIndex): boolean {
    const slab = this.#slabOf(index)
    if (slab === undefined) return false
    slab.drop()
    const slabs = this.#slabs
    slabs[index - this.#first] = undefined
    while (this.#empty < slabs.length && slabs[this.#empty] === undefined) this.#empty++
    if (this.#empty >= FEWEST_DROPPED && 2 * this.#empty >= slabs.length) this.#dropEmpty(this.#first + this.#empty)
    return true
  }

  #slabOf(index: LogIndex): PayloadSlab | undefined {
    const at = index - this.#first
    return at >= 0 && at < this.#slabs.length ? this.#slabs[at] : undefined
  }

  #dropEmpty(first: LogIndex): void {
    this.#slabs = this.#slabs.slice(this.#empty)
    this.#starts = this.#starts.slice(this.#empty)
    this.#first = first
    this.#empty = 0
  }
}

/** A buffer that is filled with payloads, one after the other, and reused when none of them is needed any more. */
export class PayloadSlab {
  readonly #bytes: Uint8Array
  #used = 0
  #payloads = 0

  constructor(size: number) {
    // This is ordinary memory and no `longLivedBuffer`: slabs are few and reused, and copying to ordinary memory is
    // several times as fast.
    this.#bytes = new Uint8Array(size)
  }

  get size(): number {
    return this.#bytes.length
  }

  get room(): number {
    return this.#bytes.length - this.#used
  }

  /** Whether no payload of this slab is needed any more. */
  get isEmpty(): boolean {
    return this.#payloads === 0
  }

  /** Copies a payload, for which there must be room, and returns its offset. */
  put(payload: Uint8Array): number {
    const start = this.#used
    this.#bytes.set(payload, start)
    this.#used += payload.length
    this.#payloads++
    return start
  }

  /** Returns a view of a payload, valid until the payload is dropped. */
  view(start: number, length: number): Uint8Array {
    return this.#bytes.subarray(start, start + length)
  }

  /** Marks one payload as no longer needed. */
  drop(): void {
    assert(this.#payloads > 0, 'a slab drops only payloads that it has')
    this.#payloads--
  }

  /** Frees the whole slab for new payloads. */
  clear(): void {
    assert(this.isEmpty, 'a slab is reused only when it has no payloads')
    this.#used = 0
  }
}

/**
 * The size above which a payload counts as large. Pieces of large messages do, batches of small commands hardly ever.
 */
const SMALL_BYTES: number = 100 * 1024

/** Counts the bytes of cached payloads, and how many entries of all groups each segment still has. */
export class Usage {
  /** The size of the payloads in memory, for small and for large ones. */
  smallBytes = 0
  largeBytes = 0
  readonly #entries = new Map<number, number>()

  get payloadBytes(): number {
    return this.smallBytes + this.largeBytes
  }

  isLarge(payloadBytes: number): boolean {
    return payloadBytes > SMALL_BYTES
  }

  payloadCached(bytes: number): void {
    if (this.isLarge(bytes)) this.largeBytes += bytes
    else this.smallBytes += bytes
  }

  payloadEvicted(bytes: number): void {
    if (this.isLarge(bytes)) this.largeBytes -= bytes
    else this.smallBytes -= bytes
  }

  /** Counts an entry that was written to this segment. Does nothing for 0, which stands for no segment. */
  entryPlaced(segment: number): void {
    if (segment !== 0) this.#entries.set(segment, this.entriesIn(segment) + 1)
  }

  /** Notes that an entry in this segment was replaced, moved or removed. */
  entryRemoved(segment: number): void {
    if (segment === 0) return
    const left = this.entriesIn(segment) - 1
    if (left === 0) this.#entries.delete(segment)
    else this.#entries.set(segment, left)
  }

  /** The number of entries whose newest copy is in this segment. */
  entriesIn(segment: number): number {
    return this.#entries.get(segment) ?? 0
  }
}
