/**
 * Numbers are little-endian. Bounds are checked once for each field, so `?? 0` after a single byte only satisfies the
 * compiler: a call of `required` for each byte would slow every command.
 */

import { isTroupeError, TroupeError } from '../error.ts'
import { copyBytes } from './shared-memory.ts'
import { copySpan, type Span } from './span.ts'

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
export const NO_BYTES: Uint8Array = new Uint8Array(0)
/** Turns eight bytes into a number. It holds nothing between two calls. */
const DOUBLE = new DataView(new ArrayBuffer(8))
const HIGH = 2 ** 32
/** Up to this length, a loop over the characters is faster than `TextEncoder` and `TextDecoder`. */
const SHORT_TEXT = 32
/** Up to this length, a loop over the bytes is faster than `set`. */
const SHORT_BYTES = 16
/** V8 keeps a buffer of up to this length in its heap, until something makes a view of it. Others cost ten times more. */
export const HEAP_BYTES = 64

export function malformed(what: string): TroupeError {
  return new TroupeError('DATA_DAMAGED', `malformed bytes: ${what}`)
}

function tooLong(what: 'text' | 'blob', length: number, limit: number): TroupeError {
  return malformed(`a ${what} must have at most ${limit} bytes, got ${length}`)
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function equalBytes(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false
  for (let at = 0; at < one.length; at++) if (one[at] !== other[at]) return false
  return true
}

/** Returns the result of `read`, or undefined if it meets malformed bytes. */
export function unlessMalformed<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch (error) {
    if (isTroupeError(error, 'DATA_DAMAGED')) return undefined
    throw error
  }
}

/** Most writers stay short, so a writer begins in V8's heap, and makes no view unless it is asked for one. */
export class ByteWriter {
  bytes: Uint8Array = NO_BYTES
  length = 0
  /** The size of the first buffer, or of the first one outside the heap. */
  #capacity: number
  #view: DataView | undefined
  /** The last result of `lend`. Most replies have equal lengths, and a new view costs more than writing one. */
  #lent: Uint8Array = NO_BYTES

  constructor(capacity = 256) {
    this.#capacity = capacity
  }

  /** How many bytes fit, before the writer needs a larger buffer than it was asked for. */
  get capacity(): number {
    return Math.max(this.#capacity, this.bytes.length)
  }

  /** A view of `bytes`, which is valid until the next write. */
  get view(): DataView {
    this.#view ??= viewOf(this.bytes)
    return this.#view
  }

  u8(value: number): void {
    if (this.length + 1 > this.bytes.length) this.#grow(1)
    this.bytes[this.length++] = value
  }

  u16(value: number): void {
    if (this.length + 2 > this.bytes.length) this.#grow(2)
    this.bytes[this.length++] = value
    this.bytes[this.length++] = value >>> 8
  }

  u32(value: number): void {
    if (this.length + 4 > this.bytes.length) this.#grow(4)
    this.patchU32(this.length, value)
    this.length += 4
  }

  /** Writes a non-negative safe integer in eight bytes. */
  u53(value: number): void {
    if (this.length + 8 > this.bytes.length) this.#grow(8)
    this.patchU32(this.length, value >>> 0)
    this.patchU32(this.length + 4, Math.floor(value / HIGH))
    this.length += 8
  }

  f64(value: number): void {
    if (this.length + 8 > this.bytes.length) this.#grow(8)
    DOUBLE.setFloat64(0, value, true)
    this.patchU32(this.length, DOUBLE.getInt32(0, true))
    this.patchU32(this.length + 4, DOUBLE.getInt32(4, true))
    this.length += 8
  }

  /** Writes bytes without their length: the reader must know the length. */
  raw(bytes: Uint8Array): void {
    const { length } = bytes
    if (this.length + length > this.bytes.length) this.#grow(length)
    if (length > SHORT_BYTES) copyBytes(bytes, this.bytes, this.length)
    else for (let at = 0; at < length; at++) this.bytes[this.length + at] = bytes[at] ?? 0
    this.length += length
  }

  /** Adds room for bytes, which the caller must write through `view`. */
  skip(length: number): void {
    if (this.length + length > this.bytes.length) this.#grow(length)
    this.length += length
  }

  /** Writes a 32-bit length and the bytes. */
  blob(bytes: Uint8Array): void {
    this.u32(bytes.length)
    this.raw(bytes)
  }

  /** Writes the bytes of a span like `blob`. */
  span(span: Span): void {
    this.u32(span.end - span.start)
    this.rawSpan(span)
  }

  /** Writes the bytes of a span like `raw`. */
  rawSpan(span: Span): void {
    const length = span.end - span.start
    if (this.length + length > this.bytes.length) this.#grow(length)
    copySpan(span, this.bytes, this.length)
    this.length += length
  }

  /** Writes a 32-bit length in bytes, and the text as UTF-8. */
  text(text: string): void {
    const start = this.length
    this.u32(0)
    if (text.length > SHORT_TEXT || !this.#ascii(text)) {
      const most = text.length * 3
      if (this.length + most > this.bytes.length) this.#grow(most)
      this.length = start + 4 + ENCODER.encodeInto(text, this.bytes.subarray(start + 4)).written
    }
    this.patchU32(start, this.length - start - 4)
  }

  /** Overwrites a 32-bit number written earlier, such as a length that was not known yet. */
  patchU32(at: number, value: number): void {
    putWord(this.bytes, at, value)
  }

  /** Returns a copy of all written bytes. The writer is empty afterwards and keeps its buffer. */
  copy(): Uint8Array {
    const copied = this.bytes.slice(0, this.length)
    this.length = 0
    return copied
  }

  /** Returns the written bytes as a view, which is valid until the next write. The writer is empty afterwards. */
  lend(): Uint8Array {
    if (this.#lent.length !== this.length) this.#lent = this.bytes.subarray(0, this.length)
    this.length = 0
    return this.#lent
  }

  /** Returns the written bytes, and copies only a few. The writer is empty afterwards and starts a new buffer. */
  take(capacity = 256): Uint8Array {
    const taken = this.bytes.length <= HEAP_BYTES ? this.copy() : this.bytes.subarray(0, this.length)
    this.#use(NO_BYTES)
    this.#capacity = capacity
    this.length = 0
    return taken
  }

  #ascii(text: string): boolean {
    const { length } = text
    if (this.length + length > this.bytes.length) this.#grow(length)
    const { bytes, length: at } = this
    for (let index = 0; index < length; index++) {
      const code = text.charCodeAt(index)
      if (code > 127) return false
      bytes[at + index] = code
    }
    this.length = at + length
    return true
  }

  #grow(more: number): void {
    const needed = this.length + more
    const size = Math.max(this.#capacity, this.bytes.length * 2, needed)
    const grown = new Uint8Array(needed <= HEAP_BYTES ? Math.min(size, HEAP_BYTES) : size)
    if (this.length > 0) grown.set(this.bytes.length <= HEAP_BYTES ? this.bytes : this.bytes.subarray(0, this.length))
    this.#use(grown)
  }

  #use(bytes: Uint8Array): void {
    this.bytes = bytes
    this.#view = undefined
    this.#lent = NO_BYTES
  }
}

