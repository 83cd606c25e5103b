import { longLivedBuffer } from '../../../base/binary/shared-memory.ts'

/** The usual size of a slab: a buffer for many values. */
export const SLAB_BYTES = 65_536
/** How many slabs are kept: less memory than a node leaves free below its limit. */
const MOST_SLABS = 512
/** The same for slabs that have lost their last value. An emptied queue should not keep much memory. */
const MOST_EMPTIED = 64

/**
 * Slabs of `SLAB_BYTES` that all tables of a node share. Without them, a node that moves data to its disk or empties
 * a queue would have the memory only after the next garbage collection.
 */
export class SpareSlabs {
  readonly #slabs: ArrayBufferLike[] = []

  /** The memory of the slabs that wait for their next use. */
  get size(): number {
    return this.#slabs.length * SLAB_BYTES
  }

  /** Returns a slab, which may have old content. */
  take(): Uint8Array {
    const buffer = this.#slabs.pop()
    return buffer === undefined ? longLivedBuffer(SLAB_BYTES) : new Uint8Array(buffer)
  }

  /** Keeps the buffer of a slab that nobody may read any more, if it has the usual size and there is room. */
  keep({ buffer }: Uint8Array): void {
    if (buffer.byteLength === SLAB_BYTES && this.#slabs.length < MOST_SLABS) this.#slabs.push(buffer)
  }

  /** Like `keep`, for few slabs. A queue that fills and empties again and again then allocates nothing. */
  keepEmptied(slab: Uint8Array): void {
    if (this.#slabs.length < MOST_EMPTIED) this.keep(slab)
  }
}
