/**
 * Encodes and decodes short values that JSON could hold, such as most values of maps and messages. It is several times
 * faster than msgpackr, and gives the same bytes.
 */

import type { BytePool } from '../binary/byte-pool.ts'
import { HEAP_BYTES } from '../binary/bytes.ts'
import type { LossCheck } from './loss-check.ts'

const MOST_BYTES = 512
/** The most arrays and objects in a value. Each is compared with all earlier ones. */
const MOST_PARTS = 32
/** Up to this length, a text has its length in its first byte, and a loop is faster than `TextEncoder`. */
const MOST_CHARACTERS = 31
/** V8 keeps a longer text that was joined from characters as a tree of them, which takes many times the memory. */
const MOST_JOINED = 12
/** Numbers from this one on take two bytes, because msgpackr uses the single bytes as the ids of records. */
const FIRST_RECORD = 0x40
/**
 * How msgpackr begins an object with new keys. The id of the record follows, then the keys as an array, and the values.
 * A later object with the same keys has only the id and the values.
 */
const RECORD = [0xd4, 0x72] as const
/** The two bytes that follow the first byte of `RECORD` in the place of `undefined`. */
const UNDEFINED = 0
const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
/** Turns eight bytes into a number. It holds nothing between two calls. */
const DOUBLE = new DataView(new ArrayBuffer(8))

/** The decoder returns this for bytes that msgpackr must decode. */
export const NOT_SHORT: unique symbol = Symbol('not short')

/** Each method returns false for a value that msgpackr must encode. */
export class ShortEncoder {
  /** Has room for one item that begins at the limit, unless that is a long text. */
  readonly #bytes = new Uint8Array(MOST_BYTES + 4 * MOST_CHARACTERS)
  readonly #view = new DataView(this.#bytes.buffer)
  /** 0 between two calls. */
  #length = 0
  /** The arrays and objects of the present value, to find shared references. */
  readonly #parts: object[] = []
  /** The keys of each record of the present value. */
  readonly #records: (readonly string[])[] = []
  readonly #losses: LossCheck | undefined
  /** Whether the last value may have lost content. */
  hasDoubts = false

  constructor(losses?: LossCheck) {
    this.#losses = losses
  }

