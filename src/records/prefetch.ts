/** Loads the records of several keys into the processor's cache, which takes hardly longer than loading one. */

import type { IndexPosition, KeyIndex } from './key-index.ts'
import type { KeyTable } from './key-table.ts'
import { NONE, type RecordStore } from './record-store.ts'
import type { ValueArena } from './value-arena.ts'

/** How many records are loaded together. */
export const MOST_PREFETCHED = 32

type Slots = Pick<KeyTable, 'touch' | 'guess'>

/**
 * A search waits for the memory three times: for its slot, its record and its bytes. This class takes each step for all
 * keys before the next, so the processor waits for all of them at the same time (group prefetching, Chen et al. 2004).
 */
export class Prefetch {
  readonly #table: Slots
  readonly #records: RecordStore
  readonly #arena: ValueArena
  readonly #hashes: number[] = []
  /** The result of the last step for each key. */
  readonly #found: number[] = []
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

  /** Loads the records that follow a position of an index. */
  loadAfter(index: KeyIndex, { leaf, slot }: IndexPosition): void {
    const position = { leaf, slot }
    let count = 0
    for (let record = index.next(position); record !== NONE; record = index.next(position)) {
      this.#found[count++] = record
      if (count === MOST_PREFETCHED) break
    }
    this.#loadRecords(count)
  }

  #loadKeys(count: number): void {
    const hashes = this.#hashes
    const found = this.#found
    for (let at = 0; at < count; at++) found[at] = this.#table.touch((hashes[at] ?? 0) >>> 0) | 0
    let known = 0
    for (let at = 0; at < count; at++) {
      const record = this.#table.guess((hashes[at] ?? 0) >>> 0)
      if (record !== NONE) found[known++] = record
    }
    this.#loadRecords(known)
  }

  #loadRecords(count: number): void {
    const found = this.#found
    for (let at = 0; at < count; at++) found[at] = this.#records.address(found[at] ?? 0)
    for (let at = 0; at < count; at++) found[at] = this.#arena.touch(found[at] ?? 0)
  }
}
