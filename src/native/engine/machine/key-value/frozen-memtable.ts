/** The content of a map at one moment, which a snapshot or an image reads while the map goes on changing. */

import { assert } from '../../../../base/assert.ts'
import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import { type ExpiryTime, NO_EXPIRY } from '../../../format/command/key.ts'
import { bitsBytesOf, hasBit, setBit, withRoom } from '../../records/cold-slabs.ts'
import type { KeyIndex } from '../../records/key-index.ts'
import type { KeyTable } from '../../records/key-table.ts'
import { MOST_PREFETCHED, type Prefetch } from '../../records/prefetch.ts'
import { expiryOf, type RecordExpiries } from '../../records/record-expiries.ts'
import {
  ABSENT,
  NONE,
  packRecord,
  RECORD_WORDS,
  type RecordNumber,
  type RecordStore,
  type Version,
} from '../../records/record-store.ts'
import type { ValueArena } from '../../records/value-arena.ts'

/** A cursor reads records of up to this size from the disk into one buffer. New buffers would cause garbage collections. */
const BUFFER_BYTES = 1024

/** Stands for a record that did not exist in a generation. It has no memory of its own. */
const MISSING: Version = { revision: 0, address: 0, keyLength: 0, valueLength: ABSENT, expiresAt: NO_EXPIRY }

/** The parts of a memtable that its frozen generations share. */
export interface MemtableContent {
  readonly records: RecordStore
  readonly expiries: RecordExpiries
  readonly table: KeyTable
  readonly index: KeyIndex
  readonly values: ValueArena
  readonly prefetch: Prefetch
  /** See `Salvage`. */
  salvage(): { keyAfter(error: unknown, record: RecordNumber): Uint8Array; lostValueOf(key: Uint8Array): Uint8Array }
}

/** A record whose key and value lie in the memtable's memory. It is valid until the next record or the next write. */
export interface FrozenRecord {
  readonly key: Span
  readonly value: Span
  revision: number
  expiresAt: ExpiryTime
}

/**
 * A *generation*: the state of a memtable at one moment, which stays readable while the memtable changes. Freezing
 * copies nothing. The first later write to a record gives the old version to the newest generation, and older
 * generations find it there. Keys that are deleted meanwhile keep their place in the index. A record that is newer than
 * a generation, and has no older version, was absent in that generation; see `omit` for others.
 */
export class FrozenMemtable {
  readonly revision: number
  readonly content: MemtableContent
  /** Whether any key of the generation has an expiry. */
  readonly expires: boolean
  readonly #generations: FrozenMemtable[]
  readonly #released: () => void
  readonly #before: RecordMap<Version> = new RecordMap()
  /** A bit for each record of `#before`, which spares an image a search for each of the others. */
  #changed: Uint8Array = NO_BYTES
  readonly #postponed: number
  #isReleased = false

  /** @param generations all generations that are not released, oldest first; the caller appends this one */
  constructor(generations: FrozenMemtable[], content: MemtableContent, revision: number, released: () => void) {
    this.revision = revision
    this.#generations = generations
    this.content = content
    this.expires = content.expiries.size > 0
    this.#postponed = content.expiries.postponed
    this.#released = released
  }

