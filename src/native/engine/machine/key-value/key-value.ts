/** The maps of a shard. Each change of a key has a revision. */

import { assert } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { isEqualSpan, type Span, spanOf } from '../../../../base/binary/span.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import { type KeyInterval, readIntervals, withInterval } from '../../../../base/key/key-interval.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { SortedNames } from '../../../../base/key/sorted-names.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import {
  COMMAND,
  expectEnd,
  type Outcome,
  readCondition,
  readTtlFlag,
  STATUS,
} from '../../../format/command/command.ts'
import type { CopiedRecord } from '../../../format/command/interval.ts'
import {
  type ExpiryTime,
  hasLifetime,
  KEY_COMMAND,
  NO_EXPIRY,
  readUsageQuery,
  ttlAt,
} from '../../../format/command/key.ts'
import { type HeldRanges, readHeldRanges } from '../../../format/command/range.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { emptyKey, type Key, keyOf, readKey } from '../../records/key.ts'
import { type HashSecret, KeyHash } from '../../records/key-hash.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import { SINCE } from '../former/rules.ts'
import type { IntervalView } from '../table/leader-view.ts'
import type { Announcement, Task } from '../table/table.ts'
import { Barred } from './barred.ts'
import type { ChangeLog, NewChange } from './changes.ts'
import { isWithin, keysIn, type MapPart, recordsIn } from './count.ts'
import { changeOf, lengthAfter, splicedValue, textOf } from './encoded-change.ts'
import { Eviction } from './eviction.ts'
import { FeedTable } from './feeds.ts'
import { Guards } from './guards.ts'
import type { NextBlock } from './image.ts'
import { type Accessing, type KeyAccess, operate } from './key-operations.ts'
import { type LoadedRecord, Memtable, type Range } from './memtable.ts'
import { deletionsOf, findIn, firstExpiryOf, type NamedMap, revisionIn, takeDue, valueIn } from './named-map.ts'
import { expectedUntil } from './range-check.ts'
import { revisionAfter } from './revision.ts'
import { type DamagePolicy, outdateIfLost } from './salvage.ts'
import { answerScan, answerSizes, answerUsage, MOST_PAGE_ENTRIES } from './scan.ts'

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
/** Encodes the key of a removed record. It holds nothing between two calls. */
const REMOVED_KEY = new ByteWriter()
/** The most keys whose deletions watches get one by one when a map is cleared. */
const ANNOUNCED_KEYS = 1000
/** Expired keys are removed in steps of this length, so that an idle shard needs few entries for them. */
const EXPIRY_STEP: LeaderMicros = 20_000
/** Of how many caches a shard notes the reads from their first key on. Others begin with their next `usage` query. */
const MOST_CACHES = 1024

