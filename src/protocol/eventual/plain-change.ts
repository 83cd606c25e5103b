/**
 * Most changes give a key a single value, and remove the one before. Replicas read such a change where it lies, and store
 * its bytes as they are.
 */

import type { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { Span } from '../../base/span.ts'
import { emptyKey, type Key } from '../../records/key.ts'
import { type Dot, writeDot } from '../causality/dot.ts'
import type { Stamp } from '../causality/hybrid-clock.ts'
import { type EventualItem, KIND, NO_BYTES, writeItem } from './item.ts'
import type { PlainWrite } from './plain-write.ts'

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

  /** Reads what follows the name in the record of a plain key. */
  read(reader: ByteReader): void {
    reader.u32()
    this.kind = reader.u8()
    readInto(this, reader)
    reader.skipBlob()
    this.stamp = reader.u53()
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

/** A view of an encoded change with one item, which replaces at most one other. Replicas reuse these objects. */
export class PlainChange {
  map = ''
  /** The bytes of the map and the key. */
  readonly name: Key = emptyKey()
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
  let count = 0
  let end = reader.at
  try {
    for (; reader.remaining > 0 && changes[count]?.read(reader) === true; count++) end = reader.at
  } catch {
    // The caller applies the changes before a malformed one, and gets the error when it reads on.
  }
  reader.at = end
  return count
}

function readInto(dot: ReusedDot, reader: ByteReader): void {
  dot.life = reader.u53()
  dot.number = reader.u53()
}
