/**
 * Turns keys and headers of other programs into texts without loss. In bytes that are no UTF-8, each byte from 0x80 on
 * becomes a character for private use, from U+10FE80 to U+10FEFF.
 */

import { Buffer, isUtf8 } from 'node:buffer'
import { required } from '../../../base/assert.ts'

const FIRST = 0x10fe00
const FIRST_ESCAPED = 0x80
/** The first half of the surrogate pair of each such character. */
const LEAD = '\udbff'

export function textOfBytes(bytes: Buffer): string {
  const text = bytes.toString()
  if (!text.includes('\ufffd') || isUtf8(bytes)) return text
  return Array.from(bytes, (byte) => String.fromCodePoint(byte < FIRST_ESCAPED ? byte : FIRST + byte)).join('')
}

/** Returns the bytes from which `textOfBytes` makes this text. */
export function bytesOfText(text: string): Buffer {
  if (!text.includes(LEAD)) return Buffer.from(text)
  const bytes = Buffer.from(Array.from(text, (character) => required(character.codePointAt(0), 'a code point') % 256))
  return textOfBytes(bytes) === text ? bytes : Buffer.from(text)
}
