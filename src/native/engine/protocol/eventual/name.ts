/**
 * A name consists of the texts of a map and a key, each with its length. Replicas check, compare and copy names where
 * they lie, a word at a time. Comparing words takes about a quarter of the time of comparing bytes.
 */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { Key } from '../../records/key.ts'

const WORD_BYTES = 4
/** The bits of a word that no ASCII character has. */
const HIGH_BITS = 0x80808080 | 0
const NO_MEMORY = new ArrayBuffer(0)

/** A name has at least two words. So its last word can overlap the one before. */
export interface Name extends Key {
  /** A view of `bytes`, with the same offsets. */
  view: DataView
}

export function emptyName(): Name {
  return { bytes: new Uint8Array(NO_MEMORY), view: new DataView(NO_MEMORY), start: 0, end: 0, hash: 0 }
}

/**
 * Skips a name, with the errors of `ByteReader.text`.
 *
 * @param view the reader's bytes
 * @param limit the most bytes of each text
 */
export function skipName(reader: ByteReader, view: DataView, limit: number): void {
  const start = reader.at
  const end = textEnd(view, textEnd(view, start, reader.end), reader.end)
  if (end <= reader.end && end - start <= limit && isAscii(view, start, end)) reader.at = end
  else {
    reader.skipText(limit)
    reader.skipText(limit)
  }
}

/** Where the text ends that begins at `at`; after `end` if it is incomplete. */
function textEnd(view: DataView, at: number, end: number): number {
  return at + WORD_BYTES + (at + WORD_BYTES > end ? 0 : view.getUint32(at, true))
}

function isAscii(view: DataView, start: number, end: number): boolean {
  const last = end - WORD_BYTES
  let bits = view.getInt32(last, true)
  for (let at = start; at < last; at += WORD_BYTES) bits |= view.getInt32(at, true)
  return (bits & HIGH_BITS) === 0
}

/** Whether `other` has this name from `from` on. It must have at least as many bytes. */
export function isNameAt({ view, start, end }: Name, other: DataView, from: number): boolean {
  const last = end - WORD_BYTES
  const shift = from - start
  for (let at = start; at < last; at += WORD_BYTES)
    if (view.getInt32(at, true) !== other.getInt32(at + shift, true)) return false
  return view.getInt32(last, true) === other.getInt32(last + shift, true)
}

/** Copies a name to the beginning of `target`. */
export function copyName({ view, start, end }: Name, target: DataView): void {
  const last = end - WORD_BYTES
  for (let at = start; at < last; at += WORD_BYTES) target.setInt32(at - start, view.getInt32(at, true), true)
  target.setInt32(last - start, view.getInt32(last, true), true)
}

/** @param likely a result that needs no decoding */
export function mapIn({ bytes, start, end }: Name, likely = ''): string {
  return new ByteReader(bytes, start, end).likelyText(likely, end - start)
}

export function keyIn({ bytes, start, end }: Name): string {
  const reader = new ByteReader(bytes, start, end)
  reader.skipBlob()
  return reader.text()
}
