/** Collects the output of decompressors. */

import { malformed } from '../../../base/binary/bytes.ts'

/** The most bytes of a batch after decompression. */
export const BATCH_LIMIT_BYTES: number = 256 * 1024 * 1024

/** A growing buffer to which earlier parts of it can be appended again. */
export class Output {
  #bytes: Buffer
  #length = 0

  constructor(capacity: number) {
    this.#bytes = Buffer.allocUnsafe(Math.min(capacity, BATCH_LIMIT_BYTES))
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#length)
  }

  append(part: Uint8Array): void {
    this.#grow(part.length)
    this.#bytes.set(part, this.#length)
    this.#length += part.length
  }

  /**
   * Appends `length` bytes that begin `distance` bytes before the end. The copied bytes may overlap with the appended
   * ones.
   */
  repeat(distance: number, length: number): void {
    if (distance < 1 || distance > this.#length) throw malformed('a compressed batch refers to bytes before its start')
    this.#grow(length)
    const [bytes, start] = [this.#bytes, this.#length]
    if (distance >= length) bytes.copyWithin(start, start - distance, start - distance + length)
    else for (let at = start; at < start + length; at++) bytes[at] = bytes[at - distance] ?? 0
    this.#length += length
  }

  #grow(count: number): void {
    const needed = this.#length + count
    if (needed <= this.#bytes.length) return
    if (needed > BATCH_LIMIT_BYTES)
      throw malformed(`a record batch must have at most ${BATCH_LIMIT_BYTES} bytes after decompression`)
    const larger = Buffer.allocUnsafe(Math.min(BATCH_LIMIT_BYTES, Math.max(needed, this.#bytes.length * 2)))
    this.#bytes.copy(larger, 0, 0, this.#length)
    this.#bytes = larger
  }
}
