/** Packs the arguments of many calls into one argument of a program, because the client is slow for each argument. */

import type { Argument } from './link.ts'

/** The types of MessagePack. Redis knows no binary type, but its strings may have any bytes. */
const [SHORT_LIST, LIST, SHORT_STRING, STRING] = [0x90, 0xdc, 0xa0, 0xdb]

/** Returns a list of lists of strings in MessagePack. A call has at most 15 arguments, a run at most 65,535 calls. */
export function packCalls(calls: readonly (readonly Argument[])[]): Buffer {
  let most = 3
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
export function writeString(bytes: Buffer, at: number, value: string | Uint8Array): number {
  if (typeof value === 'string' && value.length < 32 && writeAscii(bytes, at + 1, value)) {
    bytes[at] = SHORT_STRING + value.length
    return at + 1 + value.length
  }
  if (typeof value !== 'string') bytes.set(value, at + 5)
  const length = typeof value === 'string' ? bytes.write(value, at + 5) : value.length
  bytes[at] = STRING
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