  /** Returns undefined for a value that msgpackr must encode. @param format the first byte */
  encode(value: unknown, format: number, pool: BytePool | undefined): Uint8Array | undefined {
    // A getter may encode another value.
    if (this.#length > 0) return undefined
    this.#bytes[this.#length++] = format
    this.hasDoubts = false
    try {
      if (!this.#item(value) || this.#length > MOST_BYTES) return undefined
      if (pool === undefined || this.#length <= HEAP_BYTES) return this.#bytes.slice(0, this.#length)
      const bytes = pool.take(this.#length)
      bytes.set(this.#bytes.subarray(0, this.#length))
      return bytes
    } finally {
      this.#length = 0
      while (this.#parts.length > 0) this.#parts.pop()
      while (this.#records.length > 0) this.#records.pop()
    }
  }

  #item(value: unknown): boolean {
    if (this.#length >= MOST_BYTES) return false
    if (typeof value === 'string') return this.#text(value)
    if (typeof value === 'number') return this.#number(value)
    if (value === null || typeof value === 'boolean') {
      this.#bytes[this.#length++] = value === null ? 0xc0 : value ? 0xc3 : 0xc2
      return true
    }
    if (typeof value !== 'object' || this.#parts.includes(value) || this.#parts.push(value) > MOST_PARTS) return false
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Object.prototype) return this.#object(value as Readonly<Record<string, unknown>>)
    if (prototype !== Array.prototype || !Array.isArray(value) || value.length > MOST_BYTES) return false
    if (this.#losses?.doubtsBuiltIn(value) === true) this.hasDoubts = true
    // Refuse an array that has properties besides its items. A hole is refused as undefined.
    return Object.values(value).length === value.length && this.#array(value)
  }

  #object(value: Readonly<Record<string, unknown>>): boolean {
    const keys = Object.keys(value)
    if (this.#losses?.doubtsPlain(value, keys[0] ?? '{}', keys.length) === true) this.hasDoubts = true
    const records = this.#records
    let id = 0
    while (id < records.length && !areSame(records[id] ?? keys, keys)) id++
    if (id < records.length) this.#bytes[this.#length++] = FIRST_RECORD + id
    else {
      records.push(keys)
      this.#bytes[this.#length++] = RECORD[0]
      this.#bytes[this.#length++] = RECORD[1]
      this.#bytes[this.#length++] = FIRST_RECORD + id
      this.#arrayHead(keys.length)
      for (const key of keys) if (this.#length >= MOST_BYTES || !isOrdinaryKey(key) || !this.#text(key)) return false
    }
    for (const key of keys) {
      const field = value[key]
      if (field === undefined && this.#length < MOST_BYTES) this.#integer(RECORD[0], 2, UNDEFINED)
      else if (!this.#item(field)) return false
    }
    return true
  }

  #arrayHead(length: number): void {
    if (length < 16) this.#bytes[this.#length++] = 0x90 | length
    else this.#integer(0xdc, 2, length)
  }

  #array(items: readonly unknown[]): boolean {
    const { length } = items
    this.#arrayHead(length)
    for (let at = 0; at < length; at++) if (!this.#item(items[at])) return false
    return true
  }

  /** Refuses -0, which msgpackr turns into 0. */
  #number(value: number): boolean {
    if (value === 0 && 1 / value < 0) return false
    if (value >>> 0 === value) {
      if (value < FIRST_RECORD) this.#bytes[this.#length++] = value
      else if (value < 2 ** 8) this.#integer(0xcc, 1, value)
      else if (value < 2 ** 16) this.#integer(0xcd, 2, value)
      else this.#integer(0xce, 4, value)
    } else if (value >> 0 !== value) {
      this.#bytes[this.#length] = 0xcb
      this.#view.setFloat64(this.#length + 1, value)
      this.#length += 9
    } else if (value >= -32) this.#bytes[this.#length++] = value
    else if (value >= -(2 ** 7)) this.#integer(0xd0, 1, value)
    else if (value >= -(2 ** 15)) this.#integer(0xd1, 2, value)
    else this.#integer(0xd2, 4, value)
    return true
  }

  #integer(type: number, size: number, value: number): void {
    this.#bytes[this.#length++] = type
    for (let left = size - 1; left >= 0; left--) this.#bytes[this.#length++] = value >> (8 * left)
  }

  #text(text: string): boolean {
    const { length } = text
    if (length > MOST_CHARACTERS) return this.#anyText(text)
    const bytes = this.#bytes
    const start = this.#length
    for (let at = 0; at < length; at++) {
      const code = text.charCodeAt(at)
      if (code > 127) return this.#anyText(text)
      bytes[start + 1 + at] = code
    }
    bytes[start] = 0xa0 | length
    this.#length += 1 + length
    return true
  }

  #anyText(text: string): boolean {
    if (this.#length + text.length > MOST_BYTES || !text.isWellFormed()) return false
    const bytes = this.#bytes
    // The text moves if it has more bytes than characters, and these need a longer head.
    const start = this.#length + (text.length <= MOST_CHARACTERS ? 1 : text.length < 2 ** 8 ? 2 : 3)
    const { written } = ENCODER.encodeInto(text, bytes.subarray(start))
    if (start + written > MOST_BYTES) return false
    const wanted = this.#length + (written <= MOST_CHARACTERS ? 1 : written < 2 ** 8 ? 2 : 3)
    if (wanted > start) bytes.copyWithin(wanted, start, start + written)
    if (written <= MOST_CHARACTERS) bytes[this.#length] = 0xa0 | written
    else if (written < 2 ** 8) this.#integer(0xd9, 1, written)
    else this.#integer(0xda, 2, written)
    this.#length = wanted + written
    return true
  }
}

/** Each method returns {@link NOT_SHORT} for bytes that msgpackr must decode, or refuse. */
export class ShortDecoder {
  #at = 0
  /**
   * The keys of each record of the last values. The next value mostly has the same, and a known string needs no new hash.
   */
  readonly #records: string[][] = []
  /** How many records the present value has defined. */
  #defined = 0

  /** @param bytes the first byte is the format */
  decode(bytes: Uint8Array): unknown {
    if (bytes.length > MOST_BYTES) return NOT_SHORT
    this.#at = 1
    this.#defined = 0
    const value = this.#item(bytes)
    return this.#at === bytes.length ? value : NOT_SHORT
  }

  #item(bytes: Uint8Array): unknown {
    const first = bytes[this.#at++] ?? 0xc1
    if (first < FIRST_RECORD) return first
    if (first < FIRST_RECORD + this.#defined) return this.#object(bytes, first - FIRST_RECORD)
    if (first >= 0xe0) return first - 2 ** 8
    if ((first & 0xe0) === 0xa0) return this.#shortText(bytes, first & 31)
    if ((first & 0xf0) === 0x90) return this.#array(bytes, first & 15)
    if (first === RECORD[0]) return this.#record(bytes)
    if (first === 0xd9 || first === 0xda) return this.#text(bytes, this.#integer(bytes, first - 0xd8))
    if (first === 0xdc) return this.#array(bytes, this.#integer(bytes, 2))
    if (first === 0xc0) return null
    return first === 0xc2 || first === 0xc3 ? first === 0xc3 : this.#number(bytes, first)
  }

  #number(bytes: Uint8Array, type: number): unknown {
    if (type >= 0xcc && type <= 0xce) return this.#integer(bytes, 1 << (type - 0xcc))
    if (type >= 0xd0 && type <= 0xd2) {
      const size = 1 << (type - 0xd0)
      return (this.#integer(bytes, size) << (32 - 8 * size)) >> (32 - 8 * size)
    }
    if (type !== 0xcb) return NOT_SHORT
    for (let at = 0; at < 8; at++) DOUBLE.setUint8(at, bytes[this.#at++] ?? 0)
    return DOUBLE.getFloat64(0)
  }

  #integer(bytes: Uint8Array, size: number): number {
    let number = 0
    for (let left = size; left > 0; left--) number = number * 256 + (bytes[this.#at++] ?? 0)
    return number
  }

  #array(bytes: Uint8Array, length: number): unknown {
    const items: unknown[] = []
    for (let left = length; left > 0; left--) {
      const item = this.#item(bytes)
      if (item === NOT_SHORT) return item
      items.push(item)
    }
    return items
  }

  #record(bytes: Uint8Array): unknown {
    if (bytes[this.#at] === UNDEFINED) return this.#integer(bytes, 2) === UNDEFINED ? undefined : NOT_SHORT
    const id = this.#defined
    if (bytes[this.#at++] !== RECORD[1] || bytes[this.#at++] !== FIRST_RECORD + id || id === MOST_PARTS)
      return NOT_SHORT
    const first = bytes[this.#at++] ?? 0
    if ((first & 0xf0) !== 0x90 && first !== 0xdc) return NOT_SHORT
    const count = first === 0xdc ? this.#integer(bytes, 2) : first & 15
    const keys = this.#records[id] ?? []
    this.#records[id] = keys
    for (let at = 0; at < count; at++) {
      if (this.#skips(bytes, keys[at])) continue
      const key = this.#item(bytes)
      if (typeof key !== 'string' || !isOrdinaryKey(key)) return NOT_SHORT
      keys[at] = key
    }
    while (keys.length > count) keys.pop()
    this.#defined++
    return this.#object(bytes, id)
  }

  #object(bytes: Uint8Array, id: number): unknown {
    const object: Record<string, unknown> = {}
    for (const key of this.#records[id] ?? []) {
      const item = this.#item(bytes)
      if (item === NOT_SHORT) return item
      object[key] = item
    }
    return object
  }

  /** Skips the next item if it is this text. */
  #skips(bytes: Uint8Array, text: string | undefined): boolean {
    if (text === undefined || text.length > MOST_CHARACTERS || bytes[this.#at] !== (0xa0 | text.length)) return false
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code > 127 || bytes[this.#at + 1 + at] !== code) return false
    }
    this.#at += 1 + text.length
    return true
  }

  #shortText(bytes: Uint8Array, length: number): unknown {
    if (length > MOST_JOINED) return this.#text(bytes, length)
    let text = ''
    for (let at = 0; at < length; at++) {
      const code = bytes[this.#at + at] ?? 128
      if (code > 127) return this.#text(bytes, length)
      text += String.fromCharCode(code)
    }
    this.#at += length
    return text
  }

  #text(bytes: Uint8Array, length: number): unknown {
    this.#at += length
    return this.#at > bytes.length ? NOT_SHORT : DECODER.decode(bytes.subarray(this.#at - length, this.#at))
  }
}

function areSame(keys: readonly string[], others: readonly string[]): boolean {
  if (keys.length !== others.length) return false
  for (let at = 0; at < keys.length; at++) if (keys[at] !== others[at]) return false
  return true
}

/** The keys `__proto__` and `__keys__` need special care, which the other encodings have. */
function isOrdinaryKey(key: string): boolean {
  return !key.startsWith('__')
}
