/** The maps of a shard. Each change of a key has a revision. */

import { assert } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { isEqualSpan, type Span, spanOf } from '../../../../base/binary/span.ts'
import { readIntervals } from '../../../../base/key/key-interval.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { SortedNames } from '../../../../base/key/sorted-names.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND, expectEnd, type Outcome, readCondition, STATUS } from '../../../format/command/command.ts'
import { splicedLength, writeSpliced } from '../../../format/command/splice.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { emptyKey, type Key, keyOf, readKey } from '../../records/key.ts'
import { type HashSecret, KeyHash } from '../../records/key-hash.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import type { Announcement, Task } from '../table/table.ts'
import type { ChangeLog, NewChange } from './changes.ts'
import { type LoadedRecord, Memtable, type Range } from './memtable.ts'

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
/** The most keys whose deletions watches get one by one when a map is cleared. */
const ANNOUNCED_KEYS = 1000
/**
 * The latest time that becomes a revision. Revisions stay safe integers for centuries. A leader's clock beyond this
 * time is ignored.
 */
const LATEST_MICROS: LeaderMicros = 2 ** 53 - 2 ** 42

/** A map by its name. It has a table only while it has a key, except for the map that was emptied last. */
interface NamedMap {
  readonly name: string
  readonly encoded: Span
  table: Memtable | undefined
}

/** The maps of a shard. Invariant: `revision` is that of the newest change, and higher than all others. */
export class KeyValue {
  readonly #maps: Map<string, NamedMap> = new Map()
  /** The sorted names of the maps, from the first time on that somebody lists them. */
  #sorted: SortedNames | undefined
  readonly #changes: ChangeLog
  /** An image brings its own hash function. */
  #hash: KeyHash
  readonly #cold: ColdStore | undefined
  /** How many bytes the next maps have to move to the cold store. Negative after a map has moved more than its share. */
  #due = 0
  /** Called when a key for which `reportNextChange` was called is written or deleted. */
  keyChanged: (map: string, key: string) => void = () => {}
  /** Called instead of `keyChanged` when a map was cleared. */
  mapCleared: (map: string) => void = () => {}
  #revision = 0
  #isChecked = false
  /** The map that was emptied last. It keeps its table, so that filling it again does not allocate. */
  #emptied: NamedMap | undefined
  /** The map of the previous command, which is often that of the next one too. */
  #last: NamedMap = { name: '', encoded: spanOf(NO_BYTES), table: undefined }
  // The key of the present command. One object is reused, to avoid allocations.
  readonly #key: Key = emptyKey()
  readonly #value: Span = spanOf(NO_BYTES)
  readonly #change: NewChange = { kind: 0, map: '', bytes: NO_BYTES, start: 0, end: 0 }

  constructor(changes: ChangeLog, hash: KeyHash, cold?: ColdStore) {
    this.#changes = changes
    this.#hash = hash
    this.#cold = cold
  }

  get revision(): number {
    return this.#revision
  }

  get secret(): HashSecret {
    return this.#hash.secret
  }

