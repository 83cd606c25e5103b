/**
 * The keys of all maps of a replica: found by name, in order, and by their range of hashes. Each key has a record of
 * bytes, which begins with its name: the map and the key, as `writeChange` writes them.
 */

import { wordAt } from '../../../../base/binary/bytes.ts'
import { bytesIn, type Span, spanOf } from '../../../../base/binary/span.ts'
import { appendTo } from '../../../../base/collection/lists.ts'
import type { KeyHash } from '../../records/key-hash.ts'
import { KeyIndex } from '../../records/key-index.ts'
import { KeyTable } from '../../records/key-table.ts'
import { Prefetch } from '../../records/prefetch.ts'
import { NONE, type RecordNumber, RecordStore } from '../../records/record-store.ts'
import { ValueArena } from '../../records/value-arena.ts'
import { isNameAt, mapIn, type Name } from './name.ts'
import type { PlainItem } from './plain-change.ts'

const LENGTH_BYTES = 4

export class KeyRecords {
  readonly #hash: KeyHash
  readonly #records = new RecordStore()
  readonly #arena = new ValueArena()
  readonly #table = new KeyTable<Name>((record, name) => this.#hasName(record, name))
  readonly #prefetch = new Prefetch(this.#table, this.#records, this.#arena)
  readonly #orders = new Map<string, KeyIndex>()
  readonly #ranges = new Map<number, RecordNumber[]>()
  // These objects are reused for each key.
  readonly #span: Span = spanOf(new Uint8Array(0))
  /** The slab of the record that `find` has just found, and where its name ends. */
  #foundView: DataView = new DataView(new ArrayBuffer(0))
  #foundAt = 0
  /** The map of the last new record, which the next one probably has, too. */
  #map = ''
  /** All numbers of records are below this one. */
  #limit = 0
  /** The length of all records together. */
  bytes = 0

  constructor(hash: KeyHash) {
    this.#hash = hash
  }

  get maps(): readonly string[] {
    return [...this.#orders.keys()]
  }

  sizeOf(map: string): number {
    return this.#orders.get(map)?.size ?? 0
  }

  /** Announces that a name will be sought soon, and sets its hash. Several names are found faster that way. */
  expect(name: Name): void {
    name.hash = this.#hash.of(name, name.view)
    this.#prefetch.add(name.hash)
  }

  /** Finds the record of a name. Sets the name's hash, if that is 0. */
  find(name: Name): RecordNumber {
    this.#prefetch.load()
    if (name.hash === 0) name.hash = this.#hash.of(name)
    return this.#table.find(name)
  }

  /** Like `readItem`, for the record that `find` has just found. */
  readFound(item: PlainItem): void {
    item.read(this.#foundView, this.#foundAt)
  }

  /** Reads the item of a record that is not bare. */
  readItem(record: RecordNumber, item: PlainItem): void {
    item.read(this.#arena.dataViewAt(this.#records.address(record)), this.nameOf(record).end)
  }

  /** Adds a record for a name that `find` has not found. */
  add(name: Name, range: number, content: Span): RecordNumber {
    const { start, end, hash } = name
    this.#map = mapIn(name, this.#map)
    const record = this.#records.add()
    this.#limit = Math.max(this.#limit, record + 1)
    this.#records.setKeyLength(record, end - start)
    this.#records.setRevision(record, range)
    this.#write(record, this.#arena.allocate(content.end - content.start), content)
    this.#table.add(hash, record)
    this.#orderOf(this.#map).insert(record)
    appendTo(this.#ranges, range, record)
    return record
  }

  /** Gives a record other bytes, which begin with the same name, and lie outside of this table. */
  replace(record: RecordNumber, content: Span): void {
    const address = this.#records.address(record)
    const present = this.#lengthOf(record)
    const length = content.end - content.start
    if (length === present) {
      this.#arena.write(address, bytesIn(content))
      return
    }
    const fits = this.#arena.fits(address, present, length)
    if (!fits) this.#arena.free(address)
    this.bytes -= present
    this.#write(record, fits ? address : this.#arena.allocate(length), content)
  }

  remove(map: string, record: RecordNumber): void {
    const name = this.nameOf(record)
    const range = this.rangeOf(record)
    const inRange = this.#ranges.get(range) ?? []
    inRange.splice(inRange.indexOf(record), 1)
    if (inRange.length === 0) this.#ranges.delete(range)
    this.#table.remove(this.#hash.of(name), record)
    const order = this.#orderOf(map)
    order.remove(record, { ...this.#keyOf(record) })
    if (order.size === 0) this.#orders.delete(map)
    this.bytes -= this.#lengthOf(record)
    this.#arena.free(this.#records.address(record))
    this.#records.setKeyLength(record, 0)
    this.#records.remove(record)
  }

  /** The range of a record's key. These records have no revision, so the range takes its place. */
  rangeOf(record: RecordNumber): number {
    return this.#records.revision(record)
  }

  /** Whether the record has only the name of its key. */
  isBare(record: RecordNumber): boolean {
    return this.#records.valueLength(record) === 0
  }

  /** The name in a record. The span is valid until the next call of this table. */
  nameOf(record: RecordNumber): Span {
    const span = this.#span
    const address = this.#records.address(record)
    span.bytes = this.#arena.bytesAt(address)
    span.start = this.#arena.startOf(address)
    span.end = span.start + this.#records.keyLength(record)
    return span
  }

  /** The bytes of a record. The span is valid until the next call of this table. */
  spanOf(record: RecordNumber): Span {
    const span = this.nameOf(record)
    span.end += this.#records.valueLength(record)
    return span
  }

  /** Yields the records of a map in the order of their keys. The map must not change meanwhile. */
  *from(map: string, key: Span): Iterable<RecordNumber> {
    const order = this.#orders.get(map)
    if (order === undefined) return
    const position = order.seek(key)
    for (let record = order.next(position); record !== NONE; record = order.next(position)) yield record
  }

  inRange(range: number): readonly RecordNumber[] {
    return this.#ranges.get(range) ?? []
  }

  /** Yields each record that exists now, unless it is removed meanwhile, and some that are added meanwhile. */
  *all(): Iterable<RecordNumber> {
    for (let record = 0, limit = this.#limit; record < limit; record++) {
      if (this.#records.keyLength(record) > 0) yield record
    }
  }

  #hasName(record: RecordNumber, name: Name): boolean {
    const length = name.end - name.start
    const address = this.#records.address(record)
    const start = this.#arena.startOf(address)
    this.#foundView = this.#arena.dataViewAt(address)
    this.#foundAt = start + length
    return this.#records.keyLength(record) === length && isNameAt(name, this.#foundView, start)
  }

  #write(record: RecordNumber, address: number, content: Span): void {
    const length = content.end - content.start
    this.#arena.write(address, bytesIn(content))
    this.#records.setValue(record, address, length - this.#records.keyLength(record))
    this.bytes += length
  }

  #orderOf(map: string): KeyIndex {
    const known = this.#orders.get(map)
    if (known !== undefined) return known
    const order = new KeyIndex((record) => this.#keyOf(record))
    this.#orders.set(map, order)
    return order
  }

  #lengthOf(record: RecordNumber): number {
    return this.#records.keyLength(record) + this.#records.valueLength(record)
  }

  #keyOf(record: RecordNumber): Span {
    const span = this.nameOf(record)
    span.start += 2 * LENGTH_BYTES + wordAt(span.bytes, span.start)
    return span
  }
}
