/** Finds the cached payloads of a group's entries. Older entries take no memory here. */

import { assert } from '../../../../base/assert.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { PayloadSlab } from './payload-slab.ts'

/** The lists are shortened once so many of their first places are empty, and these are half of them. */
const FEWEST_DROPPED = 64

export class CachedPayloads {
  /** The entry of the first place in both lists. */
  #first: LogIndex = 0
  /** For each entry, the slab that has its payload, and the offset in that slab. */
  #slabs: (PayloadSlab | undefined)[] = []
  #starts: number[] = []
  /** So many of the first places are empty. */
  #empty = 0

  /** Returns a payload as a view; undefined if it is not in memory. */
  view(index: LogIndex, size: number): Uint8Array | undefined {
    return this.#slabOf(index)?.view(this.#starts[index - this.#first] ?? 0, size)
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
