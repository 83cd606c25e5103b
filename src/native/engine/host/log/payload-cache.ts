/** Keeps payloads of the log in memory. */

import { required } from '../../../../base/assert.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { isLocal } from '../local-log.ts'
import { PayloadSlab, type Usage } from './entry-table.ts'
import type { GroupLog } from './group-log.ts'

/**
 * How many bytes of large payloads the cache keeps. A small limit is enough: a follower that is further behind reads
 * large payloads from disk at a good rate, and a node that only passes a large payload on should not keep it in memory.
 */
const LARGE_LIMIT_BYTES: number = 2 * 1024 * 1024

/** The usual size of a slab (a buffer for several payloads) that only one group uses. */
const GROUP_SLAB_BYTES: number = 256 * 1024

/** Small payloads are evicted in steps of this part of their limit. Many at once cost less than a few after each commit. */
const TRIM_STEPS = 128

export interface Payloads {
  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void
  /** Evicts payloads that need not stay in memory. */
  trim(): void
}

/** Keeps the newest payloads of all groups, up to a number of bytes. */
export class PayloadCache implements Payloads {
  readonly #usage: Usage
  readonly #small: PayloadQueue
  readonly #large: PayloadQueue
  readonly #stepBytes: number
  #untrimmedBytes = 0

  /** @param limit bytes of payloads that are not large */
  constructor(usage: Usage, limit: number) {
    this.#usage = usage
    this.#stepBytes = limit / TRIM_STEPS
    this.#small = new PayloadQueue(() => usage.smallBytes > limit)
    this.#large = new PayloadQueue(() => usage.largeBytes > Math.min(limit, LARGE_LIMIT_BYTES))
  }

  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void {
    // Only a start reads a local log.
    if (isLocal(group.id)) return
    const queue = this.#usage.isLarge(payload.length) ? this.#large : this.#small
    queue.add(group, index, payload)
    this.#untrimmedBytes += payload.length
  }

  /** Evicts the oldest payloads beyond the limits, except those that are not in a file of the log yet. */
  trim(): void {
    this.#large.trim()
    if (this.#untrimmedBytes < this.#stepBytes) return
    this.#small.trim()
    if (!this.#small.isOver()) this.#untrimmedBytes = 0
  }
}

/**
 * Keeps all payloads, for a log without a disk. Each group has its own slabs: in a shared one, a single entry of a quiet
 * group would keep the memory of many removed entries.
 */
export class WholePayloads implements Payloads {
  readonly #queues = new Map<GroupId, PayloadQueue>()

  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void {
    const queue = this.#queues.get(group.id) ?? new PayloadQueue(() => false, GROUP_SLAB_BYTES)
    this.#queues.set(group.id, queue)
    queue.trim()
    queue.add(group, index, payload)
  }

  trim(): void {}
}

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
class PayloadQueue {
  readonly isOver: () => boolean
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
    this.isOver = isOver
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
    const index = required(this.#indexes[this.#oldest], 'a cached entry')
    if (!table?.has(index) || !table.isCached(index)) return true
    if (!this.isOver() || table.segment(index) === 0) return false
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