/** Throws {@link malformed} for a number, text or blob that exceeds the buffer, before any allocation. */
export class ByteReader {
  readonly bytes: Uint8Array
  at: number
  readonly end: number

  /** Creates no `DataView`: that would cost more than reading numbers byte by byte. */
  constructor(bytes: Uint8Array, from = 0, end: number = bytes.length) {
    this.bytes = bytes
    this.at = from
    this.end = end
  }

  get remaining(): number {
    return this.end - this.at
  }

  u8(): number {
    return this.bytes[this.#advance(1)] ?? 0
  }

  u16(): number {
    const at = this.#advance(2)
    return (this.bytes[at] ?? 0) | ((this.bytes[at + 1] ?? 0) << 8)
  }

  u32(): number {
    return wordAt(this.bytes, this.#advance(4)) >>> 0
  }

  u53(): number {
    const at = this.#advance(8)
    const high = wordAt(this.bytes, at + 4) >>> 0
    if (high > 0x1fffff) throw malformed(`an integer must be less than 2^53, and its upper half is ${high}`)
    const low = wordAt(this.bytes, at) >>> 0
    // V8 makes the sum a double even if it is small. Each field that stores it would then hold doubles for ever.
    return high === 0 ? low : high * HIGH + low
  }

  f64(): number {
    const at = this.#advance(8)
    DOUBLE.setInt32(0, wordAt(this.bytes, at), true)
    DOUBLE.setInt32(4, wordAt(this.bytes, at + 4), true)
    return DOUBLE.getFloat64(0, true)
  }

  /** Returns a view of the next `length` bytes. Copy what you keep, or the view pins the whole buffer in memory. */
  raw(length: number): Uint8Array {
    const at = this.#advance(length)
    return length === 0 ? NO_BYTES : this.bytes.subarray(at, at + length)
  }

  blob(limit: number = this.remaining): Uint8Array {
    const length = this.u32()
    if (length > limit) throw tooLong('blob', length, limit)
    return this.raw(length)
  }

  text(limit: number = this.remaining): string {
    const length = this.u32()
    if (length > limit) throw tooLong('text', length, limit)
    const from = this.#advance(length)
    return length > SHORT_TEXT ? decode(this.bytes.subarray(from, this.at)) : this.#short(from, this.at)
  }

  /** Reads `count` items. `Array.from` would allocate them all first, whatever number the bytes claim. */
  list<Item>(count: number, read: () => Item): Item[] {
    const items: Item[] = []
    while (items.length < count) items.push(read())
    return items
  }

  /**
   * Reads a text like `text`, and returns `expected` if it is that text. Commands in a row mostly have the same name,
   * and a known string needs no memory and no new hash.
   */
  likelyText(expected: string, limit: number): string {
    const { bytes, at } = this
    const { length } = expected
    if (length > limit || length + 4 > this.remaining || wordAt(bytes, at) !== length) return this.text(limit)
    for (let index = 0; index < length; index++) {
      const code = expected.charCodeAt(index)
      if (code > 127 || bytes[at + 4 + index] !== code) return this.text(limit)
    }
    this.at = at + 4 + length
    return expected
  }

  /** Skips a text, with the same errors as `text`. Returns the position at which the text begins; it ends at `at`. */
  skipText(limit: number = this.remaining): number {
    const length = this.u32()
    if (length > limit) throw tooLong('text', length, limit)
    const from = this.#advance(length)
    for (let at = from; at < this.at; at++) {
      if ((this.bytes[at] ?? 0) <= 127) continue
      decode(this.bytes.subarray(at, this.at))
      break
    }
    return from
  }

  /** Skips a blob, with the same errors as `blob`. Returns the position at which the bytes begin; they end at `at`. */
  skipBlob(limit: number = this.remaining): number {
    const length = this.u32()
    if (length > limit) throw tooLong('blob', length, limit)
    return this.#advance(length)
  }

  /**
   * Appends eight characters at a time. V8 keeps a string that was joined from parts as a tree of these parts, and has
   * to flatten it when it becomes the key of a map.
   */
  #short(from: number, end: number): string {
    const { bytes } = this
    let text = ''
    let at = from
    for (; at + 8 <= end; at += 8) {
      const a = bytes[at] ?? 0
      const b = bytes[at + 1] ?? 0
      const c = bytes[at + 2] ?? 0
      const d = bytes[at + 3] ?? 0
      const e = bytes[at + 4] ?? 0
      const f = bytes[at + 5] ?? 0
      const g = bytes[at + 6] ?? 0
      const h = bytes[at + 7] ?? 0
      if ((a | b | c | d | e | f | g | h) > 127) return decode(bytes.subarray(from, end))
      text += String.fromCharCode(a, b, c, d, e, f, g, h)
    }
    for (; at < end; at++) {
      const code = bytes[at] ?? 0
      if (code > 127) return decode(bytes.subarray(from, end))
      text += String.fromCharCode(code)
    }
    return text
  }

  #advance(length: number): number {
    const at = this.at
    if (length > this.end - at) throw malformed('the data ends before its last field')
    this.at = at + length
    return at
  }
}

