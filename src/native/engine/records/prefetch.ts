/** Loads the records of several keys into the processor's cache, which takes hardly longer than loading one. */

import { required } from '../../../base/assert.ts'
import type { IndexPosition, KeyIndex } from './key-index.ts'
import type { KeyTable } from './key-table.ts'
import { NONE, type RecordStore } from './record-store.ts'
import type { ValueArena } from './value-arena.ts'

/** How many records are loaded together. */
export const MOST_PREFETCHED = 64

/** For each key its record, and then its address. It holds nothing between two calls. */
const FOUND = new Int32Array(MOST_PREFETCHED)
/** Takes the result of each `touch`, because V8 would otherwise omit the work. Nobody reads it. */
const SINK = new Int32Array(1)

type Slots = Pick<KeyTable, 'touch' | 'guess'>

/**
 * A search waits for the memory at each object on its way to a slot, a record and its bytes. A `touch` takes one such step
 * for all keys before the next, so the processor waits for all of them at the same time (group prefetching, Chen et al.
 * 2004). Each step needs a short loop of its own: with two waits in one loop, the keys hardly overlap.
 */
export class Prefetch {
  readonly #table: Slots
  readonly #records: RecordStore
  readonly #arena: ValueArena
  readonly #hashes: number[] = []
  #count = 0

  constructor(table: Slots, records: RecordStore, arena: ValueArena) {
    this.#table = table
    this.#records = records
    this.#arena = arena
  }

  /** Adds a key to the next `load`. */
  add(hash: number): void {
    if (this.#count === MOST_PREFETCHED) this.load()
    this.#hashes[this.#count++] = hash | 0
  }

  load(): void {
    if (this.#count > 1) this.#loadKeys(this.#count)
    this.#count = 0
  }

  /** Like `load`, for keys that have no records yet. */
  loadSlots(): void {
    SINK[0] = this.#table.touch(this.#hashes, this.#count)
    this.#count = 0
  }

  /** Loads the records that follow a position of an index. */
  loadAfter(index: KeyIndex, { leaf, slot }: IndexPosition): void {
    const position = { leaf, slot }
    let count = 0
    for (let record = index.next(position); record !== NONE; record = index.next(position)) {
      FOUND[count++] = record
      if (count === MOST_PREFETCHED) break
    }
    this.#loadRecords(count)
  }

  #loadKeys(count: number): void {
    const hashes = this.#hashes
    SINK[0] = this.#table.touch(hashes, count)
    let known = 0
    for (let at = 0; at < count; at++) {
      const record = this.#table.guess(required(hashes[at], 'a hash') >>> 0)
      if (record !== NONE) FOUND[known++] = record
    }
    this.#loadRecords(known)
  }

  #loadRecords(count: number): void {
    SINK[0] = this.#records.touch(FOUND, count)
    for (let at = 0; at < count; at++) FOUND[at] = this.#records.address(required(FOUND[at], 'a record'))
    SINK[0] = this.#arena.touch(FOUND, count)
  }
}
