/**
 * All entries of a replica. A *plain* key has a single item, and is only the bytes of the change that wrote it. So it
 * costs the garbage collector nothing. All other keys are objects, because their changes touch few of many items.
 */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import { compareDots, type Dot, finderOf, readDots, writeDots } from '../../../../base/causality/dot.ts'
import type { VersionVector } from '../../../../base/causality/version-vector.ts'
import {
  bytesOfItem,
  type EventualItem,
  joinItems,
  KIND,
  readItem,
  writeItem,
} from '../../../../contract/model/eventual/item.ts'
import type { KeyHash } from '../../records/key-hash.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import { Digests, rangeOfName } from './digests.ts'
import { ItemIndex } from './item-index.ts'
import { KeyRecords } from './key-records.ts'
import { emptyName, type Name } from './name.ts'
import { isPlainKind, type PlainChange, PlainItem } from './plain-change.ts'

/** A change of one key, as replicas send it to each other. Applying it twice, or late, does no harm. */
export interface Change {
  readonly map: string
  readonly key: string
  /** New items, and new versions of counts. */
  readonly added: readonly EventualItem[]
  /** The items that are gone. A replica that has never seen them ignores them when they arrive later. */
  readonly removed: readonly Dot[]
}

export function writeChange(writer: ByteWriter, { map, key, added, removed }: Change): void {
  writer.text(map)
  writer.text(key)
  writer.u32(added.length)
  for (const item of added) writeItem(writer, item)
  writeDots(writer, removed)
}

/** Reads a change. Its values are views of the reader's bytes. */
export function readChange(reader: ByteReader): Change {
  const map = reader.text()
  const key = reader.text()
  const added: EventualItem[] = []
  for (let left = reader.u32(); left > 0; left--) added.push(readItem(reader))
  return { map, key, added, removed: readDots(reader) }
}

/** How many keys `writeAll` omits before it yields. That takes about a millisecond. */
const OMITTED_AT_ONCE = 16_384
/** Up to this number of items, a search needs no index. */
const FEW_ITEMS = 64
/** Up to this number, items are removed one by one. */
const FEW_DOTS = 8

/** The state of a key. Its values may be views, which are valid until the next change of the replica. */
export interface Entry {
  readonly map: string
  readonly key: string
  items: EventualItem[]
  /** The items that are no members. Members neither compete nor set deadlines, so most checks can skip a large set. */
  nonMembers: readonly EventualItem[]
  bytes: number
  /** Only a key with many items has an index. */
  index?: ItemIndex | undefined
}

export class Entries {
  readonly digests: Digests = new Digests()
  /** Learns of each key that changes. The name is valid only during the call. */
  observer: { changed(name: Name): void } | undefined
  readonly #records: KeyRecords
  /** The keys that are not plain. Their records have only their names. */
  readonly #objects = new Map<RecordNumber, Entry>()
  #objectBytes = 0
  // These objects are reused for each key.
  readonly #writer = new ByteWriter()
  readonly #name: Name = emptyName()
  readonly #written: Span = spanOf(this.#writer.bytes)
  readonly #present = new PlainItem()
  #found: RecordNumber = NONE

  constructor(hash: KeyHash) {
    this.#records = new KeyRecords(hash)
  }

  /** An estimate of the length of all keys and items. */
  get bytes(): number {
    return this.#records.bytes + this.#objectBytes
  }

  get maps(): readonly string[] {
    return this.#records.maps
  }

  /** How many entries a map has, those of deleted keys included. */
  sizeOf(map: string): number {
    return this.#records.sizeOf(map)
  }

