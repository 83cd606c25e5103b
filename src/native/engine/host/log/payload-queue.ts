/** Cached payloads of all groups in order of arrival; the oldest are evicted first. */

import type { LogIndex } from '../../protocol/core.ts'
import type { GroupLog } from './group-log.ts'
import { PayloadSlab } from './payload-slab.ts'

/**
 * Buffers for payloads (slabs) double in size from the first to the usual one, so that a log with little content needs
 * little memory.
 */
const FIRST_SLAB_BYTES: number = 16 * 1024
const SLAB_BYTES: number = 1024 * 1024

/**
 * Evicts payloads first in, first out, because followers and state machines read what was written last. Payloads are
 * copied into slabs, whose memory is reused. Kept as they arrived, each would pin a whole network buffer and become
 * garbage.
 */
export class PayloadQueue {
  readonly #isOver: () => boolean
  readonly #slabBytes: number
  /** The slabs of the queue. The last one is being filled; those before it are full or empty. */
  readonly #slabs: PayloadSlab[] = []
  #groups: GroupLog[] = []
  #indexes: LogIndex[] = []
  #oldest = 0

  /**
   * @param isOver whether the cache exceeds its limit
   * @param slabBytes the usual size of a slab
   */
  constructor(isOver: () => boolean, slabBytes: number = SLAB_BYTES) {
    this.#isOver = isOver
    this.#slabBytes = slabBytes
  }

  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void {
    group.table.cachePayload(index, this.#slabFor(payload.length), payload)
    this.#groups.push(group)
    this.#indexes.push(index)
  }

  /** Evicts the oldest payloads while the cache is too large, except those that are in no segment yet. */
  trim(): void {
    while (this.#oldest < this.#indexes.length && this.#evictOldest()) this.#oldest++
    if (this.#oldest < 1024 || this.#oldest * 2 < this.#indexes.length) return
    this.#groups = this.#groups.slice(this.#oldest)
    this.#indexes = this.#indexes.slice(this.#oldest)
    this.#oldest = 0
  }

  #evictOldest(): boolean {
    const table = this.#groups[this.#oldest]?.table
    const index = this.#indexes[this.#oldest] ?? 0
    if (!table?.has(index) || !table.isCached(index)) return true
    if (!this.#isOver() || table.segment(index) === 0) return false
    table.evictPayload(index)
    return true
  }

  #slabFor(bytes: number): PayloadSlab {
    const newest = this.#slabs.at(-1)
    if (newest !== undefined && newest.room >= bytes) return newest
    const doubled = Math.min(2 * (newest?.size ?? FIRST_SLAB_BYTES / 2), this.#slabBytes)
    const slab = this.#emptySlab(bytes) ?? new PayloadSlab(Math.max(bytes, doubled))
    this.#slabs.push(slab)
    return slab
  }

  /** Takes an empty slab for reuse. Drops empty slabs of unusual size, and keeps at most one other empty slab. */
  #emptySlab(bytes: number): PayloadSlab | undefined {
    const empty = this.#slabs.filter(({ isEmpty }) => isEmpty)
    if (empty.length === 0) return undefined
    const full = this.#slabs.filter(({ isEmpty }) => !isEmpty)
    const usual = empty.filter(({ size }) => size === this.#slabBytes)
    const taken = bytes <= this.#slabBytes ? usual.pop() : undefined
    this.#slabs.splice(0, this.#slabs.length, ...usual.slice(0, 1), ...full)
    taken?.clear()
    return taken
  }
}
