/** A segment has consecutive records of a partition, in memory or in the cold store. */

import { required } from '../../../../base/assert.ts'
import { u53At, viewOf } from '../../../../base/binary/bytes.ts'
import { copyBytes, longLivedBuffer } from '../../../../base/binary/shared-memory.ts'
import { binarySearch } from '../../../../base/collection/lists.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { BlockId, BlockShape, ColdStore } from '../../records/cold-store.ts'

export const SEGMENT_BYTES: number = 256 * 1024
/** The size of a record's offset and time, which come before its content. */
export const HEAD_BYTES = 16
/** The distance between the positions in the sparse index. A search ends by scanning at most this many bytes. */
const INDEX_INTERVAL_BYTES = 4096
/** Smaller segments stay in memory. */
const LEAST_COLD_BYTES = 2048

/** The offset and the time of a record. */
interface Stamp {
  readonly offset: number
  readonly time: LeaderMicros
}

/** The copy of a segment in the cold store. */
interface Block extends BlockShape {
  readonly store: ColdStore
  readonly id: BlockId
}

/**
 * The bytes of a record never change, and a view of them stays valid even if the segment is replaced or leaves the
 * memory. Reading any record of a cold segment loads all of them.
 */
export class TopicSegment {
  /** Where the first record of the segment that is kept begins. */
  start = 0
  length = 0
  count = 0
  /**
   * The size of all records that were added, even if they were dropped since. It decides when the next segment begins.
   */
  written = 0
  readonly #indexed: number[] = []
  /** Where the last record of the segment begins. */
  #last = 0
  #bytes: Uint8Array | undefined
  #view: DataView | undefined
  #block: Block | undefined
  /** The first and the last record while the segment is not in memory, so that a search need not load it. */
  #ends: { readonly first: Stamp; readonly last: Stamp } | undefined

  constructor(capacity: number) {
    this.#use(longLivedBuffer(capacity))
  }

  get bytes(): Uint8Array {
    return this.#bytes ?? this.#use(this.peek())
  }

  get view(): DataView {
    if (this.#view === undefined) this.#use(this.peek())
    return required(this.#view, 'a view of a segment')
  }

  get isCold(): boolean {
    return this.#bytes === undefined
  }

  /** The size of the records that are kept. */
  get size(): number {
    return this.length - this.start
  }

  get firstOffset(): number {
    return this.#ends?.first.offset ?? this.offsetAt(this.start)
  }

  get firstTime(): LeaderMicros {
    return this.#ends?.first.time ?? this.timeAt(this.start)
  }

  get lastOffset(): number {
    return this.#ends?.last.offset ?? this.offsetAt(this.#last)
  }

  get lastTime(): LeaderMicros {
    return this.#ends?.last.time ?? this.timeAt(this.#last)
  }

  /** Returns the bytes of the segment. A cold segment stays cold. */
  peek(): Uint8Array {
    if (this.#bytes !== undefined) return this.#bytes
    const block = required(this.#block, 'the block of a cold segment')
    return block.store.get(block.id, 0, block)
  }

  /** Moves the segment to the cold store. Returns how many bytes have left the memory. */
  evict(store: ColdStore): number {
    const bytes = this.#bytes
    if (bytes === undefined || this.length < LEAST_COLD_BYTES) return 0
    if (this.#block?.slotBytes !== this.length) {
      const shape = { slots: 1, slotBytes: this.length }
      const id = store.put(bytes.subarray(0, this.length), shape)
      if (id === undefined) return 0
      this.discard()
      this.#block = { ...shape, store, id }
    }
    const { firstOffset, firstTime, lastOffset, lastTime } = this
    this.#ends = { first: { offset: firstOffset, time: firstTime }, last: { offset: lastOffset, time: lastTime } }
    this.#bytes = undefined
    this.#view = undefined
    return bytes.length
  }

  /** Deletes the copy in the cold store. */
  discard(): void {
    this.#block?.store.delete(this.#block.id)
    this.#block = undefined
  }

  *positions(): Generator<number> {
    for (let position = this.start; position < this.length; position = this.endOf(position)) yield position
  }

  record(position: number): Uint8Array {
    return this.bytes.subarray(position, this.endOf(position))
  }

  offsetAt(position: number): number {
    return u53At(this.view, position)
  }

  timeAt(position: number): LeaderMicros {
    return this.offsetAt(position + 8)
  }

  endOf(position: number): number {
    return endOf(this.view, position)
  }

  /** Makes room for a record in the segment, and returns its position. */
  extend(bytes: number): number {
    const position = this.length
    const needed = position + bytes
    const present = this.bytes
    if (needed > present.length) {
      const grown = longLivedBuffer(Math.max(needed, Math.min(present.length * 2, SEGMENT_BYTES)))
      grown.set(present.subarray(0, position))
      this.#use(grown)
    }
    const last = this.#indexed.at(-1)
    if (last === undefined || position - last >= INDEX_INTERVAL_BYTES) this.#indexed.push(position)
    this.#last = position
    this.length = needed
    this.count++
    return position
  }

  copy(record: Uint8Array): void {
    const position = this.extend(record.length)
    copyBytes(record, this.bytes, position)
  }

  /**
   * Finds the position of the first record for which `valueAt` returns at least `target`; `length` if there is none.
   */
  seek(target: number, valueAt: (position: number) => number): number {
    const indexed = this.#indexed
    const next = binarySearch(indexed.length, (at) => valueAt(required(indexed[at], 'a position')) >= target)
    let position = Math.max(this.start, indexed[next - 1] ?? 0)
    while (position < this.length && valueAt(position) < target) position = this.endOf(position)
    return position
  }

  #use(bytes: Uint8Array): Uint8Array {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
    this.#ends = undefined
    return bytes
  }
}

/** Returns where the record that begins at a position ends. */
export function endOf(view: DataView, position: number): number {
  let end = position + HEAD_BYTES
  for (let field = 0; field < 3; field++) end += 4 + view.getUint32(end, true)
  return end
}
