/**
 * Encodes and decodes the shortest values, such as the arguments of most calls, several times faster than msgpackr, and
 * as the same bytes: whole numbers, short ASCII texts, booleans, null, and flat arrays and objects of them.
 */

const MOST_BYTES = 64
const MOST_ITEMS = 15
const MOST_CHARACTERS = 31
/** Numbers from this one on take two bytes, because msgpackr uses the single bytes as the ids of records. */
const FIRST_RECORD = 0x40
/** How msgpackr begins an object: it defines the first record, whose keys follow as an array, and then its values. */
const RECORD = [0xd4, 0x72, FIRST_RECORD] as const

/** The decoder returns this for bytes that msgpackr must decode. */
export const NOT_SHORT: unique symbol = Symbol('not short')

export class ShortValues {
  readonly #bytes = new Uint8Array(MOST_BYTES + MOST_CHARACTERS + 1)
  #length = 0
  /** The keys of the last decoded object. The next one mostly has the same, and a known string needs no new hash. */
  readonly #keys: string[] = []

  /** Encodes a short value. Returns undefined for a value that msgpackr must encode. @param format the first byte */
  encode(value: unknown, format: number): Uint8Array | undefined {
    const isShort = isPlainObject(value) ? this.#object(value) : this.#other(value)
    this.#bytes[0] = format
    return isShort ? this.#bytes.slice(0, this.#length) : undefined
  }

  /** @param bytes the first byte is the format */
  decode(bytes: Uint8Array): unknown {
    if (bytes.length > MOST_BYTES || bytes.length < 2) return NOT_SHORT
    this.#length = 1
    const first = bytes[1] ?? 0
    if (first === RECORD[0]) return this.#end(bytes, this.#readObject(bytes))
    if ((first & 0xf0) !== 0x90) return this.#end(bytes, this.#read(bytes))
    this.#length = 2
    const items: unknown[] = []
    for (let left = first & 15; left > 0; left--) {
      const item = this.#read(bytes)
      if (item === NOT_SHORT) return item
      items.push(item)
    }
    return this.#end(bytes, items)
  }

  #end(bytes: Uint8Array, value: unknown): unknown {
    return this.#length === bytes.length ? value : NOT_SHORT
  }

  #other(value: unknown): boolean {
    this.#length = 1
    return Array.isArray(value) ? this.#array(value) : this.#item(value)
  }

  #object(value: object): boolean {
    const keys = Object.keys(value)
    if (keys.length > MOST_ITEMS || !keys.every(isOrdinaryKey)) return false
    // Read all values before anything is written, because a getter may encode another value.
    const values: readonly unknown[] = Object.values(value)
    this.#length = 1
    for (const byte of RECORD) this.#bytes[this.#length++] = byte
    this.#bytes[this.#length++] = 0x90 | keys.length
    return values.length === keys.length && this.#items(keys) && this.#items(values)
  }

  #array(items: readonly unknown[]): boolean {
    // Refuses an array that has properties besides its items.
    if (items.length > MOST_ITEMS || Object.keys(items).length !== items.length) return false
    this.#bytes[this.#length++] = 0x90 | items.length
    return this.#items(items)
  }

  #items(items: readonly unknown[]): boolean {
    for (let at = 0; at < items.length; at++) if (!this.#item(items[at])) return false
    return true
  }

  #item(value: unknown): boolean {
    if (this.#length > MOST_BYTES - 5) return false
    if (typeof value === 'number') return this.#number(value)
    if (typeof value === 'string') return this.#text(value)
    if (value !== null && typeof value !== 'boolean') return false
    this.#bytes[this.#length++] = value === null ? 0xc0 : value ? 0xc3 : 0xc2
    return true
  }

  /** Encodes a whole number, and refuses -0, for which `1 / -0` is negative. */
  #number(value: number): boolean {
    if (!(Number.isInteger(value) && value >= 0 && value < 2 ** 32 && 1 / value > 0)) return false
    const bytes = this.#bytes
    if (value > 65_535) {
      bytes[this.#length++] = 0xce
      bytes[this.#length++] = value >>> 24
      bytes[this.#length++] = value >>> 16
      bytes[this.#length++] = value >>> 8
    } else if (value > 255) {
      bytes[this.#length++] = 0xcd
      bytes[this.#length++] = value >>> 8
    } else if (value >= FIRST_RECORD) bytes[this.#length++] = 0xcc
    bytes[this.#length++] = value & 255
    return true
  }

  #text(text: string): boolean {
    const { length } = text
    if (length > MOST_CHARACTERS) return false
    const bytes = this.#bytes
    bytes[this.#length++] = 0xa0 | length
    for (let at = 0; at < length; at++) {
      const code = text.charCodeAt(at)
      if (code > 127) return false
      bytes[this.#length++] = code
    }
    return true
  }

  #readObject(bytes: Uint8Array): unknown {
    const count = (bytes[RECORD.length + 1] ?? 0) - 0x90
    if (bytes[2] !== RECORD[1] || bytes[3] !== RECORD[2] || count < 0 || count > MOST_ITEMS) return NOT_SHORT
    this.#length = RECORD.length + 2
    const keys = this.#keys
    for (let at = 0; at < count; at++) {
      if (this.#skips(bytes, keys[at])) continue
      const key = this.#read(bytes)
      if (typeof key !== 'string' || !isOrdinaryKey(key)) return NOT_SHORT
      keys[at] = key
    }
    const object: Record<string, unknown> = {}
    for (let at = 0; at < count; at++) {
      const item = this.#read(bytes)
      if (item === NOT_SHORT) return item
      object[keys[at] ?? ''] = item
    }
    return object
  }

  /** Skips the next item if it is this text. */
  #skips(bytes: Uint8Array, text: string | undefined): boolean {
    if (text === undefined || bytes[this.#length] !== (0xa0 | text.length)) return false
    for (let at = 0; at < text.length; at++) if (bytes[this.#length + 1 + at] !== text.charCodeAt(at)) return false
    this.#length += 1 + text.length
    return true
  }

  #read(bytes: Uint8Array): unknown {
    const first = bytes[this.#length++] ?? 0xc1
    if (first < FIRST_RECORD) return first
    if ((first & 0xe0) === 0xa0) return this.#readText(bytes, first & 31)
    if (first === 0xc0) return null
    if (first === 0xc2 || first === 0xc3) return first === 0xc3
    if (first < 0xcc || first > 0xce) return NOT_SHORT
    let number = 0
    for (let left = 1 << (first - 0xcc); left > 0; left--) number = number * 256 + (bytes[this.#length++] ?? 0)
    return number
  }

  #readText(bytes: Uint8Array, length: number): unknown {
    let text = ''
    for (let left = length; left > 0; left--) {
      const code = bytes[this.#length++] ?? 128
      if (code > 127) return NOT_SHORT
      text += String.fromCharCode(code)
    }
    return text
  }
}

function isPlainObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

/** The keys `__proto__` and `__keys__` need special care, which the other encodings have. */
function isOrdinaryKey(key: string): boolean {
  return !key.startsWith('__')
}
