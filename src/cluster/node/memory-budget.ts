/** Says when a node must refuse writes, before the operating system kills it for using too much memory. */

import type { Relieve } from '../group/relief.ts'

export interface MemoryUse {
  /** Resident memory, as the operating system counts it. */
  readonly resident: number
  /** Buffers, which hold nearly all of the engine's data. Spare slabs are among them. */
  readonly buffers: number
  /** The heap of JavaScript objects. It has pages of its own, so it never takes the memory of freed buffers. */
  readonly heap?: number
}

/** The part of the limit that stays free for temporary memory: garbage, frames, a snapshot that is being written. */
const RESERVE = 1 / 8
const LEAST_RESERVE_BYTES: number = 40 * 1024 * 1024
/**
 * Data begins to leave the memory when only this part of the limit is free beside the reserve. So writes are refused
 * only if the disk cannot take the data.
 */
const COLD = 1 / 16
/** The part of the limit that must become free before writes are accepted again. This prevents rapid switching. */
const RELIEF = 1 / 50

export class MemoryBudget {
  readonly limitBytes: number
  /** Set by a node that can move data to its disk. */
  relieve: Relieve | undefined
  /** The memory of data that has moved to the disk, which new data uses first. It does not count as used. */
  spare: { readonly size: number } = { size: 0 }
  #isFull = false
  #excess = 0
  #used = 0
  /** The most resident memory so far, without the heap. */
  #peak = 0
  /**
   * How large all buffers would be if the resident memory had no room for more. The memory of freed buffers stays
   * resident, and new buffers reuse it.
   */
  #room = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  get isFull(): boolean {
    return this.#isFull
  }

  /** How many bytes should leave the memory for the disk. */
  get excess(): number {
    return this.#excess
  }

  /**
   * Updates the present memory use. Call this several times a second. Freed buffers do not count: the process reuses
   * them.
   */
  look({ resident, buffers, heap = 0 }: MemoryUse): void {
    const rest = resident - heap
    // If the resident memory exceeds its peak, other data has taken as much of the memory of freed buffers.
    const growth = Math.max(0, rest - this.#peak)
    this.#peak += growth
    this.#room = Math.max(buffers, this.#room - growth)
    this.#judge(heap + Math.min(rest, this.#peak - (this.#room - buffers)) - this.spare.size)
  }

  /** Updates the memory use from the resident memory alone. This is exact enough below half of the limit. */
  glance(resident: number): void {
    this.#judge(resident - this.spare.size)
  }

  /** Notes that so many bytes have moved to the disk. Measurements show that only after V8 has freed their buffers. */
  relieved(bytes: number): void {
    this.#judge(this.#used - bytes)
  }

  #judge(used: number): void {
    this.#used = used
    const most = this.limitBytes - Math.max(this.limitBytes * RESERVE, LEAST_RESERVE_BYTES)
    this.#excess = Math.max(0, used - (most - this.limitBytes * COLD))
    this.#isFull = used > (this.#isFull ? most - this.limitBytes * RELIEF : most)
  }
}
