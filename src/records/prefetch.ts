/** Loads the records of several keys into the processor's cache, which takes hardly longer than loading one. */

import type { KeyTable } from './key-table.ts'
import { NONE, type RecordStore } from './record-store.ts'
import type { ValueArena } from './value-arena.ts'

export const MOST_PREFETCHED = 32

/**
 * A search waits for the memory three times: for its slot, its record and its bytes. This class takes each step for all
 * keys before the next, so the processor waits for all of them at the same time (group prefetching, Chen et al. 2004).
 */
export class Prefetch {
  readonly #table: KeyTable
  readonly #records: RecordStore
  readonly #arena: ValueArena
  readonly #hashes = new Uint32Array(MOST_PREFETCHED)
  /** The result of the last step for each key. */
  readonly #found = new Int32Array(MOST_PREFETCHED)
  #count = 0

  constructor(table: KeyTable, records: RecordStore, arena: ValueArena) {
    this.#table = table
    this.#records = records
    this.#arena = arena
  }

  /** Adds a key to the next `load`, unless that has too many. */
  add(hash: number): void {
    if (this.#count < MOST_PREFETCHED) this.#hashes[this.#count++] = hash
  }

  load(): void {
    if (this.#count > 1) this.#load(this.#count)
    this.#count = 0
  }

  #load(count: number): void {
    const hashes = this.#hashes
    const found = this.#found
    for (let at = 0; at < count; at++) found[at] = this.#table.touch(hashes[at] ?? 0)
    let known = 0
    for (let at = 0; at < count; at++) {
      const record = this.#table.guess(hashes[at] ?? 0)
      if (record !== NONE) found[known++] = record
    }
    for (let at = 0; at < known; at++) found[at] = this.#records.address(found[at] ?? 0)
    for (let at = 0; at < known; at++) found[at] = this.#arena.touch(found[at] ?? 0)
  }
}
