/** A cold store keeps values that do not fit into memory. */

import { isReturnable, longLivedBuffer, returnableBuffer } from '../../../base/binary/shared-memory.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'

/** The place of a block in its store. */
export type BlockId = number

/** Consecutive slots of one size. A slot has one value, and is read alone. */
export interface BlockShape {
  readonly slots: number
  readonly slotBytes: number
}

/** Keeps a block for a snapshot whose next frame refers to it. */
export type KeepBlock = (block: BlockId, shape: BlockShape) => void

/** Returns the next block that a snapshot has kept, for a table, which holds it from now on. */
export type AdoptBlock = () => BlockId

/**
 * The error for a damaged block that a snapshot needs, so that no restart can repair it. A machine would take the code
 * `DATA_DAMAGED` for a malformed command, and go on.
 */
export function damagedBlock(file: string, offset: number): TroupeError {
  return new TroupeError(
    'DISK_FAILED',
    `the file ${file} is damaged at byte ${offset}. Other members send its data again. Without them, stop the node, ` +
      'and run `troupe repair` on its directory.',
    { details: { file, offset, isInSnapshot: true } },
  )
}

/** The error for a damaged block whose content follows from the snapshot and the log. */
export function damagedCopy(file: string, offset: number): TroupeError {
  return new TroupeError(
    'DISK_FAILED',
    `the file ${file} is damaged at byte ${offset}. This part is a copy of other data, which the next start of the ` +
      'node writes again: restart the node, and check the disk.',
    { details: { file, offset, isInSnapshot: false } },
  )
}

/** Whether `damagedBlock` or `damagedCopy` has made this error. */
export function isDamagedBlock(error: unknown): error is TroupeError {
  return isTroupeError(error, 'DISK_FAILED') && error.details.isInSnapshot !== undefined
}

export function isDamagedCopy(error: TroupeError | undefined): boolean {
  return error?.details.isInSnapshot === false
}

/** Keeps blocks on the disk of a node. Only those to which a snapshot refers survive the process. */
export interface ColdStore {
  /** The memory of the slabs that were moved to the store. */
  readonly spare: SpareSlabs
  /** Whether the node starts, and has room on its disk. New values then take new slabs, which need no read. */
  readonly isHurried?: boolean
  /** Copies a block into the store. Undefined if the disk has no room for it, or refuses it. */
  put(bytes: Uint8Array, shape: BlockShape): BlockId | undefined
  /**
   * Returns one slot in memory of its own. Throws `DISK_FAILED` if it differs from the bytes that were stored.
   *
   * @param into a buffer that the store may use instead, if the slot fits into it
   */
  get(block: BlockId, slot: number, shape: BlockShape, into?: Uint8Array): Uint8Array
  /** Like `get`, for all slots. `into` must have the length of the block. */
  load(block: BlockId, shape: BlockShape, into: Uint8Array): void
  /** Returns what the disk has of a slot, however damaged. The result is shorter if the disk cannot read it. */
  unchecked?(block: BlockId, slot: number, shape: BlockShape): Uint8Array
  /** Whether a read has found damage in a block that a snapshot needs. */
  isDamaged?(block: BlockId): boolean
  /**
   * How much too long the reads of this turn of the event loop have waited. A reader of many values pauses once it has
   * increased this number. No replicated state may depend on it.
   */
  readonly overdueMs: number
  /** Whether recent reads have waited for the disk, so that a `preload` pays off. */
  readonly isSlow: boolean
  /**
   * Lets another thread wait for the disk, and calls `done` once a `get` of this slot would be quick. Returns false, and
   * never calls `done`, if the caller should read at once instead.
   */
  preload(block: BlockId, slot: number, shape: BlockShape, done: () => void): boolean
  /** For how long the threads of preloads have been busy so far, on average. */
  readonly preloadedMs: number
  /** Adds a holder to a block. The caller of `put` is the first one. */
  hold(block: BlockId): void
  /** Removes a holder of a block. After the last one, the place of the block can be used again. */
  delete(block: BlockId): void
}

/** The usual size of a slab: a buffer for many values. */
export const SLAB_BYTES = 65_536
/** How many slabs are kept: less memory than a node leaves free below its limit. */
const MOST_SLABS = 512
/** The same for slabs that have lost their last value. An emptied queue should not keep much memory. */
const MOST_EMPTIED = 64

/** The spare slabs as the guard of the memory sees them. */
export type Spare = Pick<SpareSlabs, 'size' | 'isRoomy' | 'returnableBytes' | 'trim'>

/**
 * Slabs of `SLAB_BYTES` that all tables of a node share. Without them, a node that moves data to its disk or empties
 * a queue would have the memory only after the next garbage collection.
 */
export class SpareSlabs {
  readonly #slabs: ArrayBufferLike[] = []
  /** Emptied slabs of `takeFleeting`. They are few, and count as used memory. */
  readonly #fleeting: ArrayBufferLike[] = []
  /** Whether the process has so much room that new slabs need not reuse the memory of freed ones. */
  isRoomy = false
  /** The size of all emptied slabs so far whose memory the next garbage collection returns to the operating system. */
  returnableBytes = 0
  readonly #most: number

  /** @param scale the part of the usual number of slabs that is kept */
  constructor(scale = 1) {
    this.#most = MOST_SLABS * scale
  }

  /** The memory of the slabs that wait for their next use. */
  get size(): number {
    return this.#slabs.length * SLAB_BYTES
  }

  /** Returns a slab, which may have old content. */
  take(): Uint8Array {
    const buffer = this.#slabs.pop()
    return buffer === undefined ? longLivedBuffer(SLAB_BYTES) : new Uint8Array(buffer)
  }

  /** Like `take`, for values that expire. */
  takeFleeting(): Uint8Array {
    const buffer = this.#fleeting.pop()
    if (buffer !== undefined) return new Uint8Array(buffer, 0, SLAB_BYTES)
    return this.isRoomy ? returnableBuffer(SLAB_BYTES) : this.take()
  }

  /** Keeps the buffer of a slab that nobody may read any more, if it has the usual size and there is room. */
  keep({ buffer }: Uint8Array): void {
    if (buffer.byteLength === SLAB_BYTES && this.#slabs.length < this.#most && !isReturnable(buffer))
      this.#slabs.push(buffer)
  }

  /** Leaves most slabs to the garbage collector. Only then can other data, such as the order of keys, use their memory. */
  trim(): void {
    this.#slabs.splice(MOST_EMPTIED)
  }

  /** Like `keep`, for few slabs. A queue that fills and empties again and again then allocates nothing. */
  keepEmptied(slab: Uint8Array): void {
    if (!isReturnable(slab.buffer)) {
      if (this.#slabs.length < MOST_EMPTIED) this.keep(slab)
    } else if (this.#fleeting.length < MOST_EMPTIED) this.#fleeting.push(slab.buffer)
    else this.returnableBytes += SLAB_BYTES
  }
}
