/**
 * Most changes give a key a single value, and remove the one before. Replicas read such a change where it lies, and store
 * its bytes as they are.
 */

import type { ByteReader } from '../../base/bytes.ts'
import type { Span } from '../../base/span.ts'
import { KIND, NO_BYTES } from './item.ts'

/** The length of the number of added items and of the first item's kind, which come before the item's dot. */
export const BEFORE_DOT_BYTES = 5

/** A dot that is reused for each change. */
export interface ReusedDot {
  life: number
  number: number
  readonly count: undefined
}

/** Whether an item of this kind can be all that a key stores, without anything to review later. */
export function isPlainKind(kind: number): boolean {
  return kind === KIND.newest || kind === KIND.value || kind === KIND.member
}

/** A view of an encoded change with one item, which replaces at most one other. One object is reused for all. */
export class PlainChange {
  map = ''
  /** The bytes of the map and the key. */
  readonly name: Span = { bytes: NO_BYTES, start: 0, end: 0 }
  /** The bytes of the name and the item. */
  readonly record: Span = { bytes: NO_BYTES, start: 0, end: 0 }
  readonly added: ReusedDot = { life: 0, number: 0, count: undefined }
  /** Its number is 0 if the change removes nothing. */
  readonly removed: ReusedDot = { life: 0, number: 0, count: undefined }

  /** Reads the next change; see `writeChange`. False if it is no plain one: the reader is then inside the change. */
  read(reader: ByteReader): boolean {
    const { name, record, added, removed } = this
    name.bytes = record.bytes = reader.bytes
    name.start = record.start = reader.at
    this.map = reader.likelyText(this.map, reader.remaining)
    reader.skipText()
    name.end = reader.at
    if (reader.u32() !== 1 || !isPlainKind(reader.u8())) return false
    readInto(added, reader)
    reader.skipText()
    reader.u53()
    reader.skipBlob()
    record.end = reader.at
    const removals = reader.u32()
    removed.number = 0
    if (removals !== 1) return removals === 0
    readInto(removed, reader)
    return removed.number !== added.number || removed.life !== added.life
  }
}

export function readInto(dot: ReusedDot, reader: ByteReader): void {
  dot.life = reader.u53()
  dot.number = reader.u53()
}
