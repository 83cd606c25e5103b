/**
 * Most changes give a key a single value, and remove the one before. Replicas read such a change where it lies, and store
 * its bytes as they are.
 */

import { type ByteReader, type ByteWriter, wordAt } from '../../base/bytes.ts'
import type { Span } from '../../base/span.ts'
import { emptyKey, type Key } from '../../records/key.ts'
import { compareDots, type Dot, writeDot } from '../causality/dot.ts'
import type { Stamp } from '../causality/hybrid-clock.ts'
import { type EventualItem, KIND, NO_BYTES, writeItem } from './item.ts'
import type { PlainWrite } from './plain-write.ts'

/** Where the fields of a change with one item begin, counted from the end of its name. Those after `path` need an empty one. */
const AT = { items: 0, kind: 4, dot: 5, path: 21, stamp: 25, valueLength: 33, value: 37 } as const
const DOT_BYTES = 16
const WORD = 2 ** 32
/** The largest upper word of a safe integer. */
const HIGHEST_WORD = 0x1fffff

/** A dot that is reused for each change. */
interface ReusedDot {
  life: number
  number: number
  readonly count: undefined
}

/** The only item of a key, without its value. One object is reused for all. */
export class PlainItem implements ReusedDot {
  kind: number = KIND.newest
  life = 0
  /** 0 if the key is absent. */
  number = 0
  stamp: Stamp = 0
  readonly count = undefined

  /** Reads the record of a plain key, whose name ends at `at`. */
  read(bytes: Uint8Array, at: number): void {
    this.kind = bytes[at + AT.kind] ?? 0
    this.life = numberAt(bytes, at + AT.dot)
    this.number = numberAt(bytes, at + AT.dot + 8)
    this.stamp = numberAt(bytes, at + AT.stamp + wordAt(bytes, at + AT.path))
  }

  clear(): void {
    this.kind = KIND.newest
    this.life = this.number = this.stamp = 0
  }
}

/** Whether an item of this kind can be all that a key stores, without anything to review later. */
export function isPlainKind(kind: number): boolean {
  return kind === KIND.newest || kind === KIND.value || kind === KIND.member
}

/** A view of an encoded change with one item without a path, which replaces at most one other. Replicas reuse these objects. */
export class PlainChange {
  map = ''
  /** The bytes of the map and the key. */
  readonly name: Key = emptyKey()
  /** The bytes of the name and the item. */
  readonly record: Span = { bytes: NO_BYTES, start: 0, end: 0 }
  readonly added: ReusedDot = { life: 0, number: 0, count: undefined }
  /** Its number is 0 if the change removes nothing. */
  readonly removed: ReusedDot = { life: 0, number: 0, count: undefined }

  /**
   * Reads the next change; see `writeChange`. False if it is no plain one: the reader is then inside the change.
   *
   * @param view the reader's bytes. It reads a number in one step, and the reader takes four.
   */
  read(reader: ByteReader, view: DataView): boolean {
    const { name, record, added, removed } = this
    name.bytes = record.bytes = reader.bytes
    name.start = record.start = reader.at
    this.map = reader.likelyText(this.map, reader.remaining)
    reader.skipText()
    const { at } = reader
    name.end = at
    if (!isPlainItem(view, at) || !readInto(added, view, at + AT.dot)) return false
    record.end = at + AT.value + view.getUint32(at + AT.valueLength, true)
    const removals = view.getUint32(record.end, true)
    reader.at = record.end + 4 + removals * DOT_BYTES
    removed.number = 0
    if (removals > 1 || reader.remaining < 0) return false
    return removals === 0 || (readInto(removed, view, record.end + 4) && compareDots(removed, added) !== 0)
  }

  /**
   * Writes the change of a plain write with an empty writer, like `writeChange`. It removes nothing if the number of
   * `removed` is 0.
   */
  write(writer: ByteWriter, { map, name }: PlainWrite, item: EventualItem, removed: Dot): void {
    writer.rawSpan(name)
    writer.u32(1)
    writeItem(writer, item)
    this.map = map
    this.name.start = this.record.start = 0
    this.name.end = name.end - name.start
    this.name.hash = name.hash
    this.record.end = writer.length
    this.added.life = item.life
    this.added.number = item.number
    writer.u32(removed.number === 0 ? 0 : 1)
    if (removed.number !== 0) writeDot(writer, removed)
    this.name.bytes = this.record.bytes = writer.bytes
  }
}

/** Reads as many plain changes as follow and fit into the list, and returns their number. The reader stops after the last. */
export function readPlainChanges(reader: ByteReader, changes: readonly PlainChange[]): number {
  const { buffer, byteOffset, length } = reader.bytes
  const view = new DataView(buffer, byteOffset, length)
  let count = 0
  let end = reader.at
  try {
    for (; reader.remaining > 0 && changes[count]?.read(reader, view) === true; count++) end = reader.at
  } catch {
    // The caller applies the changes before a malformed one, and gets the error when it reads on.
  }
  reader.at = end
  return count
}

function isPlainItem(view: DataView, at: number): boolean {
  return (
    view.getInt32(at + AT.items, true) === 1 &&
    isPlainKind(view.getUint8(at + AT.kind)) &&
    view.getInt32(at + AT.path, true) === 0 &&
    view.getUint32(at + AT.stamp + 4, true) <= HIGHEST_WORD
  )
}

/** Returns false if the dot is malformed. */
function readInto(dot: ReusedDot, view: DataView, at: number): boolean {
  dot.life = view.getUint32(at + 4, true) * WORD + view.getUint32(at, true)
  dot.number = view.getUint32(at + 12, true) * WORD + view.getUint32(at + 8, true)
  return dot.life <= Number.MAX_SAFE_INTEGER && dot.number <= Number.MAX_SAFE_INTEGER
}

/** Reads what `ByteWriter.u53` has written. */
function numberAt(bytes: Uint8Array, at: number): number {
  return wordAt(bytes, at + 4) * WORD + (wordAt(bytes, at) >>> 0)
}