/** The maps of a shard. Invariant: `revision` is that of the newest change, and higher than all others. */
export class KeyValue {
  readonly guards: Guards = new Guards()
  readonly feeds: FeedTable = new FeedTable(this)
  /** Set for a migration's query about a map with a feed. Expired and leased keys then have a millisecond left. */
  isLeased: ((key: string) => boolean) | undefined
  readonly #maps: Map<string, NamedMap> = new Map()
  /** The sorted names of the maps, from the first time on that somebody lists them. */
  #sorted: SortedNames | undefined
  readonly #changes: ChangeLog
  /** An image brings its own hash function. */
  #hash: KeyHash
  readonly #cold: ColdStore | undefined
  readonly #policy: DamagePolicy | undefined
  readonly #eviction = new Eviction()
  /** Called when a key for which `reportNextChange` was called is written or deleted. */
  keyChanged: (map: string, key: string) => void = () => {}
  /** Called instead of `keyChanged` when a map was cleared. */
  mapCleared: (map: string) => void = () => {}
  /** Tells whether the shard must keep its expired keys for now: see `IntervalTable.isMoving`. */
  isMoving: () => boolean = () => false
  /** Returns the intervals that a range shard owns. During a move, it also has keys outside them. */
  owned: () => readonly KeyInterval[] = () => []
  /** Throws `Barred` for a map that a conversion bars. Undefined while the shard has no marks. */
  guard: ((map: string, isWrite: boolean) => void) | undefined = undefined
  /** The latest expiry of a key that the last query has hidden; {@link NO_EXPIRY} if it has hidden none. */
  hiddenExpiry: ExpiryTime = NO_EXPIRY
  /** The sum of all jumps of `postpone`. Snapshots do not have it. */
  postponed: LeaderMicros = 0
  /** The time of the present query, and the clock that has not been read for it yet. */
  #queryTime: LeaderMicros = 0
  #queryClock: (() => LeaderMicros) | undefined = undefined
  readonly #expiry = new Heap<NamedMap>()
  /** The maps whose `usage` somebody has asked for. */
  readonly #caches = new Set<string>()
  #revision = 0
  #isChecked = false
  /** The map that was emptied last. It keeps its table, so that filling it again does not allocate. */
  #emptied: NamedMap | undefined
  /** The map of the previous command, which is often that of the next one too. */
  #last: NamedMap = { name: '', encoded: spanOf(NO_BYTES), table: undefined, expiry: undefined }
  // The key of the present command. One object is reused, to avoid allocations.
  readonly #key: Key = emptyKey()
  readonly #value: Span = spanOf(NO_BYTES)
  readonly #change: NewChange = { kind: 0, map: '', bytes: NO_BYTES, start: 0, end: 0 }

  constructor(changes: ChangeLog, hash: KeyHash, cold?: ColdStore, policy?: DamagePolicy) {
    this.#policy = policy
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
    return this.#maps.values().reduce((bytes, { table }) => bytes + (table?.savedBytes ?? 0), 0)
  }

  /** Like `savedBytes`, if maps may be images. */
  get imageBytes(): number {
    const sizeOf = (table?: Memtable): number => (table?.isImage === true ? table.imageBytes : (table?.savedBytes ?? 0))
    return this.#maps.values().reduce((bytes, { table }) => bytes + sizeOf(table), 0)
  }

  /** Whether any key has an expiry. */
  get expires(): boolean {
    return this.#expiry.size > 0
  }

