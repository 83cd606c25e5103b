/** Writes and reads the body of a message as Redis stores it, because Lua is slow at this. */

import { malformed } from '../../base/binary/bytes.ts'
import { writeString } from './packed-calls.ts'

/** The type bytes of MessagePack. For short maps and short strings, this byte also contains the length. */
const [SHORT_MAP, SHORT_STRING, STRING_8, STRING_32] = [0x80, 0xa0, 0xd9, 0xdb]
/** The bytes that a body without a key needs beside its headers and payload. */
const OVERHEAD_BYTES = 32
const NONE = new Uint8Array(0)

export interface Body {
  key: string
  headers: Uint8Array
  payload: Uint8Array
}

/** Writes the body of a message without a key. */
export function packBody(headers: Uint8Array, payload: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(OVERHEAD_BYTES + headers.length + payload.length)
  bytes[0] = SHORT_MAP + FIELDS.length
  let at = 1
  for (const each of ['key', '', 'headers', headers, 'payload', payload]) at = writeString(bytes, at, each)
  return bytes
}

/** Reads a map of at most 15 strings in MessagePack. The result shares no memory with `bytes`. */
export function unpackBody(bytes: Buffer): Body {
  const body: Body = { key: '', headers: NONE, payload: NONE }
  const strings = new Strings(bytes)
  for (let left = (bytes[0] ?? 0) - SHORT_MAP; left > 0; left--) {
    strings.next()
    const name = FIELDS.find((field) => strings.is(field))
    strings.next()
    if (name === undefined || strings.start === strings.end) continue
    if (name === 'key') body.key = bytes.toString('utf8', strings.start, strings.end)
    else body[name] = new Uint8Array(bytes.subarray(strings.start, strings.end))
  }
  return body
}

const FIELDS = ['key', 'headers', 'payload'] as const

/** A cursor over the names and values of a body. */
class Strings {
  start = 0
  end = 1
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  next(): void {
    const type = this.#bytes[this.end] ?? 0
    const isShort = type >= SHORT_STRING && type < SHORT_STRING + 32
    if (!isShort && (type < STRING_8 || type > STRING_32))
      throw malformed(`a message in Redis must consist of strings, got the type ${type} of MessagePack`)
    const lengthBytes = isShort ? 0 : 1 << (type - STRING_8)
    this.start = this.end + 1 + lengthBytes
    this.end = this.start + (isShort ? type - SHORT_STRING : this.#bytes.readUIntBE(this.end + 1, lengthBytes))
  }

  is(name: string): boolean {
    if (this.end - this.start !== name.length) return false
    for (let at = 0; at < name.length; at++) if (this.#bytes[this.start + at] !== name.charCodeAt(at)) return false
    return true
  }
}
