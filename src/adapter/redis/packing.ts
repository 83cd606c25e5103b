/**
 * Writes the arguments of many calls as one argument of a script, because the client is slow for each argument. Also
 * writes and reads the body of a message, because Lua is slow at this. Both are MessagePack.
 */

import { malformed } from '../../base/binary/bytes.ts'
import type { Argument } from './link.ts'

/** The types of MessagePack. Redis knows no binary type, but its strings may have any bytes. */
const [SHORT_MAP, SHORT_LIST, LIST, SHORT_STRING, STRING_8, STRING_32] = [0x80, 0x90, 0xdc, 0xa0, 0xd9, 0xdb]

/** Returns a list of lists of strings in MessagePack. A call has at most 15 arguments, a run at most 65,535 calls. */
export function packCalls(calls: readonly (readonly Argument[])[]): Buffer {
  let most = 3 + calls.length
  for (const given of calls) for (const each of given) most += 6 + mostBytes(each)
  const bytes = Buffer.allocUnsafe(most)
  bytes[0] = LIST
  let at = bytes.writeUInt16BE(calls.length, 1)
  for (const given of calls) {
    bytes[at++] = SHORT_LIST + given.length
    for (const each of given) at = writeString(bytes, at, typeof each === 'number' ? `${each}` : each)
  }
  return bytes.subarray(0, at)
}

function mostBytes(argument: Argument): number {
  return typeof argument === 'number' ? 32 : typeof argument === 'string' ? 3 * argument.length : argument.length
}

/** Writes a string in MessagePack. Returns the position after it. */
function writeString(bytes: Buffer, at: number, value: string | Uint8Array): number {
  if (typeof value === 'string' && value.length < 32 && writeAscii(bytes, at + 1, value)) {
    bytes[at] = SHORT_STRING + value.length
    return at + 1 + value.length
  }
  if (typeof value !== 'string') bytes.set(value, at + 5)
  const length = typeof value === 'string' ? bytes.write(value, at + 5) : value.length
  bytes[at] = STRING_32
  return bytes.writeUInt32BE(length, at + 1) + length
}

/** Returns false if the text has other characters. */
function writeAscii(bytes: Buffer, at: number, text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index)
    if (code > 127) return false
    bytes[at + index] = code
  }
  return true
}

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