  /** Keeps the old version of a record that is about to be overwritten, or frees it if nobody needs it. */
  preserve(record: RecordNumber, version: Version): void {
    const isOlder = version.revision <= this.revision
    if (isOlder && !this.#before.has(record)) this.#keep(record, version)
    else this.#free(version)
    if (!isOlder) this.omit(record)
  }

  /**
   * Notes that a record did not exist when the table was frozen. Its revision does not always tell: a record that is
   * copied from another shard keeps its old one.
   */
  omit(record: RecordNumber): void {
    if (!this.#before.has(record)) this.#keep(record, MISSING)
  }

  #keep(record: RecordNumber, version: Version): void {
    this.#before.set(record, version)
    this.#changed = withRoom(this.#changed, bitsBytesOf(record + 1))
    setBit(this.#changed, record)
  }

  /** Writes what `versionOf` returns for the records [from, until), like `packRecord`. */
  pack(from: RecordNumber, until: RecordNumber, words: Int32Array): void {
    this.content.records.pack(from, until, words)
    for (const generation of this.#generations.slice(this.#generations.indexOf(this))) {
      const changed = generation.#changed
      const end = Math.min(until, 8 * changed.length)
      for (let record = from; record < end; record++)
        if (hasBit(changed, record)) packRecord(this.versionOf(record), words, (record - from) * RECORD_WORDS)
    }
  }

  /**
   * Returns a cursor over the records as they were when the table was frozen, in the order of keys. Each call returns
   * the next record, in the same object, and undefined at the end. The memtable may change between the calls.
   */
  cursor(): () => FrozenRecord | undefined {
    const { index, prefetch } = this.content
    const found = { key: spanOf(NO_BYTES), value: spanOf(NO_BYTES), revision: 0, expiresAt: NO_EXPIRY }
    const buffer = new Uint8Array(BUFFER_BYTES)
    let position = index.seek(found.key)
    let { version } = index
    let record = NONE
    let calls = 0
    return () => {
      assert(!this.#isReleased, 'a frozen generation is read before it is released')
      if (version !== index.version) {
        position = index.seek(record === NONE ? found.key : this.#keyOf(record))
        if (record !== NONE) index.next(position)
        version = index.version
      }
      if (calls++ % MOST_PREFETCHED === 0) prefetch.loadAfter(index, position)
      for (let next = index.next(position); next !== NONE; next = index.next(position)) {
        if (!this.#read(next, found, buffer)) continue
        record = next
        return found
      }
      return undefined
    }
  }

  /**
   * Releases the generation: frees the versions that only it needed, and passes the others on to the next older
   * generation.
   */
  release(): void {
    if (this.#isReleased) return
    this.#isReleased = true
    const at = this.#generations.indexOf(this)
    const older = this.#generations[at - 1]
    for (const [record, version] of this.#before) {
      if (older === undefined) this.#free(version)
      else older.preserve(record, version)
    }
    this.#before.clear()
    this.#generations.splice(at, 1)
    this.#released()
  }

  versionBefore(record: RecordNumber): Version | undefined {
    return this.#before.get(record)
  }

  #free({ address, valueLength }: Version): void {
    if (valueLength === ABSENT) return
    this.content.values.free(address)
  }

  /** Reads a record into `found`. Returns false if the record was absent in this generation. */
  #read(record: RecordNumber, found: FrozenRecord, buffer: Uint8Array): boolean {
    const { values } = this.content
    const { revision, address, keyLength, valueLength, expiresAt } = this.versionOf(record)
    if (valueLength === ABSENT || revision > this.revision) return false
    const { key, value } = found
    try {
      key.bytes = values.pass(address, buffer)
      key.start = values.startOf(address)
      key.end = key.start + keyLength
      value.bytes = key.bytes
      value.start = key.end
      value.end = key.end + valueLength
    } catch (error) {
      const salvage = this.content.salvage()
      Object.assign(key, spanOf(salvage.keyAfter(error, record)))
      Object.assign(value, spanOf(salvage.lostValueOf(key.bytes)))
    }
    found.revision = revision
    found.expiresAt = expiryOf(expiresAt, this.#postponed)
    return true
  }

  expiryOf(record: RecordNumber): ExpiryTime {
    return expiryOf(this.versionOf(record).expiresAt, this.#postponed)
  }

  /** The version of a record in this generation, unless it is absent or has a later revision. */
  versionOf(record: RecordNumber): Version {
    for (let at = this.#generations.indexOf(this); at < this.#generations.length; at++) {
      const version = this.#generations[at]?.versionBefore(record)
      if (version !== undefined) return version
    }
    const { records, expiries } = this.content
    return {
      revision: records.revision(record),
      address: records.address(record),
      keyLength: records.keyLength(record),
      valueLength: records.valueLength(record),
      expiresAt: expiries.stored(record),
    }
  }

  /** The key at its current address, which the index uses. */
  #keyOf(record: RecordNumber): Span {
    const { records, values } = this.content
    try {
      return values.head(records.address(record), records.keyLength(record), spanOf(NO_BYTES))
    } catch (error) {
      return spanOf(this.content.salvage().keyAfter(error, record))
    }
  }
}

/** How many neighbouring records share a `Map`. V8 limits each to 2^24 entries. */
const SPAN = 2 ** 22

/** A value for each of any number of records, beyond the limit of one `Map`. */
export class RecordMap<Value> {
  readonly #maps: (Map<RecordNumber, Value> | undefined)[] = []
  readonly #span: number

  constructor(span: number = SPAN) {
    this.#span = span
  }

  get(record: RecordNumber): Value | undefined {
    return this.#maps[this.#placeOf(record)]?.get(record)
  }

  has(record: RecordNumber): boolean {
    return this.#maps[this.#placeOf(record)]?.has(record) === true
  }

  set(record: RecordNumber, value: Value): void {
    const at = this.#placeOf(record)
    this.#maps[at] ??= new Map()
    this.#maps[at].set(record, value)
  }

  delete(record: RecordNumber): void {
    this.#maps[this.#placeOf(record)]?.delete(record)
  }

  clear(): void {
    this.#maps.length = 0
  }

  *[Symbol.iterator](): Generator<readonly [RecordNumber, Value]> {
    for (const map of this.#maps) yield* map ?? []
  }

  #placeOf(record: RecordNumber): number {
    return Math.floor(record / this.#span)
  }
}
