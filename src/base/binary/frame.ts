/** A frame is a 32-bit length followed by that many bytes: it separates the messages of a stream. */

import { required } from '../assert.ts'
import { malformed, putWord, wordAt } from './bytes.ts'

export const FRAME_HEADER_BYTES = 4
/**
 * The header of a checked frame has the length, then its bitwise complement: a damaged length is noticed at once,
 * without waiting for bytes.
 */
export const CHECKED_HEADER_BYTES = 8
const FRAME_LIMIT_BYTES: number = 4 * 1024 * 1024

/** Writes the header of a frame of `length` bytes to the start of `bytes`. */
export function writeFrameHeader(bytes: Uint8Array, length: number, headerBytes: number = FRAME_HEADER_BYTES): void {
  putWord(bytes, 0, length)
  if (headerBytes === CHECKED_HEADER_BYTES) putWord(bytes, FRAME_HEADER_BYTES, ~length)
}

export function encodeFrame(body: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + body.length)
  writeFrameHeader(frame, body.length)
  frame.set(body, FRAME_HEADER_BYTES)
  return frame
}

/**
 * Splits a stream of chunks into frames, wherever the chunks were cut. A frame within one chunk is a view of that
 * chunk; only a frame that spans chunks is copied, into a buffer of exactly its size.
 */
export class FrameReader {
  readonly #limit: number
  readonly #header: Uint8Array
  #headerFilled = 0
  /** The buffer of a frame that spans chunks. */
  #body: Uint8Array | undefined
  #bodyFilled = 0
  /** The memory of the last frame that spanned chunks, if it may be reused. */
  #spare: Uint8Array | undefined
  /** Whether a frame was a view of the chunk that is being read. */
  #isViewed = false

  /**
   * @param limit most bytes of a frame; a longer one throws `DATA_DAMAGED` before a buffer is allocated for it
   * @param isChecked whether headers repeat the length ({@link CHECKED_HEADER_BYTES})
   * @param isLending whether a frame is valid only while `receive` runs, so that the next one can reuse its memory
   */
  constructor(limit: number = FRAME_LIMIT_BYTES, isChecked = false, isLending = false) {
    this.#spare = isLending ? new Uint8Array(0) : undefined
    this.#limit = limit
    this.#header = new Uint8Array(isChecked ? CHECKED_HEADER_BYTES : FRAME_HEADER_BYTES)
  }

  /** The bytes of an incomplete frame that are buffered here. */
  get unfinishedBytes(): number {
    return this.#bodyFilled
  }

  /** Whether the stream so far ends within a frame. */
  get isMidFrame(): boolean {
    return this.#headerFilled > 0
  }

  /**
   * Calls `receive` for each frame that ends in this chunk. Returns whether a frame is a view of the chunk; if not, the
   * caller may reuse the chunk's memory. After an error, the rest of the stream cannot be read.
   */
  push(chunk: Uint8Array, receive: (frame: Uint8Array) => void): boolean {
    this.#isViewed = false
    let at = 0
    while (at < chunk.length) {
      at = this.#headerFilled < this.#header.length ? this.#readHeader(chunk, at) : at
      if (this.#headerFilled === this.#header.length) at = this.#readBody(chunk, at, receive)
    }
    return this.#isViewed
  }

  #readHeader(chunk: Uint8Array, from: number): number {
    let at = from
    while (this.#headerFilled < this.#header.length && at < chunk.length) {
      this.#header[this.#headerFilled++] = required(chunk[at++], 'a byte of the chunk')
    }
    return at
  }

  #readBody(chunk: Uint8Array, from: number, receive: (frame: Uint8Array) => void): number {
    const length = this.#length()
    if (length > this.#limit) throw malformed(`a frame must have at most ${this.#limit} bytes, got ${length}`)
    const missing = length - this.#bodyFilled
    const here = Math.min(missing, chunk.length - from)
    if (this.#body === undefined && here === missing) {
      this.#headerFilled = 0
      this.#isViewed = true
      receive(chunk.subarray(from, from + here))
      return from + here
    }
    if (here === 0) return from
    const filled = this.#bodyFilled + here
    if (this.#body === undefined || this.#body.length < filled) this.#body = this.#bufferFor(length, filled)
    this.#body.set(chunk.subarray(from, from + here), this.#bodyFilled)
    this.#bodyFilled = filled
    if (here === missing) this.#finish(receive)
    return from + here
  }

  /** The buffer of a very long frame grows with its bytes, because its length may be damaged. */
  #bufferFor(length: number, filled: number): Uint8Array {
    const size = Math.min(length, 4 * Math.max(FRAME_LIMIT_BYTES, filled))
    if (this.#spare !== undefined && this.#spare.length < size) this.#spare = new Uint8Array(size)
    const body = this.#spare?.subarray(0, size) ?? new Uint8Array(size)
    if (this.#body !== undefined) body.set(this.#body)
    return body
  }

  #finish(receive: (frame: Uint8Array) => void): void {
    const body = this.#body ?? new Uint8Array(0)
    this.#body = undefined
    this.#bodyFilled = 0
    this.#headerFilled = 0
    receive(body)
  }

  #length(): number {
    const length = wordAt(this.#header, 0) >>> 0
    const isChecked = this.#header.length === CHECKED_HEADER_BYTES
    if (isChecked && wordAt(this.#header, FRAME_HEADER_BYTES) !== ~length)
      throw malformed('the length of a frame was damaged in transit')
    return length
  }
}