  /** When the next expired keys are to be removed; Infinity for never. */
  get dueAt(): LeaderMicros {
    if (this.#expiry.size === 0 || this.isMoving()) return Number.POSITIVE_INFINITY
    return Math.ceil(this.#expiry.lowest / EXPIRY_STEP) * EXPIRY_STEP
  }

  /** Whether one of the maps that count has keys. */
  hasKeys(counts: (map: string) => boolean): boolean {
    return this.#maps.values().some(({ name, table }) => table !== undefined && table.size > 0 && counts(name))
  }

  /**
   * Moves about this many bytes of keys and values to the cold store, from each map in proportion to its size. Returns
   * how many have left the memory.
   */
  evict(bytes: number, withKeys: boolean): number {
    return this.#eviction.evict(this.#maps, bytes, withKeys)
  }

  /** See `Machine.evacuate`. */
  evacuate(): void {
    for (const map of this.#maps.values()) {
      map.table?.evacuate()
      this.#review(map)
    }
  }

  /** Deletes everything from the cold store. The maps must not be used any more. */
  discard(): void {
    for (const { table } of this.#maps.values()) table?.discard()
  }

  tableNamed(map: string): Memtable | undefined {
    return this.#maps.get(map)?.table
  }

  maps(): readonly (readonly [string, Memtable])[] {
    const maps = [...this.#maps.values()].sort((a, b) => compareKeys(a.name, b.name))
    return maps.map((map) => [map.name, this.#tableOf(map)])
  }

  set(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = this.#condition(reader)
    const map = this.#openMap(reader, true)
    const start = reader.at
    this.#readKeyAndValue(reader)
    expectEnd(reader, end)
    const present = demanded < 0 ? demanded : revisionIn(map, this.#key, time)
    if (present !== demanded) {
      outcome.status = STATUS.conflict
      outcome.revision = present
      return
    }
    if (this.#hasNoRoom(map, time, outcome)) return
    this.feeds.writing(map, this.#key, this.#value, time)
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    if (demanded < 0) this.#tableOf(map).setLazily(this.#key, this.#value, outcome.revision)
    else this.#tableOf(map).set(this.#key, this.#value, outcome.revision)
    if (map.expiry !== undefined) this.#review(map)
    this.#note(COMMAND.set, map.name, { bytes: reader.bytes, start, end })
  }

  /** Executes the parts of a bundle that `readBundle` has checked, unless the map is barred or its feed may refuse one. */
  setAll({ reader, end, time, outcome }: Task): void {
    readCondition(reader)
    let map: NamedMap
    try {
      map = this.#openMap(reader, true)
    } catch (error) {
      if (!(error instanceof Barred)) throw error
      error.answer(outcome)
      return
    }
    outcome.status = this.feeds.mayRefuse(map.name) ? STATUS.conflict : STATUS.ok
    if (outcome.status !== STATUS.ok) return
    while (reader.at < end) {
      const start = reader.at
      this.#readKeyAndValue(reader)
      this.feeds.writing(map, this.#key, this.#value, time)
      outcome.revision = this.revise(time)
      this.#tableOf(map).setLazily(this.#key, this.#value, outcome.revision)
      this.#note(COMMAND.set, map.name, { bytes: reader.bytes, start, end: reader.at })
    }
    if (map.expiry !== undefined) this.#review(map)
  }

  delete(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = this.#condition(reader)
    const map = this.#openMap(reader, true)
    const start = reader.at
    readKey(reader, this.#key, this.#hash)
    expectEnd(reader, end)
    const present = revisionIn(map, this.#key, time)
    if (present === 0 || (demanded >= 0 && present !== demanded)) {
      const isConflict = demanded >= 0 && present !== demanded
      outcome.status = isConflict ? STATUS.conflict : STATUS.absent
      outcome.revision = isConflict ? present : this.#revision
      if (!isConflict) this.guards.changed(map.name, reader.bytes, start)
      // A migration must be able to take back a copy that has expired.
      const expired = isConflict || !this.feeds.has(map.name) ? NONE : (map.table?.find(this.#key) ?? NONE)
      if (expired !== NONE) this.#remove(map, expired, KEY_COMMAND.evict, time)
      return
    }
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    const table = this.#tableOf(map)
    const record = table.find(this.#key)
    this.feeds.removing(map, record, 'delete', time)
    table.delete(record, outcome.revision)
    this.#review(map)
    this.#note(COMMAND.delete, map.name, { bytes: reader.bytes, start, end })
  }

  /**
   * Executes a command that has the body of a `put`.
   *
   * @param isTrial whether to find only the outcome, and to change nothing
   */
  operate({ kind, reader, end, time, level, outcome }: Task, isTrial = false): void {
    if (kind > KEY_COMMAND.evict && level < SINCE.keyGuards) throw new Barred(STATUS.unsupported, 0)
    const demanded = this.#condition(reader)
    const map = this.#openMap(reader, true)
    const start = reader.at
    this.#readKeyAndValue(reader)
    const given = { bytes: reader.bytes, start, end: reader.at }
    const lifetime = reader.u53()
    expectEnd(reader, end)
    if (kind !== KEY_COMMAND.swapOut && kind !== KEY_COMMAND.guard && this.#hasNoRoom(map, time, outcome)) return
    const key = this.#access(map, { kind, given, time, isTrial })
    const present = kind === KEY_COMMAND.fill ? this.guards.idOf(map.name, textOf(given)) : key.revision
    if (demanded < 0 || demanded === present) operate({ kind, value: this.#value, lifetime, time, level, outcome }, key)
    else {
      outcome.status = STATUS.conflict
      outcome.revision = key.revision
    }
  }

  /** Executes an `evict`. */
  dropKeys({ reader, end, time, outcome, level }: Task): void {
    const map = this.#readMap(reader)
    const keys: (readonly [Uint8Array, number])[] = []
    while (reader.at < end) keys.push([reader.blob(KEY_LIMIT_BYTES), reader.u53()])
    expectEnd(reader, end)
    outcome.status = STATUS.ok
    outcome.revision = 0
    const intervals = level < SINCE.keyIntervals ? [] : this.owned()
    for (const [key, revision] of keys) {
      if (this.isMoving() && !isWithin({ map: map.name, intervals }, DECODER.decode(key))) continue
      const record = map.table?.find(keyOf(key, this.#hash)) ?? NONE
      if (record === NONE || map.table?.revisionOf(record) !== revision) continue
      this.#remove(map, record, KEY_COMMAND.evict, time)
      outcome.revision++
    }
  }

  /** Keeps the remaining time of each key when the shard's time jumps. */
  postpone(jump: LeaderMicros): void {
    this.postponed += jump
    for (const map of this.#maps.values()) {
      if (map.table?.expires !== true) continue
      map.table.postpone(jump)
      this.#review(map)
    }
  }

  /** Removes up to `limit` keys that have expired, the same on all replicas. Returns their number. */
  removeExpired(time: LeaderMicros, limit: number): number {
    if (time < this.dueAt) return 0
    let left = limit
    for (const map of takeDue(this.#expiry, time)) {
      for (; left > 0 && map.table?.expires === true && firstExpiryOf(map) <= time; left--)
        this.#remove(map, map.table.firstToExpire, KEY_COMMAND.evict, time)
      // The rows of a large table would stay in memory.
      if (map.table?.size === 0) this.#drop(map)
      else this.#review(map)
    }
    return limit - left
  }

  /**
   * Executes the body of a `clear`, which must end at `end`. Drops the whole table at once, however large. Watches get
   * the deletion of each key, or end with `COMPACTED` if these are too many.
   */
  clear({ reader, end, time, outcome, level }: Task): void {
    const map = this.#openMap(reader, true)
    const intervals = level < SINCE.keyIntervals ? [] : readIntervals(reader, end).reduce(withInterval, [])
    expectEnd(reader, end)
    this.guards.cleared(map.name)
    const { table } = map
    const size = table?.uncleared ?? 0
    outcome.status = size === 0 ? STATUS.absent : STATUS.ok
    outcome.revision = size
    if (table === undefined || size === 0) return
    if (intervals.length > 0) {
      const part = { map: map.name, table, intervals }
      outcome.revision = this.#count(part, (record) => !table.isGone(record, time))
      if (keysIn(part) < size) {
        this.#clearPart(map, part, time)
        return
      }
    }
    if (table.size <= ANNOUNCED_KEYS) {
      for (const deletion of deletionsOf(table)) {
        this.revise(time)
        this.#note(COMMAND.delete, map.name, deletion)
      }
    } else {
      this.revise(time)
      this.#changes.forget(map.name)
    }
    if (!this.feeds.clears(map.name, time)) this.#drop(map)
    this.mapCleared(map.name)
  }

  /** Deletes only some keys of a map, because the others move to this shard or away from it. */
  #clearPart(map: NamedMap, part: MapPart, time: LeaderMicros): void {
    const records = recordsIn(part)
    if (records.length <= ANNOUNCED_KEYS) for (const record of records) this.#remove(map, record, COMMAND.delete, time)
    else {
      const revision = this.revise(time)
      for (const record of records) part.table.delete(record, revision)
      this.#changes.forget(map.name)
      this.#review(map)
    }
  }

  /** A shard keeps its expired keys during a move. They do not count. */
  #count(part: MapPart, isLive: (record: RecordNumber) => boolean): number {
    return keysIn(part, this.isMoving() && part.table.expires ? isLive : undefined)
  }

  /** Drops a map whose keys live on elsewhere. Its watches end with `COMPACTED`, because no key was deleted. */
  forget(name: string, time: LeaderMicros): void {
    const map = this.#maps.get(name)
    this.revise(time)
    this.#changes.forget(name)
    this.guards.cleared(name)
    if (map !== undefined) this.#drop(map)
    this.mapCleared(name)
  }

  splice(reader: ByteReader, end: number, time: LeaderMicros, outcome: Outcome): void {
    const demanded = readCondition(reader)
    const map = this.#openMap(reader, true)
    const start = reader.at
    readKey(reader, this.#key, this.#hash)
    const hunks = reader.at
    const former = valueIn(map, this.#key, time)
    const present = revisionIn(map, this.#key, time)
    if (present !== demanded) {
      outcome.status = this.#isChecked ? STATUS.ok : STATUS.conflict
      outcome.revision = present
      return
    }
    const value = splicedValue({ bytes: reader.bytes, start, end: hunks }, former, end)
    if (this.#hasNoRoom(map, time, outcome, () => value)) return
    this.feeds.writing(map, this.#key, value, time)
    outcome.status = STATUS.ok
    outcome.revision = this.revise(time)
    this.#tableOf(map).set(this.#key, value, outcome.revision)
    this.#review(map)
    this.#note(COMMAND.set, map.name, spanOf(value.bytes))
    outdateIfLost(this.#policy, map.name, value, outcome.revision)
  }

  check(task: Task): void {
    try {
      if (hasLifetime(task.kind)) this.operate(task, true)
      else if (task.kind === COMMAND.expectRange) this.#checkRanges(task)
      else this.#checkPlain(task)
    } catch (error) {
      if (!(error instanceof Barred)) throw error
      error.answer(task.outcome)
    }
  }

  #checkRanges({ reader, end, time, outcome }: Task): void {
    const expected = readHeldRanges(reader, end)
    this.guard?.(expected.map, false)
    outcome.status = this.expectedUntil(expected, time) > 0 ? STATUS.ok : STATUS.conflict
    outcome.revision = 0
  }

  /** See the function `expectedUntil`. */
  expectedUntil(expected: HeldRanges, time: LeaderMicros): LeaderMicros {
    return expectedUntil(this.#maps.get(expected.map)?.table, expected, time)
  }

  #checkPlain({ kind, reader, end, time, outcome }: Task): void {
    const demanded = readCondition(reader)
    const map = this.#openMap(reader, true)
    const start = reader.at
    if (kind === COMMAND.set) this.#readKeyAndValue(reader)
    else readKey(reader, this.#key, this.#hash)
    const keyEnd = reader.at
    const present = demanded < 0 ? demanded : revisionIn(map, this.#key, time)
    if (kind !== COMMAND.splice) expectEnd(reader, end)
    else if (present === demanded) lengthAfter(valueIn(map, this.#key, time), reader, end)
    outcome.status = present === demanded ? STATUS.ok : STATUS.conflict
    outcome.revision = present === demanded ? 0 : present
    if (present !== demanded || (kind !== COMMAND.set && kind !== COMMAND.splice) || !this.feeds.has(map.name)) return
    const spliced = (): Span =>
      splicedValue({ bytes: reader.bytes, start, end: keyEnd }, valueIn(map, this.#key, time), end)
    this.#hasNoRoom(map, time, outcome, kind === COMMAND.splice ? spliced : undefined)
  }

  /** Whether the feed of a map refuses a write of the present key. The outcome then says why. */
  #hasNoRoom({ name }: NamedMap, time: LeaderMicros, outcome: Outcome, stored?: () => Span): boolean {
    const isAsked = !this.#isChecked && this.feeds.mayRefuse(name)
    return isAsked && this.feeds.refuses(name, this.#key, { time, outcome }, stored ?? this.#value)
  }

  /** Executes a part of a transaction that has passed `check`, ignoring its condition. */
  apply(task: Task): void {
    const { kind, reader, end, time, outcome } = task
    outcome.extra = undefined
    if (kind === COMMAND.expect || kind === COMMAND.expectRange) {
      outcome.status = STATUS.ok
      outcome.revision = this.#revision
      return
    }
    this.#isChecked = true
    if (kind === COMMAND.set) this.set(reader, end, time, outcome)
    else if (kind === COMMAND.splice) this.splice(reader, end, time, outcome)
    else if (hasLifetime(kind)) this.operate(task)
    else this.delete(reader, end, time, outcome)
    this.#isChecked = false
  }

  /** Returns the revision and the expiry of a key; 0 for both if it is absent at this time. */
  peek(map: string, key: string, time: LeaderMicros): { readonly revision: number; readonly expiresAt: ExpiryTime } {
    const named = this.#named(map)
    const record = findIn(named, keyOf(ENCODER.encode(key), this.#hash), time)
    if (named.table === undefined || record === NONE) return { revision: 0, expiresAt: NO_EXPIRY }
    return { revision: named.table.revisionOf(record), expiresAt: named.table.expiryOf(record) }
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
    this.#remove(named, record, COMMAND.delete, time)
  }

  announce({ map, key, value }: Announcement): void {
    const encoded = new ByteWriter(key.length + value.length + 16)
    encoded.text(key)
    if (value.length > 0) encoded.blob(value)
    this.#note(value.length > 0 ? COMMAND.set : COMMAND.delete, map, spanOf(encoded.copy()))
  }

  revise(time: LeaderMicros): number {
    this.#revision = revisionAfter(this.#revision, time)
    this.#changes.reached(this.#revision)
    return this.#revision
  }

  /**
   * Call this before each query.
   *
   * @param time that of the newest entry
   * @param now tells the present time. It is read only for a map that needs it.
   */
  beginQuery(time: LeaderMicros, now: (() => LeaderMicros) | undefined): void {
    this.hiddenExpiry = NO_EXPIRY
    this.isLeased = undefined
    this.#queryTime = time
    this.#queryClock = now
  }

  /** Answers a `get` query. Returns false if its body is malformed. */
  get(reader: ByteReader, reply: ByteWriter): boolean {
    const { table } = this.#openMap(reader, false)
    readKey(reader, this.#key, this.#hash)
    const wantsTtl = readTtlFlag(reader)
    if (reader.remaining > 0) return false
    const record = table?.read(this.#key, this.#value) ?? NONE
    const ttl = table === undefined || record === NONE ? undefined : this.#ttlOf(table, record)
    if (table === undefined || ttl === undefined) {
      reply.u8(STATUS.absent)
      reply.u53(this.#revision)
      return true
    }
    if (table.notesUses) table.use(record, this.now())
    const hasTtl = ttl > 0 && wantsTtl
    reply.u8(hasTtl ? STATUS.expiring : STATUS.ok)
    reply.u53(table.revisionOf(record))
    if (hasTtl) reply.u53(ttl)
    reply.rawSpan(this.#value)
    return true
  }

  /** Answers a `usage` query. Only the asked keys count, or else those that the shard owns. */
  usage(reader: ByteReader, reply: ByteWriter): boolean {
    const { name, table } = this.#readMap(reader)
    const asked = readUsageQuery(reader)
    if (this.#caches.size < MOST_CACHES) this.#caches.add(name)
    if (reader.remaining > 0) table?.uses()
    while (reader.remaining > 0) {
      readKey(reader, this.#key, this.#hash)
      const record = table?.find(this.#key) ?? NONE
      if (record !== NONE) table?.use(record, this.now())
    }
    reply.u8(STATUS.ok)
    reply.u53(this.#revision)
    const intervals = asked.intervals.length > 0 ? asked.intervals : this.isMoving() ? this.owned() : undefined
    answerUsage(reply, { map: name, table, intervals }, asked, this.now())
    return true
  }

  /** Prepares a `get` query; see `ColdStore.preload`. */
  preload(reader: ByteReader, done: () => void): boolean {
    const { table } = this.#readMap(reader)
    readKey(reader, this.#key, this.#hash)
    return table?.preload(this.#key, done) ?? false
  }

  /**
   * Answers a `scan` query. Returns false if its body is malformed.
   *
   * @param isHidden tells which keys to leave out
   */
  scan(reader: ByteReader, reply: ByteWriter, isHidden?: (key: string) => boolean): boolean {
    const { table = new Memtable(this.#hash) } = this.#openMap(reader, false)
    const ttlOf = (record: RecordNumber): number | undefined =>
      isHidden?.(DECODER.decode(table.keyOf(record))) === true ? undefined : this.#ttlOf(table, record)
    const expires = table.expires || this.isLeased !== undefined
    return answerScan({ table, revision: this.#revision, cold: this.#cold, expires, ttlOf }, reader, reply)
  }

  /** See `ColdStore.overdueMs`. */
  get overdueMs(): number {
    return this.#cold?.overdueMs ?? 0
  }

  /** Answers a `maps` query, in which a range shard counts only the asked intervals. Returns false if its body is malformed. */
  list(reader: ByteReader, reply: ByteWriter, owner: Pick<IntervalView, 'owned' | 'version'>): boolean {
    const after = reader.text(KEY_LIMIT_BYTES)
    const limit = Math.min(reader.u32(), MOST_PAGE_ENTRIES)
    // A range shard has checked that it owns them. It may have taken more, which another shard has counted.
    const asked = readIntervals(reader).reduce(withInterval, [])
    const intervals = asked.length > 0 ? asked : owner.owned
    this.#sorted ??= new SortedNames(this.#maps.keys())
    // Read one name more than asked, because at most one of the maps is empty.
    const names = this.#sorted.after(after, limit + 1)
    const sizes = names.flatMap((name) => {
      const table = this.#maps.get(name)?.table
      if (table === undefined || table.size === 0) return []
      const isLive = (record: RecordNumber): boolean => this.#ttlOf(table, record) !== undefined
      return {
        name,
        keys: owner.version === 0 ? table.uncleared : this.#count({ map: name, table, intervals }, isLive),
      }
    })
    answerSizes(reply, this.#revision, sizes.slice(0, limit))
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
    this.#review(this.#last)
  }

  /** Loads a frame of an image. These come before all records; see `native/engine/machine/shard/image.ts`. */
  loadImage(frame: ByteReader, blocks: NextBlock): void {
    const map = this.#readMap(frame)
    const secret = { low: frame.u32(), high: frame.u32() }
    if (this.#maps.size === 0) this.#hash = new KeyHash(secret)
    const table = this.#tableOf(map)
    // Only `#emptied` may have an empty table.
    if (!table.loadImage(frame, blocks)) return
    if (table.size === 0) this.#drop(map)
    else this.#review(map)
  }

  load({ map, key, revision, value, expiresAt }: CopiedRecord): void {
    assert(revision <= this.#revision, 'no record is newer than its shard')
    if (map !== this.#last.name) this.#last = this.#named(map)
    this.#tableOf(this.#last).set(keyOf(key, this.#hash), spanOf(value), revision, expiresAt)
    this.#review(this.#last)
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
    this.#review(named)
    return records.length
  }

  /** Returns the means to read and change the key that was read last. */
  #access(map: NamedMap, { kind, given, time, isTrial }: Accessing): KeyAccess {
    const record = findIn(map, this.#key, time)
    const table = record === NONE ? undefined : map.table
    const write = (expiresAt: ExpiryTime, value?: Uint8Array): number => {
      if (isTrial) return 0
      const change = value === undefined ? given : changeOf(given, this.#key, value)
      const stored = value === undefined ? this.#value : { ...change, start: change.end - value.length }
      this.feeds.writing(map, this.#key, stored, time)
      this.#tableOf(map).set(this.#key, stored, this.revise(time), expiresAt)
      this.#review(map)
      this.#note(COMMAND.set, map.name, change)
      return this.#revision
    }
    const remove = (): number => {
      if (table !== undefined && !isTrial) this.#remove(map, record, COMMAND.delete, time)
      else if (kind === KEY_COMMAND.swapOut && !isTrial) this.guards.changed(map.name, given.bytes, given.start)
      return this.#revision
    }
    const guard = (expiresAt: ExpiryTime): number => {
      if (isTrial) return 0
      const key = textOf(given)
      const id = this.guards.idOf(map.name, key) || this.revise(time)
      this.guards.keep({ map: map.name, key, id, expiresAt }, time)
      return id
    }
    const read = (): Uint8Array | undefined => table?.valueOf(record)
    const skip = (): void => {
      if (!isTrial) this.revise(time)
    }
    const revision = table?.revisionOf(record) ?? 0
    return {
      revision,
      expiresAt: table?.expiryOf(record),
      read,
      write,
      delete: remove,
      guard,
      skip,
      policy: this.#policy,
    }
  }

  /** Deletes a record, and tells the watches. */
  #remove(map: NamedMap, record: RecordNumber, kind: number, time: LeaderMicros): void {
    const table = this.#tableOf(map)
    const isCleared = table.isCleared(record)
    this.feeds.removing(map, record, kind === COMMAND.delete ? 'delete' : 'evicted', time)
    table.writeKey(record, REMOVED_KEY)
    const encoded = REMOVED_KEY.lend()
    table.delete(record, this.revise(time))
    this.#review(map)
    if (!isCleared) this.#note(kind, map.name, spanOf(encoded))
  }

  /** Removes a record that a `clear` has left to the feed of its map. */
  removeCleared(map: string, record: RecordNumber, time: LeaderMicros): void {
    this.#remove(this.#named(map), record, COMMAND.delete, time)
  }

  /** Notes the first expiry of a map that has changed, and whether the map is empty now. */
  #review(map: NamedMap): void {
    const expiresAt = firstExpiryOf(map)
    const { expiry } = map
    if (expiresAt === NO_EXPIRY) {
      if (expiry !== undefined) this.#expiry.remove(expiry)
      map.expiry = undefined
      if (map.table?.size === 0) this.#dropEmpty(map)
    } else if (expiry === undefined) map.expiry = this.#expiry.add(map, expiresAt)
    else if (expiry.priority !== expiresAt) this.#expiry.update(expiry, expiresAt)
  }

  /** Returns the remaining time of a record for a query: 0 if it has no expiry, and undefined if it has expired. */
  #ttlOf(table: Memtable, record: RecordNumber): number | undefined {
    if (table.isCleared(record)) return undefined
    const isLeased = this.isLeased?.(DECODER.decode(table.keyOf(record)))
    if (isLeased === true || (isLeased === false && table.isGone(record, this.now()))) return 1
    const expiresAt = table.expiryOf(record)
    if (expiresAt === NO_EXPIRY) return 0
    if (expiresAt > this.now()) return ttlAt(expiresAt, this.#queryTime)
    this.hiddenExpiry = Math.max(this.hiddenExpiry, expiresAt)
    return undefined
  }

  /** The time of the present query. */
  now(): LeaderMicros {
    this.#queryTime = Math.max(this.#queryTime, this.#queryClock?.() ?? 0)
    this.#queryClock = undefined
    return this.#queryTime
  }

  #condition(reader: ByteReader): number {
    const demanded = readCondition(reader)
    return this.#isChecked ? -1 : demanded
  }

  /** Reads the map of a client's command or query. A part of a transaction that has passed `check` cannot be barred. */
  #openMap(reader: ByteReader, isWrite: boolean): NamedMap {
    const map = this.#readMap(reader)
    if (this.guard !== undefined && !this.#isChecked) this.guard(map.name, isWrite)
    return map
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
    return this.#maps.get(name) ?? { name, encoded: spanOf(ENCODER.encode(name)), table: undefined, expiry: undefined }
  }

  #tableOf(map: NamedMap): Memtable {
    if (map.table !== undefined) return map.table
    const changed = (key: Uint8Array): void => this.keyChanged(map.name, DECODER.decode(key))
    map.table = new Memtable(this.#hash, changed, this.#cold, { name: map.name, policy: this.#policy })
    if (this.#caches.has(map.name)) map.table.uses()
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
    this.#review(map)
    this.#maps.delete(map.name)
    this.#sorted?.delete(map.name)
  }

  #readKeyAndValue(reader: ByteReader): void {
    readKey(reader, this.#key, this.#hash)
    const value = this.#value
    value.bytes = reader.bytes
    value.start = reader.skipBlob(VALUE_LIMIT_BYTES)
    value.end = reader.at
  }

  #note(kind: number, map: string, { bytes, start, end }: Span): void {
    if (kind !== KEY_COMMAND.evict) this.guards.changed(map, bytes, start)
    const change = this.#change
    change.kind = kind
    change.map = map
    change.bytes = bytes
    change.start = start
    change.end = end
    this.#changes.add(change)
  }
}