/** Reads a signed 32-bit number, at less cost than creating a `DataView`. Bytes beyond the end count as 0. */
export function wordAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24)
}

/** Writes the lower 32 bits of a number; see {@link wordAt}. */
export function putWord(bytes: Uint8Array, at: number, word: number): void {
  bytes[at] = word
  bytes[at + 1] = word >> 8
  bytes[at + 2] = word >> 16
  bytes[at + 3] = word >> 24
}

/** Reads a number that `putU53` has written. Other bytes may give a number above `Number.MAX_SAFE_INTEGER`. */
export function u53At(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * HIGH + view.getUint32(at, true)
}

/** Writes a non-negative safe integer in eight bytes. */
export function putU53(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true)
  view.setUint32(at + 4, Math.floor(value / HIGH), true)
}

function decode(bytes: Uint8Array): string {
  try {
    return DECODER.decode(bytes)
  } catch {
    throw malformed('a text must be UTF-8')
  }
}

/** Gives the parts of one buffer a common `DataView`. Creating a view for each part would cost more than it saves. */
export class BufferView {
  #buffer: ArrayBufferLike = new ArrayBuffer(0)
  #bytes: Uint8Array = new Uint8Array(this.#buffer)
  /** The bytes of the last reader. */
  view: DataView = new DataView(this.#buffer)

  /** Returns a reader of a part. Its positions count from the beginning of the buffer. */
  readerOf({ buffer, byteOffset, length }: Uint8Array): ByteReader {
    if (buffer !== this.#buffer) {
      this.#buffer = buffer
      this.#bytes = new Uint8Array(buffer)
      this.view = new DataView(buffer)
    }
    return new ByteReader(this.#bytes, byteOffset, byteOffset + length)
  }
}

/** Returns the shared writer if `length` bytes fit into it, and else a new one. So the shared writer never grows. */
export function writerFor(length: number, shared: ByteWriter): ByteWriter {
  return length <= shared.capacity ? shared : new ByteWriter(length)
}
