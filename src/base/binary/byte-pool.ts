/** A byte pool cuts short-lived buffers from larger ones, because allocating a buffer costs more than filling it. */

import { HEAP_BYTES } from './bytes.ts'

const CHUNK_BYTES = 16_384
/** A longer buffer would waste much of a chunk. */
const MOST_BYTES = CHUNK_BYTES / 4

/** Never reuses memory: the garbage collector frees a chunk once all its parts are garbage. */
export class BytePool {
  #chunk: Uint8Array = new Uint8Array(0)
  #used = 0

  /** Returns zeroed bytes. Do not keep them for long, because they keep their whole chunk in memory. */
  take(length: number): Uint8Array {
    if (length <= HEAP_BYTES || length > MOST_BYTES) return new Uint8Array(length)
    if (this.#used + length > this.#chunk.length) {
      this.#chunk = new Uint8Array(CHUNK_BYTES)
      this.#used = 0
    }
    this.#used += length
    return this.#chunk.subarray(this.#used - length, this.#used)
  }
}