  /** About the size of all maps in a snapshot. */
  get savedBytes(): number {
    let bytes = 0
    for (const { table } of this.#maps.values()) bytes += table?.savedBytes ?? 0
    return bytes
  }

  /** The size of the keys and values in the cold store. */
  get coldBytes(): number {
    let bytes = 0
    for (const { table } of this.#maps.values()) bytes += table?.coldBytes ?? 0
    return bytes
  }

  get hasKeys(): boolean {
    for (const { table } of this.#maps.values()) if (table !== undefined && table.size > 0) return true
    return false
  }

  /**
   * Moves about this many bytes of keys and values to the cold store, from each map in proportion to its size. Returns
   * how many have left the memory.
   */
  evict(bytes: number, withKeys: boolean): number {
    let total = 0
    for (const { table } of this.#maps.values()) total += table?.valueBytes ?? 0
    let moved = 0
    for (const { table } of this.#maps.values()) {
      if (table === undefined || table.valueBytes === 0) continue
      this.#due += (bytes * table.valueBytes) / total
      if (this.#due <= 0) continue
      const left = table.evict(this.#due, withKeys)
      this.#due -= left
      moved += left
    }
    this.#due = Math.min(this.#due, 0)
    return moved
  }

  /** Deletes everything from the cold store. The maps must not be used any more. */
  discard(): void {
    for (const { table } of this.#maps.values()) table?.discard()
  }

  maps(): readonly (readonly [string, Memtable])[] {
    const maps = [...this.#maps.values()].sort((a, b) => compareKeys(a.name, b.name))
    return maps.map((map) => [map.name, this.#tableOf(map)])
  }

  set(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = this.#condition(reader)
    const map = this.#readMap(reader)
    const start = reader.at
    this.#readKeyAndValue(reader, end)
    const present = demanded < 0 ? demanded : revisionIn(map, this.#key)
    if (present !== demanded) {
      outcome.status = STATUS.conflict
      outcome.revision = present
      return
    }
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    if (demanded < 0) this.#tableOf(map).setLazily(this.#key, this.#value, outcome.revision)
    else this.#tableOf(map).set(this.#key, this.#value, outcome.revision)
    this.#note(COMMAND.set, map.name, { bytes: reader.bytes, start, end })
  }

  delete(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = this.#condition(reader)
    const map = this.#readMap(reader)
    const start = reader.at
    readKey(reader, this.#key, this.#hash)
    expectEnd(reader, end)
    const present = revisionIn(map, this.#key)
    if (present === 0 || (demanded >= 0 && present !== demanded)) {
      const isConflict = demanded >= 0 && present !== demanded
      outcome.status = isConflict ? STATUS.conflict : STATUS.absent
      outcome.revision = isConflict ? present : this.#revision
      return
    }
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    const table = this.#tableOf(map)
    table.delete(table.find(this.#key), outcome.revision)
    if (table.size === 0) this.#dropEmpty(map)
    this.#note(COMMAND.delete, map.name, { bytes: reader.bytes, start, end })
  }

  /**
   * Executes the body of a `clear`, which must end at `end`. Drops the whole table at once, however large. Watches get
   * the deletion of each key, or end with `COMPACTED` if these are too many.
   */
  clear(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const map = this.#readMap(reader)
    expectEnd(reader, end)
    const { table } = map
    const size = table?.size ?? 0
    outcome.status = size === 0 ? STATUS.absent : STATUS.ok
    outcome.revision = size
    if (table === undefined || size === 0) return
    if (size <= ANNOUNCED_KEYS) this.#noteDeletions(map.name, table, time)
    else {
      this.revise(time)
      this.#changes.forget(map.name)
    }
    this.#drop(map)
    this.mapCleared(map.name)
  }

  splice(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = readCondition(reader)
    const map = this.#readMap(reader)
    const start = reader.at
    readKey(reader, this.#key, this.#hash)
    const hunks = reader.at
    const former = valueIn(map, this.#key)
    const present = revisionIn(map, this.#key)
    if (present !== demanded) {
      outcome.status = this.#isChecked ? STATUS.ok : STATUS.conflict
      outcome.revision = present
      return
    }
    const length = splicedLength(former.length, reader, end)
    // Watches get the whole new value, in the form in which a `set` has it.
    const written = new ByteWriter(hunks - start + 4 + length)
    written.raw(reader.bytes.subarray(start, hunks))
    written.u32(length)
    reader.at = hunks
    writeSpliced(written, former, reader, end)
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    const { bytes } = written
    this.#tableOf(map).set(this.#key, { bytes, start: bytes.length - length, end: bytes.length }, outcome.revision)
    this.#note(COMMAND.set, map.name, spanOf(bytes))
  }

  check({ kind, reader, end, outcome }: Task): void {
    const demanded = readCondition(reader)
    const map = this.#readMap(reader)
    if (kind === COMMAND.set) this.#readKeyAndValue(reader, end)
    else readKey(reader, this.#key, this.#hash)
    const present = demanded < 0 ? demanded : revisionIn(map, this.#key)
    if (kind !== COMMAND.splice) expectEnd(reader, end)
    else if (present === demanded) splicedLength(valueIn(map, this.#key).length, reader, end)
    outcome.status = present === demanded ? STATUS.ok : STATUS.conflict
    outcome.revision = present === demanded ? 0 : present
  }

  /** Executes a part of a transaction that has passed `check`, ignoring its condition. */
  apply({ kind, reader, end, time, outcome }: Task): void {
    if (kind === COMMAND.expect) {
      outcome.status = STATUS.ok
      outcome.revision = this.#revision
      return
    }
    this.#isChecked = true
    if (kind === COMMAND.set) this.set(reader, end, time, outcome)
    else if (kind === COMMAND.splice) this.splice(reader, end, time, outcome)
    else this.delete(reader, end, time, outcome)
    this.#isChecked = false
  }

  reportNextChange(map: string, key: string, since: number): void {
    const table = this.#maps.get(map)?.table
    const record = table?.find(keyOf(ENCODER.encode(key), this.#hash)) ?? NONE
    if (table !== undefined && record !== NONE && table.revisionOf(record) <= since) table.reportNextChange(record)
  }

  deleteKey(map: string, key: string, since: number, time: LeaderMicros): void {
    const named = this.#maps.get(map)
    const table = named?.table
    const record = table?.find(keyOf(ENCODER.encode(key), this.#hash)) ?? NONE
    if (named === undefined || table === undefined || record === NONE || table.revisionOf(record) > since) return
    const revision = this.revise(time)
    table.delete(record, revision)
    if (table.size === 0) this.#dropEmpty(named)
    const encoded = new ByteWriter(key.length + 8)
    encoded.text(key)
    this.#note(COMMAND.delete, map, spanOf(encoded.copy()))
  }

  announce({ map, key, value }: Announcement): void {
    const encoded = new ByteWriter(key.length + value.length + 16)
    encoded.text(key)
    if (value.length > 0) encoded.blob(value)
    this.#note(value.length > 0 ? COMMAND.set : COMMAND.delete, map, spanOf(encoded.copy()))
  }

  revise(time: LeaderMicros): number {
    this.#revision = Math.max(this.#revision + 1, Math.min(time, LATEST_MICROS))
    this.#changes.reached(this.#revision)
    return this.#revision
  }

  /** Answers a `get` query. Returns false if its body is malformed. */
  get(reader: ByteReader, reply: ByteWriter): boolean {
    const { table } = this.#readMap(reader)
    readKey(reader, this.#key, this.#hash)
    if (reader.remaining > 0) return false
    const record = table?.read(this.#key, this.#value) ?? NONE
    if (table === undefined || record === NONE) {
      reply.u8(STATUS.absent)
      reply.u53(this.#revision)
      return true
    }
    reply.u8(STATUS.ok)
    reply.u53(table.revisionOf(record))
    reply.rawSpan(this.#value)
    return true
  }

  /** Prepares a `get` query; see `ColdStore.preload`. */
  preload(reader: ByteReader, done: () => void): boolean {
    const { table } = this.#readMap(reader)
    readKey(reader, this.#key, this.#hash)
    return table?.preload(this.#key, done) ?? false
  }

  /** Answers a `scan` query. Returns false if its body is malformed. */
  scan(reader: ByteReader, reply: ByteWriter): boolean {
    const { table = new Memtable(this.#hash) } = this.#readMap(reader)
    return answerScan({ table, revision: this.#revision, cold: this.#cold }, reader, reply)
  }

  /** See `ColdStore.overdueMs`. */
  get overdueMs(): number {
    return this.#cold?.overdueMs ?? 0
  }

  /** Answers a `maps` query, without counting the keys that another shard owns. Returns false if its body is malformed. */
  list(reader: ByteReader, reply: ByteWriter, owner: { foreignKeys(map: string, table: Memtable): number }): boolean {
    const after = reader.text(KEY_LIMIT_BYTES)
    const limit = Math.min(reader.u32(), MOST_PAGE_ENTRIES)
    // Only check the form of the intervals. A range shard has checked before that it owns them.
    readIntervals(reader)
    this.#sorted ??= new SortedNames(this.#maps.keys())
    // Read one name more than asked, because at most one of the maps is empty.
    const names = this.#sorted.after(after, limit + 1)
    const sizes = names.flatMap((name) => {
      const table = this.#maps.get(name)?.table
      return table === undefined || table.size === 0 ? [] : { name, keys: table.size - owner.foreignKeys(name, table) }
    })
    const page = sizes.slice(0, limit)
    reply.u8(STATUS.ok)
    reply.u53(this.#revision)
    reply.u32(page.length)
    for (const { name, keys } of page) {
      reply.text(name)
      reply.u53(keys)
    }
    return true
  }

  /** Begins to load a snapshot whose newest change has this revision. */
  begin(revision: number): void {
    assert(this.#revision === 0, 'a snapshot is loaded into a new state')
    this.#revision = revision
  }

  /** Makes all later revisions higher than this one. */
  raise(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
    this.#changes.reached(this.#revision)
  }

  /** Loads the next records of a snapshot. */
  append(map: string, records: readonly LoadedRecord[]): void {
    if (map !== this.#last.name) this.#last = this.#named(map)
    this.#tableOf(this.#last).append(records)
  }

  /** Loads a frame of an image. These come before all records; see `native/engine/machine/shard/shard.ts`. */
  loadImage(frame: ByteReader): void {
    const map = this.#readMap(frame)
    const secret = { low: frame.u32(), high: frame.u32() }
    if (this.#maps.size === 0) this.#hash = new KeyHash(secret)
    const table = this.#tableOf(map)
    // Only `#emptied` may have an empty table.
    if (table.loadImage(frame) && table.size === 0) this.#drop(map)
  }

  load(map: string, key: Span, revision: number, value: Uint8Array): void {
    assert(revision <= this.#revision, 'no record is newer than its shard')
    if (map !== this.#last.name) this.#last = this.#named(map)
    // A spread would give each key a shape of its own on Node 20, which makes loading half as fast.
    const hashed = { bytes: key.bytes, start: key.start, end: key.end, hash: this.#hash.of(key) }
    this.#tableOf(this.#last).set(hashed, spanOf(value), revision)
  }

  /** Deletes up to `limit` keys of a range, which no watch sees. Returns how many there were. */
  erase(map: string, range: Range, { limit, time }: { readonly limit: number; readonly time: LeaderMicros }): number {
    const named = this.#maps.get(map)
    const table = named?.table
    const records: RecordNumber[] = []
    table?.scan(range, false, (record) => records.push(record) < limit)
    if (named === undefined || table === undefined || records.length === 0) return 0
    const revision = this.revise(time)
    for (const record of records) table.delete(record, revision)
    if (table.size === 0) this.#dropEmpty(named)
    return records.length
  }

  #condition(reader: ByteReader): number {
    const demanded = readCondition(reader)
    return this.#isChecked ? -1 : demanded
  }

  #readMap(reader: ByteReader): NamedMap {
    const from = reader.at
    const start = reader.skipText(KEY_LIMIT_BYTES)
    const { encoded } = this.#last
    if (isEqualSpan(encoded, { bytes: reader.bytes, start, end: reader.at })) return this.#last
    reader.at = from
    this.#last = this.#named(reader.text())
    return this.#last
  }

  #named(name: string): NamedMap {
    return this.#maps.get(name) ?? { name, encoded: spanOf(ENCODER.encode(name)), table: undefined }
  }

  #tableOf(map: NamedMap): Memtable {
    if (map.table !== undefined) return map.table
    map.table = new Memtable(this.#hash, (key) => this.keyChanged(map.name, DECODER.decode(key)), this.#cold)
    this.#maps.set(map.name, map)
    this.#sorted?.add(map.name)
    return map.table
  }

  /** Drops the table of a map that has lost its last key. Frozen generations of the table stay readable. */
  #dropEmpty(map: NamedMap): void {
    const former = this.#emptied
    this.#emptied = map
    if (former !== undefined && former !== map && former.table?.size === 0) this.#drop(former)
  }

  #drop(map: NamedMap): void {
    map.table?.discard()
    map.table = undefined
    this.#maps.delete(map.name)
    this.#sorted?.delete(map.name)
  }

  #noteDeletions(map: string, table: Memtable, time: LeaderMicros): void {
    table.scan({ from: spanOf(NO_BYTES), until: spanOf(NO_BYTES) }, false, (record) => {
      const key = table.keyOf(record)
      const encoded = new ByteWriter(key.length + 4)
      encoded.blob(key)
      this.revise(time)
      this.#note(COMMAND.delete, map, spanOf(encoded.take(0)))
      return true
    })
  }

  #readKeyAndValue(reader: ByteReader, end: number): void {
    readKey(reader, this.#key, this.#hash)
    const value = this.#value
    value.bytes = reader.bytes
    value.start = reader.skipBlob(VALUE_LIMIT_BYTES)
    value.end = reader.at
    expectEnd(reader, end)
  }

  #note(kind: number, map: string, { bytes, start, end }: Span): void {
    const change = this.#change
    change.kind = kind
    change.map = map
    change.bytes = bytes
    change.start = start
    change.end = end
    this.#changes.add(change)
  }
}

/** Returns the revision of a key; 0 if the key is absent. */
function revisionIn({ table }: NamedMap, key: Key): number {
  const record = table?.find(key) ?? NONE
  return table === undefined || record === NONE ? 0 : table.revisionOf(record)
}

/** Returns the value of a key, as a view that is valid until the next write; empty if the key is absent. */
function valueIn({ table }: NamedMap, key: Key): Uint8Array {
  const record = table?.find(key) ?? NONE
  return table === undefined || record === NONE ? NO_BYTES : table.valueOf(record)
}

const MOST_PAGE_ENTRIES = 10_000
const MOST_PAGE_BYTES = 1024 * 1024

interface Scanned {
  readonly table: Memtable
  /** The revision of the shard. */
  readonly revision: number
  /** The page ends early if it waits too long for this store. */
  readonly cold: ColdStore | undefined
}

/** The first `count` records are the page. Any further one is left for the next page. */
interface Page {
  readonly records: readonly RecordNumber[]
  readonly count: number
  readonly isReversed: boolean
}

/** @param reader the query after the name of its map. Returns false if it is malformed. */
function answerScan(scanned: Scanned, reader: ByteReader, reply: ByteWriter): boolean {
  const { table } = scanned
  const range = { from: readSpan(reader), until: readSpan(reader) }
  const reverse = reader.u8()
  const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
  const byteLimit = Math.min(reader.u32(), MOST_PAGE_BYTES)
  if (reader.remaining > 0 || reverse > 1) return false
  const isReversed = reverse === 1
  const records: RecordNumber[] = []
  let [bytes, count] = [0, 0]
  table.scan(range, isReversed, (record) => {
    bytes += table.lengthOf(record)
    records.push(record)
    if (count >= limit || (bytes > byteLimit && count > 0)) return false
    count++
    return true
  })
  const start = reply.length
  const written = writePage(scanned, { records, count, isReversed }, reply)
  if (written === count) return true
  // The head of a page names its end, so write the shorter page again. The operating system has its values cached now.
  reply.length = start
  writePage({ ...scanned, cold: undefined }, { records, count: written, isReversed }, reply)
  return true
}

/** Returns how many records it has written before it had waited too long; at least one if there is any. */
function writePage(
  { table, revision, cold }: Scanned,
  { records, count, isReversed }: Page,
  reply: ByteWriter,
): number {
  const next = count < records.length ? records[isReversed ? count - 1 : count] : undefined
  reply.u8(STATUS.ok)
  reply.u53(revision)
  reply.u8(next === undefined ? 0 : 1)
  reply.blob(next === undefined ? NO_BYTES : table.keyOf(next))
  reply.u32(count)
  const overdueMs = cold?.overdueMs ?? 0
  let written = 0
  for (const record of records) {
    if (written === count || (cold?.overdueMs ?? 0) > overdueMs) break
    table.writeKey(record, reply)
    reply.u53(table.revisionOf(record))
    reply.blob(table.valueOf(record))
    written++
  }
  return written
}

function readSpan(reader: ByteReader): Span {
  return { bytes: reader.bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at }
}
