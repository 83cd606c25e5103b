/** A memtable is an ordered map from keys to values in memory. It can be frozen while writes go on. */

import { assert } from '../../../../base/assert.ts'
import { type ByteReader, type ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { bytesIn, compareSpans, copySpan, isEqualSpan, type Span, spanOf } from '../../../../base/binary/span.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type ExpiryTime, NO_EXPIRY } from '../../../format/command/key.ts'
import { type ColdStore, isDamagedBlock } from '../../records/cold-store.ts'
import type { Key } from '../../records/key.ts'
import type { KeyHash } from '../../records/key-hash.ts'
import { KeyIndex } from '../../records/key-index.ts'
import { KeyTable } from '../../records/key-table.ts'
import { MOST_PREFETCHED, Prefetch } from '../../records/prefetch.ts'
import { RecordExpiries } from '../../records/record-expiries.ts'
import { ABSENT, NONE, type RecordNumber, RecordStore } from '../../records/record-store.ts'
import { RecordUses } from '../../records/record-uses.ts'
import { REGIONS } from '../../records/slab.ts'
import { ValueArena } from '../../records/value-arena.ts'
import { FrozenMemtable, type MemtableContent, RecordMap } from './frozen-memtable.ts'
import { ImageReader, imageBytesOf, type NextBlock } from './image.ts'
import { Salvage, type SalvagedMap } from './salvage.ts'
import { capacityFor, WriteBuffer } from './write-buffer.ts'

/**
 * Lower than all revisions. It is not -1, because V8 discards the optimized code of a class when a field that had a small
 * integer gets a large number.
 */
const NOT_FROZEN = Number.NEGATIVE_INFINITY

/** A snapshot has two lengths and a revision for each record. */
const SAVED_FIELD_BYTES = 16

/** The image of a small table may have so many bytes of slabs that are still nearly empty. */
const FIRST_SLABS_BYTES = 8192

/** Takes each small record that `read` loads from the disk. */
const READ_BUFFER: Uint8Array = new Uint8Array(1024)

/** A range of keys in [from, until); an empty `until` means the end. */
export interface Range {
  readonly from: Span
  readonly until: Span
}

/** A record of a snapshot. The table sets the hash of its key. */
export interface LoadedRecord {
  readonly key: Key
  revision: number
  readonly value: Span
  expiresAt: ExpiryTime
}

/**
 * The table of a map. It has no JavaScript object for a key or a value, so that the garbage collector has nothing to do
 * with them:
 *
 * - `records` has the fields of each key, in rows.
 * - `values` has the bytes: for each record its key, directly followed by its value.
 * - `table` finds single keys. `index` serves scans, and changes only when a key is added or removed.
 * - `expiries` has the times at which keys expire. The table itself treats an expired key like any other.
 * - `buffer` has the newest writes of a large table. Each method that finds records executes them first.
 *
 * Values are copied, because a view would keep the whole log entry, and the network's buffer around it, in memory.
 */
export class Memtable {
  /** A `clear` has deleted the records up to this revision. They stay until the feed of the map has sent them. */
  cleared: number = Number.NEGATIVE_INFINITY
  readonly #hash: KeyHash
  readonly #keyChanged: (key: Uint8Array) => void
  readonly #records: RecordStore
  readonly #values: ValueArena
  readonly #map: SalvagedMap | undefined
  /** Undefined until the table meets damage. */
  #salvage: Salvage | undefined
  #prefetch: Prefetch | undefined
  #buffer: WriteBuffer | undefined
  /** Reads the image that the table is loading. */
  #image: ImageReader | undefined
  /** How many records call `keyChanged` at their next change. */
  #reported = 0
  readonly #table: KeyTable = new KeyTable((record, key) => this.#hasKey(record, key))
  readonly #index: KeyIndex = new KeyIndex((record) => this.#keyOf(record))
  readonly #expiries: RecordExpiries = new RecordExpiries((one, other) => this.#precedes(one, other))
  /** Undefined until `uses` is called. */
  #uses: RecordUses | undefined = undefined
  /** Deleted records that keep their place in the index while a frozen generation needs them. */
  readonly #deleted: RecordMap<true> = new RecordMap()
  /** Oldest first. */
  readonly #frozen: FrozenMemtable[] = []
  /** The revision of the newest frozen generation. */
  #frozenRevision: number = NOT_FROZEN
  #size = 0
  #bytes = 0
  #isDiscarded = false
  // The span of each key that is read. One object is reused.
  readonly #key: Span = { bytes: new Uint8Array(0), start: 0, end: 0 }

  /**
   * An empty table.
   *
   * @param hash the hash function for all keys of this table
   * @param keyChanged is called once for each `reportNextChange`, when the key is next written or deleted
   * @param cold takes keys and values that do not fit into memory
   * @param map tells what to do about damage in the cold store. Default: reads throw.
   */
  constructor(hash: KeyHash, keyChanged: (key: Uint8Array) => void = () => {}, cold?: ColdStore, map?: SalvagedMap) {
    this.#map = map
    this.#hash = hash
    this.#keyChanged = keyChanged
    this.#records = new RecordStore(cold)
    this.#values = new ValueArena(cold)
  }

  get size(): number {
    this.#drain()
    return this.#size
  }

  /** The size of all present keys and their values. */
  get bytes(): number {
    this.#drain()
    return this.#bytes
  }

  /** About the size of the table in a snapshot. Omits the buffered writes, because executing them can fail. */
  get savedBytes(): number {
    return this.#bytes + SAVED_FIELD_BYTES * this.#size
  }

  /** About the size of the table's image. */
  get imageBytes(): number {
    return imageBytesOf(this.#records, this.#values, this.#size)
  }

  /** Whether snapshots should have the table as an image. After many deletions, that would mostly copy empty slots. */
  get isImage(): boolean {
    return this.coldBytes > 0 && this.imageBytes <= 2 * this.savedBytes + FIRST_SLABS_BYTES
  }

  /** The memory for keys and values in bytes, including those of frozen generations. */
  get valueBytes(): number {
    return this.#values.size
  }

  /** The size of the keys and values in the cold store. */
  get coldBytes(): number {
    return this.#values.coldBytes
  }

  /** Whether any key has an expiry. */
  get expires(): boolean {
    return this.#expiries.size > 0
  }

  /** The record that expires first, the same on all replicas; {@link NONE} if none expires. */
  get firstToExpire(): RecordNumber {
    return this.#expiries.first
  }

  isCleared(record: RecordNumber): boolean {
    return this.cleared > 0 && this.revisionOf(record) <= this.cleared
  }

  /** The number of records that are not cleared. */
  get uncleared(): number {
    let count = this.cleared > 0 ? 0 : this.size
    const all = { from: spanOf(NO_BYTES), until: spanOf(NO_BYTES) }
    if (this.cleared > 0) this.scan(all, false, (record) => this.isCleared(record) || ++count > 0)
    return count
  }

  /** Whether a record counts as absent: it has expired by this time, or was cleared. */
  isGone(record: RecordNumber, time: number): boolean {
    const expiresAt = this.expiryOf(record)
    return (expiresAt !== NO_EXPIRY && expiresAt <= time) || this.isCleared(record)
  }

  expiryOf(record: RecordNumber): ExpiryTime {
    return this.#expiries.of(record)
  }

  /** Lets all keys expire later. Frozen generations keep their expiries. */
  postpone(by: LeaderMicros): void {
    this.#expiries.postponed += by
  }

  get notesUses(): boolean {
    return this.#uses !== undefined
  }

  /** Notes a read, if the table notes uses. A write counts as a use by itself. */
  use(record: RecordNumber, time: LeaderMicros): void {
    this.#uses?.use(record, time)
  }

  /**
   * Returns the records in the order of their last use. Before the first call, only writes count. A large table needs
   * several calls until the order has all its records.
   */
  uses(): RecordUses {
    this.#drain()
    this.#uses ??= new RecordUses(this.#records)
    this.#uses.advance()
    return this.#uses
  }

  /** Moves keys and values to the cold store; see `ValueArena.evict`. */
  evict(bytes: number, withKeys = false): number {
    return this.#values.evict(bytes, withKeys)
  }

  /** See `Machine.evacuate`. */
  evacuate(): void {
    this.#drain()
    if (this.coldBytes > 0) this.#salvager().evacuate()
  }

  /**
   * Deletes everything from the cold store, once no frozen generation needs it. The table must not be used any more.
   */
  discard(): void {
    this.#isDiscarded = true
    this.#buffer = undefined
    if (this.#frozen.length === 0) this.#values.discard()
  }

  /** Finds the record of a present key; {@link NONE} when the key is absent. */
  find(key: Key): RecordNumber {
    this.#drain()
    const record = this.#find(key)
    return record === NONE || this.#records.valueLength(record) === ABSENT ? NONE : record
  }

  /**
   * Like `find`, and points the span to the key's value, which is valid until the next call of any memtable. This compares
   * the key that lies before the value, so a record on the disk needs no other access to the memory.
   */
  read(key: Key, value: Span): RecordNumber {
    this.#drain()
    try {
      return this.#read(key, value)
    } catch (error) {
      if (!isDamagedBlock(error)) throw error
      const record = this.find(key)
      if (record !== NONE) Object.assign(value, spanOf(this.valueOf(record)))
      return record
    }
  }

  #read(key: Key, value: Span): RecordNumber {
    let record = this.#table.guess(key.hash)
    if (record !== NONE && !isEqualSpan(this.#load(record, value), key)) {
      record = this.#table.find(key)
      if (record !== NONE) this.#load(record, value)
    }
    const length = record === NONE ? ABSENT : this.#records.valueLength(record)
    if (length === ABSENT) return NONE
    value.start = value.end
    value.end += length
    return record
  }

  /** Prepares a `read` of this key; see `ColdStore.preload`. */
  preload(key: Key, done: () => void): boolean {
    this.#drain()
    const record = this.#table.guess(key.hash)
    return record !== NONE && this.#values.preload(this.#records.address(record), done)
  }

  revisionOf(record: RecordNumber): number {
    return this.#records.revision(record)
  }

  /** Returns the key of a record, as a view that is valid until the next write. */
  keyOf(record: RecordNumber): Uint8Array {
    const { bytes, start, end } = this.#keyOf(record)
    return bytes.subarray(start, end)
  }

  /** Writes the key of a record like `ByteWriter.blob`, without a view of it. */
  writeKey(record: RecordNumber, writer: ByteWriter): void {
    writer.span(this.#keyOf(record))
  }

  /** Returns the value of a present record, as a view that is valid until the next write. */
  valueOf(record: RecordNumber): Uint8Array {
    const start = this.#records.keyLength(record)
    const address = this.#records.address(record)
    const from = this.#values.startOf(address) + start
    try {
      return this.#values.bytesAt(address).subarray(from, from + this.#records.valueLength(record))
    } catch (error) {
      return this.#salvager().lostValueOf(this.#salvager().keyAfter(error, record))
    }
  }

  /** The size of the key and the value of a present record. */
  lengthOf(record: RecordNumber): number {
    return this.#records.keyLength(record) + this.#records.valueLength(record)
  }

  /** Makes the next write or delete of the record call `keyChanged`. */
  reportNextChange(record: RecordNumber): void {
    if (!this.#records.isReported(record)) this.#reported++
    this.#records.setReported(record, true)
  }

  /**
   * Writes a key. Copies key and value. `revision` is higher than all earlier ones, unless the key is copied from another
   * shard or from a backup.
   */
  set(key: Key, value: Span, revision: number, expiresAt: ExpiryTime = NO_EXPIRY): void {
    this.#drain()
    this.#set(key, value, revision, expiresAt)
  }

  /**
   * Like `set`, but faster for a large table whose next call is probably another such write. No caller can tell the
   * difference.
   */
  setLazily(key: Key, value: Span, revision: number): void {
    const capacity = capacityFor(key.end - key.start + value.end - value.start, this.#size, this.#bytes)
    // `keyChanged` must be called at once, an expiry must go at once, and a whole buffer must not wait for the disk.
    const mayWait = capacity > 0 && this.#reported === 0 && !this.expires && this.#values.hasHeads
    if (!mayWait || !this.#bufferOf(capacity).add(key, value, revision)) this.set(key, value, revision)
  }

  /** Returns a buffer with at least this capacity. */
  #bufferOf(capacity: number): WriteBuffer {
    if (this.#buffer !== undefined && this.#buffer.capacity >= capacity) return this.#buffer
    assert(this.#buffer?.isEmpty !== false, 'a table grows only when its buffer is drained')
    this.#buffer = new WriteBuffer(capacity)
    return this.#buffer
  }

  #drain(): void {
    if (this.#buffer?.isEmpty === false) this.#buffer.drain(this.#prefetcher(), this.#set)
  }

  readonly #set = (key: Key, value: Span, revision: number, expiresAt: ExpiryTime = NO_EXPIRY): void => {
    const found = this.#find(key)
    const record = found === NONE ? this.#create(key) : found
    const isOld = revision <= this.#frozenRevision
    if (isOld && (found === NONE || !this.#isNeededByFrozen(found))) this.#frozen.at(-1)?.omit(record)
    const isNew = found === NONE || this.#records.valueLength(found) === ABSENT
    this.#bytes += value.end - value.start + (isNew ? key.end - key.start : -this.#records.valueLength(found))
    if (found === NONE) this.#write(record, key, value)
    else this.#overwrite(record, key, value)
    this.#records.setRevision(record, revision)
    this.#setExpiry(record, expiresAt)
    this.#uses?.use(record, revision)
    // Insert a new key into the index last, because the index reads keys through the records.
    if (found !== NONE) return
    this.#table.add(key.hash, record)
    this.#index.insert(record)
  }

  /** Fills a new table with records whose keys ascend, as those of a snapshot do. This takes no search. */
  append(records: readonly LoadedRecord[]): void {
    const prefetch = this.#size < MOST_PREFETCHED ? undefined : this.#prefetcher()
    for (const { key } of records) {
      key.hash = this.#hash.of(key)
      prefetch?.add(key.hash)
    }
    prefetch?.loadSlots()
    for (const { key, value, revision, expiresAt } of records) {
      const record = this.#create(key)
      this.#bytes += key.end - key.start + value.end - value.start
      this.#records.setValue(record, this.#values.putWithHead(key, value), value.end - value.start)
      this.#records.setRevision(record, revision)
      this.#table.add(key.hash, record)
      this.#index.push(record, key)
      this.#setExpiry(record, expiresAt)
    }
  }

  #setExpiry(record: RecordNumber, expiresAt: ExpiryTime): void {
    this.#expiries.set(record, expiresAt)
    this.#values.isFleeting = this.expires
  }

  /** Loads the next part of an image into a new table with the image's hash function. Returns true after the last. */
  loadImage(part: ByteReader, blocks: NextBlock): boolean {
    this.#image ??= new ImageReader(this.#content())
    const totals = this.#image.load(part, blocks)
    if (totals === undefined) return false
    this.#image = undefined
    this.#size = totals.size
    this.#bytes = totals.bytes
    return true
  }

  /** Deletes a record, whose key must exist. */
  delete(record: RecordNumber, revision: number): void {
    assert(this.#records.valueLength(record) !== ABSENT, 'a record to delete is present')
    this.#report(record)
    this.#size--
    this.#bytes -= this.lengthOf(record)
    const isKept = this.#frozen.length > 0 && (this.#isNeededByFrozen(record) || this.#hasOlderVersion(record))
    if (isKept) this.#strip(record)
    this.#expiries.set(record, NO_EXPIRY)
    this.#uses?.forget(record)
    if (!isKept) {
      this.#remove(record)
      return
    }
    this.#records.setRevision(record, revision)
    this.#deleted.set(record, true)
  }

  /** Calls `visit` with each present record in the order of keys, until it returns false. `visit` must not write. */
  scan(range: Range, reverse: boolean, visit: (record: RecordNumber) => boolean): void {
    this.#drain()
    if (reverse) this.#scanBack(range, visit)
    else this.#scanForth(range, visit)
  }

  /**
   * Freezes the table: keeps this state readable while writes go on; `revision` is that of the newest change. Release
   * the result after use.
   */
  freeze(revision: number): FrozenMemtable {
    this.#drain()
    const frozen = new FrozenMemtable(this.#frozen, this.#content(), revision, () => this.#thaw())
    this.#frozen.push(frozen)
    this.#frozenRevision = revision
    return frozen
  }

  #content(): MemtableContent {
    const prefetch = this.#prefetcher()
    return {
      records: this.#records,
      expiries: this.#expiries,
      table: this.#table,
      index: this.#index,
      values: this.#values,
      prefetch,
      salvage: () => this.#salvager(),
    }
  }

  #salvager(): Salvage {
    this.#salvage ??= new Salvage({
      ...(this.#map ?? { name: '', policy: undefined }),
      ...this.#content(),
      hash: this.#hash,
      keyOf: (record) => this.keyOf(record),
      valueAt: (record) => this.valueOf(record),
      move: (record, key, value) => {
        this.#bytes += value.end - value.start - this.#records.valueLength(record)
        this.#release(record)
        this.#write(record, key, value)
      },
      dropping: (record) => {
        this.#size--
        this.#bytes -= this.lengthOf(record)
      },
    })
    return this.#salvage
  }

  /** Finds a record, also of a deleted key. A key whose bytes were lost returns when a command names it. */
  #find(key: Key): RecordNumber {
    const record = this.#table.find(key)
    const lost = record === NONE ? this.#salvage?.recognize(key) : undefined
    if (lost === undefined) return record
    this.#set(key, spanOf(this.#salvager().lostValueOf(bytesIn(key))), lost.revision, lost.expiresAt)
    return this.#table.find(key)
  }

  /** Orders records with the same expiry. Only those that were copied from different shards can have the same revision. */
  #precedes(one: RecordNumber, other: RecordNumber): boolean {
    const difference = this.revisionOf(one) - this.revisionOf(other)
    return (difference || compareSpans(spanOf(new Uint8Array(this.keyOf(one))), this.#keyOf(other))) < 0
  }

  #prefetcher(): Prefetch {
    this.#prefetch ??= new Prefetch(this.#table, this.#records, this.#values)
    return this.#prefetch
  }

  #scanForth(range: Range, visit: (record: RecordNumber) => boolean): void {
    const position = this.#index.seek(range.from)
    const until = this.#endOf(range)
    for (let record = this.#index.next(position); record !== NONE; record = this.#index.next(position)) {
      const isBeyond = position.leaf > until.leaf || (position.leaf === until.leaf && position.slot > until.slot)
      if (isBeyond || (this.#records.valueLength(record) !== ABSENT && !visit(record))) return
    }
  }

  #scanBack(range: Range, visit: (record: RecordNumber) => boolean): void {
    const from = this.#index.seek(range.from)
    const position = this.#endOf(range)
    for (let record = this.#index.previous(position); record !== NONE; record = this.#index.previous(position)) {
      const isBefore = position.leaf < from.leaf || (position.leaf === from.leaf && position.slot < from.slot)
      if (isBefore || (this.#records.valueLength(record) !== ABSENT && !visit(record))) return
    }
  }

  #endOf({ until }: Range): ReturnType<KeyIndex['end']> {
    return until.start === until.end ? this.#index.end() : this.#index.seek(until)
  }

  #keyOf(record: RecordNumber): Span {
    try {
      return this.#values.head(this.#records.address(record), this.#records.keyLength(record), this.#key)
    } catch (error) {
      return spanOf(this.#salvager().keyAfter(error, record))
    }
  }

  #hasKey(record: RecordNumber, key: Span): boolean {
    const records = this.#records
    try {
      return records.keyLength(record) === key.end - key.start && this.#values.beginsWith(records.address(record), key)
    } catch (error) {
      return isEqualSpan(spanOf(this.#salvager().keyAfter(error, record)), key)
    }
  }

  /** Points the span to the key of a record, in bytes that have its value too. */
  #load(record: RecordNumber, span: Span): Span {
    const address = this.#records.address(record)
    span.bytes = this.#values.bytesAt(address, READ_BUFFER)
    span.start = this.#values.startOf(address)
    span.end = span.start + this.#records.keyLength(record)
    return span
  }

  #create(key: Key): RecordNumber {
    const record = this.#records.add()
    this.#records.setKeyLength(record, key.end - key.start)
    this.#size++
    return record
  }

  #report(record: RecordNumber): void {
    if (!this.#records.isReported(record)) return
    this.#records.setReported(record, false)
    assert(this.#reported > 0, 'each reported record was counted')
    this.#reported--
    this.#keyChanged(this.keyOf(record))
  }

  #overwrite(record: RecordNumber, key: Key, value: Span): void {
    this.#report(record)
    const address = this.#records.address(record)
    const keyLength = key.end - key.start
    const present = this.#records.valueLength(record)
    const length = value.end - value.start
    if (present === ABSENT) {
      this.#deleted.delete(record)
      this.#size++
    }
    if (this.#isNeededByFrozen(record)) this.#preserve(record)
    else if (this.#values.fits(address, keyLength + Math.max(present, 0), keyLength + length)) {
      copySpan(value, this.#values.bytesAt(address), this.#values.startOf(address) + keyLength)
      if (length < present) this.#values.clearAfter(address, keyLength + length)
      this.#records.setValue(record, address, length)
      return
    } else this.#values.free(address)
    this.#write(record, key, value)
  }

  /** Stores the key and the value of a record at a new address. */
  #write(record: RecordNumber, key: Span, value: Span): void {
    const region = this.#values.hasEvicted ? this.#index.partOf(key, REGIONS) : 0
    this.#records.setValue(record, this.#values.putWithHead(key, value, region), value.end - value.start)
  }

  /** Removes the value of a record, and keeps only the key. */
  #strip(record: RecordNumber): void {
    const key = this.#keyOf(record)
    const keyLength = key.end - key.start
    const address = this.#values.allocate(keyLength, keyLength)
    copySpan(key, this.#values.bytesAt(address), this.#values.startOf(address))
    this.#values.clearAfter(address, keyLength)
    this.#release(record)
    this.#records.setValue(record, address, ABSENT)
  }

  /** Gives up the present address of a record. */
  #release(record: RecordNumber): void {
    if (this.#isNeededByFrozen(record)) this.#preserve(record)
    else this.#values.free(this.#records.address(record))
  }

  #remove(record: RecordNumber): void {
    const key = this.#keyOf(record)
    const hash = this.#hash.of(key)
    // The index reads the key again, and only the hash table can prove a damaged key.
    this.#index.remove(record, { ...key })
    this.#table.remove(hash, record)
    this.#values.free(this.#records.address(record))
    this.#records.remove(record)
  }

  /** Whether a frozen generation still needs the current version of the record. */
  #isNeededByFrozen(record: RecordNumber): boolean {
    return this.#records.revision(record) <= this.#frozenRevision && this.#records.valueLength(record) !== ABSENT
  }

  #hasOlderVersion(record: RecordNumber): boolean {
    return this.#frozen.some((generation) => generation.versionBefore(record) !== undefined)
  }

  /** Passes the current key and value of a record on to the newest frozen generation. */
  #preserve(record: RecordNumber): void {
    this.#frozen.at(-1)?.preserve(record, {
      revision: this.#records.revision(record),
      address: this.#records.address(record),
      keyLength: this.#records.keyLength(record),
      valueLength: this.#records.valueLength(record),
      expiresAt: this.#expiries.stored(record),
    })
  }

  /** Cleans up after a frozen generation was released. */
  #thaw(): void {
    for (const [record] of this.#deleted) {
      if (this.#hasOlderVersion(record)) continue
      this.#deleted.delete(record)
      this.#remove(record)
    }
    if (this.#frozen.length > 0) return
    this.#frozenRevision = NOT_FROZEN
    if (this.#isDiscarded) this.#values.discard()
  }
}
