/**
 * Most changes give a key a single value, and remove the one before. Replicas read such a change where it lies, and store
 * its bytes as they are.
 */

import { type ByteReader, type ByteWriter, NO_BYTES, putU53, u53At } from '../../../../base/binary/bytes.ts'
import type { Span } from '../../../../base/binary/span.ts'
import { compareDots, type Dot } from '../../../../base/causality/dot.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { KIND } from '../../../../contract/model/eventual/item.ts'
import { copyName, emptyName, type Name, skipName } from './name.ts'
import type { PlainWrite } from './plain-write.ts'

/** Where the fields of a change with one item begin, counted from the end of its name. Those after `path` need an empty one. */
const AT = { items: 0, kind: 4, dot: 5, path: 21, stamp: 25, valueLength: 33, value: 37 } as const
const DOT_BYTES = 16
/** The largest upper word of a safe integer. */
const HIGHEST_WORD = 0x1fffff

/** The only item of a key, without its value. Replicas reuse these objects. */
export class PlainItem implements Dot {
  kind: number = KIND.newest
  life = 0
  /** 0 if the key is absent. */
  number = 0
  stamp: Stamp = 0
  readonly count = undefined

  /** Reads the record of a plain key, whose name ends at `at`. */
  read(view: DataView, at: number): void {
    this.kind = view.getUint8(at + AT.kind)
    readInto(this, view, at + AT.dot)
    this.stamp = u53At(view, at + AT.stamp + view.getUint32(at + AT.path, true))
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
  readonly name: Name = emptyName()
  /** The bytes of the name and the item. */
  readonly record: Span = { bytes: NO_BYTES, start: 0, end: 0 }
  readonly added: PlainItem = new PlainItem()
  /** Its number is 0 if the change removes nothing. */
  readonly removed: PlainItem = new PlainItem()

  /**
   * Reads the next change; see `writeChange`. False if it is no plain one: the reader is then inside the change.
   *
   * @param view the reader's bytes. It reads a number in one step, and the reader takes four.
   */
  read(reader: ByteReader, view: DataView): boolean {
    const { name, record, added, removed } = this
    this.#pointTo(reader.bytes, view)
    name.start = record.start = reader.at
    skipName(reader, view, reader.remaining)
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
   * Writes the change of a plain write with an empty writer, like `writeChange`. Set `added` before. The change removes
   * nothing if the number of `removed` is 0.
   */
  write(writer: ByteWriter, { name, value }: PlainWrite, removed: Dot): void {
    const at = name.end - name.start
    const end = at + AT.value + value.length
    const removals = removed.number === 0 ? 0 : 1
    writer.skip(end + 4 + removals * DOT_BYTES)
    const { bytes, view } = writer
    copyName(name, view)
    view.setInt32(at + AT.items, 1, true)
    view.setUint8(at + AT.kind, KIND.newest)
    putDot(view, at + AT.dot, this.added)
    view.setInt32(at + AT.path, 0, true)
    putU53(view, at + AT.stamp, this.added.stamp)
    view.setInt32(at + AT.valueLength, value.length, true)
    bytes.set(value, at + AT.value)
    view.setInt32(end, removals, true)
    if (removals > 0) putDot(view, end + 4, removed)
    this.#pointTo(bytes, view)
    this.name.start = this.record.start = 0
    this.name.end = at
    this.name.hash = name.hash
    this.record.end = end
  }

  #pointTo(bytes: Uint8Array, view: DataView): void {
    // Skip equal assignments, because each one runs V8's write barrier.
    if (this.name.view === view) return
    this.name.view = view
    this.name.bytes = this.record.bytes = bytes
  }
}

/**
 * Reads as many plain changes as follow and fit into the list, and returns their number. The reader stops after the last.
 *
 * @param view the reader's bytes
 */
export function readPlainChanges(reader: ByteReader, view: DataView, changes: readonly PlainChange[]): number {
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
function readInto(dot: PlainItem, view: DataView, at: number): boolean {
  dot.life = u53At(view, at)
  dot.number = u53At(view, at + 8)
  return dot.life <= Number.MAX_SAFE_INTEGER && dot.number <= Number.MAX_SAFE_INTEGER
}

function putDot(view: DataView, at: number, { life, number }: Dot): void {
  putU53(view, at, life)
  putU53(view, at + 8, number)
}
