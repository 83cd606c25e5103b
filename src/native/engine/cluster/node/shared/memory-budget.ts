/** Says when a node must delay or refuse writes, before the operating system kills it for using too much memory. */

import { needsMemory } from '../../../../format/command/admission.ts'
import { INTERVAL_COMMAND } from '../../../../format/command/interval.ts'
import type { Spare } from '../../../records/cold-store.ts'
import type { Evict } from '../../group/eviction.ts'

export interface MemoryUse {
  /** Resident memory, as the operating system counts it. */
  readonly resident: number
  /** Buffers, which hold nearly all of the engine's data. Spare slabs are among them, but under Node no growable ones. */
  readonly buffers: number
  /** The heap of JavaScript objects. It has pages of its own, so it never takes the memory of freed buffers. */
  readonly heap?: number
}

/** The part of the limit that stays free for temporary memory: garbage, frames, a snapshot that is being written. */
const RESERVE = 1 / 8
/**
 * Below this limit, caches shrink, and so does the part of the reserve. Such a node has another reserve: the system can
 * drop the 60 MB of Node's program file from the resident memory.
 */
const AMPLE_BYTES: number = 512 * 1024 * 1024
/**
 * Values begin to leave the memory when only this part of the limit is free beside the reserve. The heap needs the rest
 * later: it grows with the data on the disk, and cannot use the memory that values have left.
 */
const COLD_VALUES = 1 / 8
/** The same for keys. So writes are refused only if the disk cannot take the data. */
const COLD_KEYS = 1 / 16
/** The same for the copies of moves, which are refused. It is less than `COLD_KEYS`, so the disk takes data first. */
const NO_MOVES = 1 / 32
/** The part of the limit that must become free before writes are accepted again. This prevents rapid switching. */
const HYSTERESIS = 1 / 50
/** The part of the limit by which memory may grow although buffers were freed: large ones do not fit where small ones were. */
const USUAL_GROWTH = 1 / 16
/** Values leave this part of the limit free, so that the heap can grow. */
const HEAP_GROWTH = RESERVE + COLD_VALUES
/** The heaps of two busy threads grow by much of this, however low the limit is. */
const LEAST_HEAP_GROWTH_BYTES: number = 80 * 1024 * 1024

/** The part of their usual sizes, from a quarter to 1, that the caches of a node with this limit get. */
export function scaleOf(limitBytes: number): number {
  return Math.min(1, Math.max(1 / 2, limitBytes / AMPLE_BYTES)) ** 2
}

export class MemoryBudget {
  readonly limitBytes: number
  /** Set by a node that can move data to its disk. */
  evict: Evict | undefined
  /** The memory of data that was deleted or has moved to the disk, which new data uses first. It does not count as used. */
  spare: Spare = { size: 0, returnableBytes: 0, isRoomy: false, trim: () => {} }
  /** Set while a guard may still find room above the limit for writes. */
  mayFindRoom = false
  /** The memory above which the node takes no writes. */
  readonly #most: number
  readonly #mostWithValues: number
  #isAbove = false
  #used = 0
  /** The most resident memory so far, without the heap. */
  #peak = 0
  /**
   * How large all buffers would be if the resident memory had no room for more. The memory of freed buffers stays
   * resident, and new buffers reuse it.
   */
  #room = 0
  /** How much of `USUAL_GROWTH` has happened since buffers last filled their room. */
  #usualGrowth = 0
  #leastHeap = Number.POSITIVE_INFINITY
  /** Whether the heap has pushed the resident memory above the limit. Moving data to the disk does not help then. */
  #hasOutgrown = false

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.#most = limitBytes * (1 - RESERVE * Math.sqrt(scaleOf(limitBytes)))
    this.#mostWithValues = Math.min(limitBytes * (1 - HEAP_GROWTH), limitBytes - LEAST_HEAP_GROWTH_BYTES)
  }

  /** Whether writes fail, because the node has found no room for them. */
  get isFull(): boolean {
    return (this.#isAbove || this.#hasOutgrown) && !this.mayFindRoom
  }

  /** Whether writes wait or fail. */
  get lacksRoom(): boolean {
    return this.#isAbove || this.#hasOutgrown || this.isFull
  }

  /** Whether the memory is full or nearly so, although everything has moved to the disk that can. */
  get isShort(): boolean {
    return this.lacksRoom || this.#used > this.#most - this.limitBytes * NO_MOVES
  }

  /** Whether a leader must refuse a command. It refuses the keys of a move first, to keep room for other writes. */
  refuses(command: Uint8Array): boolean {
    if (this.lacksRoom) return needsMemory(command)
    return command[0] === INTERVAL_COMMAND.load && this.isShort
  }

  /** How many bytes should leave the memory for the disk. */
  get excess(): number {
    return Math.max(0, this.#used - this.#mostWithValues)
  }

  /** How many bytes of the excess should leave even if keys have to go. */
  get keyExcess(): number {
    return Math.max(0, this.#used - (this.#most - this.limitBytes * COLD_KEYS))
  }

  /**
   * Updates the present memory use. Call this several times a second. Freed buffers do not count: the process reuses
   * them.
   */
  look({ resident, buffers, heap = 0 }: MemoryUse): void {
    this.#leastHeap = Math.min(this.#leastHeap, heap)
    this.#hasOutgrown = resident > this.limitBytes && heap - this.#leastHeap > this.limitBytes * HEAP_GROWTH
    const rest = resident - heap
    const growth = Math.max(0, rest - this.#peak)
    this.#peak += growth
    const usual = Math.min(growth, this.limitBytes * USUAL_GROWTH - this.#usualGrowth)
    // Further growth means that other data has taken as much of the memory of freed buffers.
    this.#room = Math.max(buffers, this.#room - (growth - usual))
    this.#usualGrowth = this.#room === buffers ? 0 : this.#usualGrowth + usual
    this.#judge(heap + Math.min(rest, this.#peak - (this.#room - buffers)) - this.spare.size)
  }

  /** Updates the memory use from the resident memory alone. This is exact enough below half of the limit. */
  glance(resident: number): void {
    this.#hasOutgrown = false
    // No buffer can reuse the memory that the system has got back. The pages of expiring values may take its place.
    const returned = Math.max(0, this.#peak - resident)
    this.#peak -= returned
    this.#room = Math.max(0, this.#room - returned)
    this.#judge(resident - this.spare.size)
  }

  /** Notes that so many bytes have moved to the disk. Measurements show that only after V8 has freed their buffers. */
  evicted(bytes: number): void {
    this.#judge(this.#used - bytes)
  }

  #judge(used: number): void {
    this.#used = used
    this.#isAbove = used > (this.#isAbove ? this.#most - this.limitBytes * HYSTERESIS : this.#most)
  }
}