  get(map: string, key: string): Entry | undefined {
    const name = this.#nameOf(map, key)
    const record = this.#records.find(name)
    if (record === NONE) return undefined
    return this.#records.isBare(record)
      ? this.#objects.get(record)
      : plainEntry(map, key, this.#readerOf(record, name.end))
  }

  /** Yields the entries of a map in the order of their keys. The map must not change meanwhile. */
  *from(map: string, from: string): Iterable<Entry> {
    const key = new ByteWriter()
    key.text(from)
    for (const record of this.#records.from(map, spanOf(key.lend().subarray(4)))) yield this.#entryOf(record)
  }

  inRange(range: number): readonly Entry[] {
    return this.#records.inRange(range).map((record) => this.#entryOf(record))
  }

  /**
   * Writes each entry as a change that adds its items. Omits the plain keys whose item is not in `seen`, because the
   * change that added this item has the whole key. Yields whenever the writer has at least `bytes`, and after many
   * omitted keys. Entries may change meanwhile.
   */
  *writeAll(writer: ByteWriter, bytes: number, seen: VersionVector): Iterable<void> {
    let omitted = 0
    for (const record of this.#records.all()) {
      if (this.#records.isBare(record)) {
        const { map, key, items } = this.#entryOf(record)
        writeChange(writer, { map, key, added: items, removed: [] })
      } else if (seen.has(this.#itemOf(record))) {
        writer.rawSpan(this.#records.spanOf(record))
        writer.u32(0)
      } else if (++omitted % OMITTED_AT_ONCE === 0) yield
      if (writer.length >= bytes) yield
    }
  }

  /** Announces a call of `plainItem`; see `KeyRecords.expect`. */
  expect(name: Name): void {
    this.#records.expect(name)
  }

  /** Finds the only item of a key that is plain or absent. Returns undefined for any other key. */
  plainItem(name: Name): Readonly<PlainItem> | undefined {
    const record = this.#records.find(name)
    this.#found = record
    if (record === NONE) this.#present.clear()
    else if (this.#records.isBare(record)) return undefined
    else this.#records.readFound(this.#present)
    return this.#present
  }

  /** Replaces the item that `plainItem` has just found by one that is new to this replica. */
  replace({ name, record: content, added }: PlainChange): void {
    const record = this.#found
    const range = record === NONE ? rangeOfName(name) : this.#records.rangeOf(record)
    if (record === NONE) this.#records.add(name, range, content)
    else {
      this.digests.count(range, this.#present, -1)
      this.#records.replace(record, content)
    }
    this.digests.count(range, added, 1)
    this.observer?.changed(name)
  }

  /**
   * Applies any change. Returns the entry, which has no items if the key is gone; undefined if nothing has changed.
   *
   * @param learn called for each added item: whether it is new to this replica
   */
  merge({ map, key, added, removed }: Change, learn: (item: Dot) => boolean): Entry | undefined {
    const name = this.#nameOf(map, key)
    const [record, range] = [this.#records.find(name), rangeOfName(name)]
    const entry: Entry = record === NONE ? { map, key, items: [], nonMembers: [], bytes: 0 } : this.#entryOf(record)
    const bytes = this.#objects.has(record) ? entry.bytes : 0
    if (record !== NONE && bytes === 0) entry.items = entry.items.map(copied)
    let isChanged = false
    let hasOnlyMembersChanged = bytes > 0
    const count = (item: EventualItem, sign: 1 | -1): void => {
      this.digests.count(range, item, sign)
      entry.bytes += sign * bytesOfItem(item)
      isChanged = true
      hasOnlyMembersChanged &&= item.kind === KIND.member
    }
    const find = finderOf(entry.items, added.length)
    for (const item of added) {
      if (learn(item)) {
        entry.items.push(copied(item))
        entry.index?.pushed(item)
        count(item, 1)
        continue
      }
      const at = item.count === undefined ? -1 : find(item)
      const present = entry.items[at]
      const joined = present && joinItems(present, item)
      if (present === undefined || joined === undefined || joined === present) continue
      entry.items[at] = joined
      count(present, -1)
      count(joined, 1)
    }
    if (removed.length > 0) remove(entry, removed, (item) => count(item, -1))
    if (entry.items.length > FEW_ITEMS) entry.index ??= new ItemIndex()
    if (!isChanged) return undefined
    if (!hasOnlyMembersChanged) entry.nonMembers = entry.items.filter(({ kind }) => kind !== KIND.member)
    this.observer?.changed(name)
    this.#objectBytes -= bytes
    this.#place(record, range, entry)
    return entry
  }

  /** Stores a changed entry, whose name was the last one that was sought. */
  #place(present: RecordNumber, range: number, entry: Entry): void {
    const { map, items } = entry
    const [first] = items
    const isPlain = first !== undefined && items.length === 1 && isPlainKind(first.kind)
    const wasObject = this.#objects.delete(present)
    if (first === undefined) {
      if (present !== NONE) this.#records.remove(map, present)
      return
    }
    if (isPlain) {
      this.#writer.u32(1)
      writeItem(this.#writer, first)
    }
    const content = this.#writtenSpan()
    const record = present === NONE ? this.#records.add(this.#name, range, content) : present
    if (present !== NONE && (isPlain || !wasObject)) this.#records.replace(record, content)
    if (isPlain) return
    this.#objects.set(record, entry)
    this.#objectBytes += entry.bytes
  }

  /** The only item of a plain key. It is valid until the next call. */
  #itemOf(record: RecordNumber): PlainItem {
    this.#records.readItem(record, this.#present)
    return this.#present
  }

  #entryOf(record: RecordNumber): Entry {
    const entry = this.#records.isBare(record) ? this.#objects.get(record) : undefined
    if (entry !== undefined) return entry
    const reader = this.#readerOf(record, 0)
    return plainEntry(reader.text(), reader.text(), reader)
  }

  #readerOf(record: RecordNumber, skipped: number): ByteReader {
    const { bytes, start, end } = this.#records.spanOf(record)
    return new ByteReader(bytes, start + skipped, end)
  }

  #nameOf(map: string, key: string): Name {
    const writer = this.#writer
    writer.length = 0
    writer.text(map)
    writer.text(key)
    const name = this.#name
    name.bytes = writer.bytes
    name.view = writer.view
    name.end = writer.length
    name.hash = 0
    return name
  }

  #writtenSpan(): Span {
    this.#written.bytes = this.#writer.bytes
    this.#written.end = this.#writer.length
    return this.#written
  }
}

/** Removes and reports the items that have these dots. */
function remove(entry: Entry, dots: readonly Dot[], report: (item: EventualItem) => void): void {
  const { items, index } = entry
  if (dots.length <= FEW_DOTS) {
    for (const dot of dots) {
      const at = index?.find(entry.items, dot) ?? finderOf(entry.items, 1)(dot)
      if (at < 0) continue
      report(required(entry.items[at], 'an item'))
      entry.items = entry.items.toSpliced(at, 1)
      index?.removed(at)
    }
    return
  }
  const find = finderOf(dots, items.length)
  const stays = items.map((item) => find(item) < 0)
  entry.items = items.filter((item, at) => {
    if (stays[at] !== true) report(item)
    return stays[at]
  })
  index?.filter(stays)
}

/** Reads what follows the name in the record of a plain key. */
function plainEntry(map: string, key: string, reader: ByteReader): Entry {
  reader.u32()
  const item = readItem(reader)
  return { map, key, items: [item], nonMembers: item.kind === KIND.member ? [] : [item], bytes: bytesOfItem(item) }
}

/** Returns the item with a value that is no view of other bytes. */
export function copied(item: EventualItem): EventualItem {
  const { life, number, kind, path, stamp, value, count } = item
  return { life, number, kind, path, stamp, value: value.length === 0 ? NO_BYTES : value.slice(), count }
}

/** The item that counts among values of which the newest wins, and deletions of them. */
export function newestOf(items: readonly EventualItem[]): EventualItem | undefined {
  let newest: EventualItem | undefined
  for (const item of items) {
    if (item.kind !== KIND.newest && item.kind !== KIND.deletion) continue
    if (newest === undefined || isNewer(item, newest)) newest = item
  }
  return newest
}

/** Whether `item` wins over `other`. Equal stamps are decided by the dots, in the same way on all replicas. */
export function isNewer(item: EventualItem, other: EventualItem): boolean {
  return (item.stamp - other.stamp || compareDots(item, other)) > 0
}
