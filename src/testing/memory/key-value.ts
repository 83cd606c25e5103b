/** The maps of the memory driver: sorted tables, and the newest changes for watches. */

import { Heap, type HeapEntry } from '../../base/collection/heap.ts'
import { TroupeError } from '../../base/error.ts'
import { isInRange, positionOf } from '../../base/key/key-order.ts'
import type { Millis, TimePorts, Timer } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { Feed, type FeedSource } from '../../call/feed.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type {
  Absent,
  Accepted,
  AckOptions,
  CallOptions,
  Change,
  ChangedKeys,
  ChangedKeysOptions,
  Expiry,
  ExpiryOptions,
  FedMap,
  Fence,
  FillOptions,
  KeyRange,
  MapFeed,
  MapLimit,
  MapSize,
  Maps,
  RangeExpectation,
  ReadOptions,
  Receipt,
  Revision,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Watches,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import type { ChangeKind } from '../../contract/convention/feed.ts'
import { changedRange, closed, invalidCursor, wrongRevision } from '../../contract/errors.ts'
import type { TracedOptions } from '../../contract/facet/call.ts'
import type { TracedCall } from '../../telemetry/span.ts'
import { withTrace } from '../../telemetry/trace/headers.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'
import { MemoryFeeds } from './feeds.ts'

interface Stored {
  readonly value: Uint8Array
  readonly revision: Revision
  /** The key's place among those that expire. Its priority is the time of the key's expiry. */
  readonly expiry: HeapEntry<Place> | undefined
}

interface Place {
  readonly map: string
  readonly key: string
}

/** A map as a sorted table. Invariant: `keys` has the keys of `records` in order, and `records` the last used key last. */
interface Table {
  readonly keys: string[]
  readonly records: Map<string, Stored>
  /** The guards of absent keys, in the order of their last renewal. */
  readonly guards: Map<string, { readonly id: Revision; readonly expiresAt: Millis }>
}

const ENCODER = new TextEncoder()
const WRITTEN: Receipt = MEMORY_RECEIPT
const LOCAL: Receipt = { ...WRITTEN, guarantee: 'local' }

export class MemoryKeyValue implements Maps, Watches, Expiry {
  readonly fed: MemoryFeeds = new MemoryFeeds()
  readonly #tables = new Map<string, Table>()
  readonly #history: ChangeHistory
  readonly #calls: MemoryCalls
  readonly #checkFence: (fence: Fence) => void
  readonly #ports: TimePorts | undefined
  readonly #expiries = new Heap<Place>()
  #timer: Timer | undefined
  #revision: Revision = 0n
  #lastGuard: Revision = 0n

  /**
   * @param checkFence throws `FENCED` for an outdated token
   * @param ports without them, no key expires
   */
  constructor(historyLimit: number, calls: MemoryCalls, checkFence: (fence: Fence) => void, ports?: TimePorts) {
    this.#ports = ports
    this.#history = new ChangeHistory(historyLimit)
    this.#calls = calls
    this.#checkFence = checkFence
    calls.onClose(() => {
      this.#timer?.cancel()
      this.#history.close()
    })
  }

  /** The revision of the newest change. */
  get revision(): Revision {
    return this.#revision
  }

  get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    return this.#calls.answer(options, () => {
      const receipt = options.read === undefined || options.read === 'linearizable' ? WRITTEN : LOCAL
      return { ...(this.find(map, key) ?? { value: undefined }), receipt }
    })
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions & TracedOptions): Promise<Written> {
    return this.#calls.write({ map, key }, options, () => {
      this.checkWrite(map, key, options)
      return { revision: this.put(map, key, value, options), receipt: WRITTEN }
    })
  }

  delete(
    map: string,
    key: string,
    options: WriteOptions & TracedOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    return this.#calls.write({ map, key }, options, () => {
      this.checkWrite(map, key, options)
      const revision = this.remove(map, key, options.trace)
      return { existed: revision !== undefined, revision: revision ?? this.#revision, receipt: WRITTEN }
    })
  }

  touch(
    map: string,
    key: string,
    ttl: Millis,
    options: WriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    return this.#calls.write({ map, key }, options, () => {
      this.checkWrite(map, key, options)
      const found = this.find(map, key)
      if (found !== undefined) this.put(map, key, found.value, Number.isFinite(ttl) ? { ttl } : {})
      return { existed: found !== undefined, revision: this.#revision, receipt: WRITTEN }
    })
  }

  trim(map: string, limit: MapLimit, options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => {
      const { keys = Number.POSITIVE_INFINITY, bytes = Number.POSITIVE_INFINITY } = limit
      const { records } = this.#table(map)
      const sizes = Array.from(records, ([key, { value }]) => ({
        key,
        size: ENCODER.encode(key).length + value.length,
      }))
      let total = sizes.reduce((sum, { size }) => sum + size, 0)
      const isHuge = ({ size }: { readonly size: number }): number => Number(total > bytes && size > bytes / 2)
      for (const { key, size } of sizes.sort((one, other) => isHuge(other) - isHuge(one))) {
        if (records.size <= keys && total <= bytes) break
        this.#drop(map, key, 'evicted')
        total -= size
      }
      return sizes.length - records.size
    })
  }

  use(map: string, keys: readonly string[], options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => {
      for (const key of keys) this.find(map, key)
    })
  }

  guard(map: string, key: string, ttl: Millis, options: CallOptions): Promise<Revision | undefined> {
    return this.#calls.answer(options, () => {
      const { records, guards } = this.#table(map)
      if (records.has(key)) return undefined
      const id = guards.get(key)?.id ?? ++this.#lastGuard
      guards.delete(key)
      guards.set(key, { id, expiresAt: this.#now + ttl })
      for (const [oldest, { expiresAt }] of guards) {
        if (expiresAt > this.#now) break
        guards.delete(oldest)
      }
      return id
    })
  }

  fill(map: string, key: string, value: Uint8Array, options: FillOptions & TracedOptions): Promise<boolean> {
    return this.#calls.write({ map, key }, options, () => {
      const isGuarded = this.#table(map).guards.get(key)?.id === options.guard
      if (isGuarded) this.put(map, key, value, options)
      return isGuarded
    })
  }

  /** The only copy is that of the leader and of all replicas, so `ack` makes no difference. */
  writeWithAck(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted> {
    return value === undefined ? this.delete(map, key, options) : this.set(map, key, value, options)
  }

  clear(map: string, options: CallOptions): Promise<number> {
    return this.#calls.write({ map }, options, () => {
      this.#table(map).guards.clear()
      const keys = [...this.#table(map).keys]
      for (const key of keys) this.remove(map, key)
      return keys.length
    })
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#calls.answer(options, () => {
      this.#expire()
      const sizes = Array.from(this.#tables, ([name, { keys }]) => ({ name, keys: keys.length }))
      return sizes.filter(({ keys }) => keys > 0).sort((a, b) => (a.name < b.name ? -1 : 1))
    })
  }

  setFeed(map: string, feed: MapFeed | undefined, options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => {
      if (this.fed.targets === undefined) throw new TroupeError('UNSUPPORTED', 'a feed needs queues and topics')
      const { records } = this.#table(map)
      if (this.fed.set(map, feed)) for (const [key, { value }] of records) this.fed.written(map, key, value)
    })
  }

  feeds(options: CallOptions): Promise<readonly FedMap[]> {
    return this.#calls.answer(options, () => this.fed.all)
  }

  /** Throws `CONFLICT` unless the key has the required revision, if a write requires one. */
  checkRevision(map: string, key: string, ifRevision: Revision | undefined): void {
    const revision = this.#table(map).records.get(key)?.revision ?? 0n
    if (ifRevision !== undefined && ifRevision !== revision) throw wrongRevision(ifRevision, revision)
  }

  /** Throws `CONFLICT` unless a range has exactly the expected keys and revisions. */
  checkRange({ map, from, until, entries }: RangeExpectation): void {
    const { keys, records } = this.#table(map)
    const count = (until === '' ? keys.length : positionOf(keys, until)) - positionOf(keys, from)
    const isSame =
      count === entries.length && entries.every(({ key, revision }) => records.get(key)?.revision === revision)
    if (!isSame) throw changedRange(map)
  }

  /** Throws unless the fence and the condition of a write hold. */
  checkWrite(map: string, key: string, { fence, ifRevision }: WriteOptions): void {
    if (fence !== undefined) this.#checkFence(fence)
    this.checkRevision(map, key, ifRevision)
  }

  /** Returns a copy of a key's entry, and counts the key as used. */
  find(map: string, key: string): Omit<StoredValue, 'receipt'> | undefined {
    const { records } = this.#table(map)
    const stored = records.get(key)
    if (stored === undefined) return undefined
    records.delete(key)
    records.set(key, stored)
    return this.#entryOf(stored)
  }

  put(map: string, key: string, value: Uint8Array, options: ExpiryOptions & TracedOptions = {}): Revision {
    this.fed.check(map, key, value)
    return this.store(map, key, value, options)
  }

  /** Writes a key even if the target of its feed is full. */
  store(map: string, key: string, value: Uint8Array, options: ExpiryOptions & TracedOptions): Revision {
    const { keys, records, guards } = this.#table(map)
    guards.delete(key)
    const former = records.get(key)
    if (former === undefined) keys.splice(positionOf(keys, key), 0, key)
    const expiry =
      options.keepTtl === true && former !== undefined ? former.expiry : this.#newExpiry({ map, key }, options.ttl)
    if (former?.expiry !== undefined && former.expiry !== expiry) this.#expiries.remove(former.expiry)
    const stored = { value: value.slice(), revision: this.#nextRevision() }
    records.delete(key)
    records.set(key, { ...stored, expiry })
    this.#history.add(map, { type: 'set', key, ...stored, cursor: `${stored.revision}`, ...headersOf(options.trace) })
    this.fed.written(map, key, value, former?.value)
    return stored.revision
  }

  /** Removes a key. Undefined if the key was absent. */
  remove(map: string, key: string, trace?: TracedCall): Revision | undefined {
    this.#expire()
    this.#tables.get(map)?.guards.delete(key)
    return this.#drop(map, key, 'delete', trace)
  }

  /** Removes a key, unless it was written since this revision. */
  removeUnchanged(map: string, key: string, revision: Revision | undefined): void {
    if (this.#table(map).records.get(key)?.revision === revision) this.remove(map, key)
  }

  /**
   * Yields the entries of a range. Each step looks up the next key in the map as it is then, so changes during the scan
   * do no harm.
   */
  async *scan(map: string, range: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry> {
    const { keys, records } = this.#table(map)
    let { from, until } = range
    for (let left = options.limit; left > 0; left--) {
      this.#calls.check(options)
      this.#expire()
      const end = until === '' ? keys.length : positionOf(keys, until)
      const at = options.reverse ? end - 1 : positionOf(keys, from)
      const key = keys[at]
      const stored = key === undefined ? undefined : records.get(key)
      if (key === undefined || stored === undefined || !isInRange(key, from, until)) return
      yield { key, ...this.#entryOf(stored) }
      if (options.reverse && key === '') return
      if (options.reverse) until = key
      else from = `${key}\0`
    }
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const from = options.from === undefined ? undefined : revisionOf(options.from)
    return { [Symbol.asyncIterator]: () => watchOf(this.#history, { map, ...range }, from, options) }
  }

  /** Waits for the next change of the map, if none has happened and there is a timer. */
  async changedKeys(map: string, _shard: number, options: ChangedKeysOptions): Promise<ChangedKeys> {
    const { since, wait, signal } = options
    const answer = (): ChangedKeys => {
      this.#calls.check(options)
      this.#expire()
      const changes = since === undefined ? undefined : this.#history.changedKeys(map, BigInt(since))
      return { changes, position: `${this.#revision}` }
    }
    const first = answer()
    if (first.changes?.length !== 0 || wait === 0 || this.#ports === undefined) return first
    const over = new JoinedSignal([signal])
    const changes = watchOf(this.#history, { map, from: '', until: '' }, this.#revision, { signal: over.signal })
    await Promise.race([changes.next().catch(() => {}), pauseUnlessAborted(this.#ports, wait, over.signal)])
    over.abort(undefined)
    over.release()
    return answer()
  }

  #entryOf({ value, revision, expiry }: Stored): Omit<StoredValue, 'receipt'> {
    const entry = { value: value.slice(), revision }
    return expiry === undefined ? entry : { ...entry, ttl: Math.max(1, Math.ceil(expiry.priority - this.#now)) }
  }

  #drop(map: string, key: string, kind: Exclude<ChangeKind, 'set'>, trace?: TracedCall): Revision | undefined {
    const table = this.#tables.get(map)
    const stored = table?.records.get(key)
    if (table === undefined || stored === undefined) return undefined
    table.records.delete(key)
    table.keys.splice(positionOf(table.keys, key), 1)
    if (stored.expiry !== undefined) this.#expiries.remove(stored.expiry)
    const revision = this.#nextRevision()
    const type = kind === 'delete' ? kind : 'expired'
    this.#history.add(map, { type, key, revision, cursor: `${revision}`, ...headersOf(trace) })
    this.fed.removed(map, key, kind, stored.value)
    return revision
  }

  get #now(): Millis {
    return this.#ports?.clock.now() ?? 0
  }

  #newExpiry(place: Place, ttl: Millis | undefined): HeapEntry<Place> | undefined {
    const expiry = ttl === undefined ? undefined : this.#expiries.add(place, this.#now + ttl)
    if (expiry?.position === 0) this.#wakeAtNextExpiry()
    return expiry
  }

  /** Removes the expired keys. Each call does so first, and a timer does so for the watches. */
  #expire(): void {
    for (
      let due = this.#expiries.peek();
      due !== undefined && this.#expiries.lowest <= this.#now;
      due = this.#expiries.peek()
    )
      this.#drop(due.map, due.key, 'expired')
  }

  #wakeAtNextExpiry(): void {
    this.#timer?.cancel()
    if (this.#expiries.size === 0) return
    this.#timer = this.#ports?.scheduler.at(this.#expiries.lowest, () => {
      this.#expire()
      this.#wakeAtNextExpiry()
    })
  }

  #table(map: string): Table {
    this.#expire()
    return this.#tables.getOrInsertComputed(map, () => ({ keys: [], records: new Map(), guards: new Map() }))
  }

  #nextRevision(): Revision {
    this.#revision += 1n
    return this.#revision
  }
}

interface Selection extends KeyRange {
  readonly map: string
}

/** The newest changes of all maps, the oldest first. Invariant: `changes[i]` has the revision `forgotten + 1 + i`. */
class ChangeHistory {
  readonly watches = new Set<Feed<Change>>()
  isClosed = false
  readonly #changes: { readonly map: string; readonly change: Change }[] = []
  readonly #limit: number
  #forgotten: Revision = 0n

  constructor(limit: number) {
    this.#limit = limit
  }

  get revision(): Revision {
    return this.#forgotten + BigInt(this.#changes.length)
  }

  add(map: string, change: Change): void {
    this.#changes.push({ map, change })
    for (const watch of this.watches) watch.wake()
    // Forgetting many changes at once keeps the cost of each change constant.
    if (this.#changes.length >= this.#limit * 2) {
      this.#forgotten += BigInt(this.#changes.splice(0, this.#changes.length - this.#limit).length)
    }
  }

  /** Returns the first change after `revision` that a watch has selected, or the revision up to which there is none. */
  after(revision: Revision, { map, from, until }: Selection): Change | Revision {
    if (revision < this.#forgotten) throw compacted(revision, this.#forgotten)
    for (let at = Number(revision - this.#forgotten); at < this.#changes.length; at++) {
      const entry = this.#changes[at]
      if (entry?.map === map && isInRange(entry.change.key, from, until)) return entry.change
    }
    return revision > this.revision ? revision : this.revision
  }

  /** Returns the keys of a map that have changed after `revision`; undefined if some changes are forgotten. */
  changedKeys(map: string, revision: Revision): ChangedKeys['changes'] {
    if (revision < this.#forgotten) return undefined
    const newest = new Map<string, Revision>()
    for (const { map: changed, change } of this.#changes.slice(Number(revision - this.#forgotten))) {
      if (changed === map) newest.set(change.key, change.type === 'set' ? change.revision : 0n)
    }
    return Array.from(newest, ([key, last]) => ({ key, revision: last }))
  }

  close(): void {
    this.isClosed = true
    for (const watch of this.watches) watch.wake()
  }
}

/** Starts a watch. It reads the history on request, so a slow consumer takes no memory. */
function watchOf(
  history: ChangeHistory,
  selection: Selection,
  from: Revision | undefined,
  options: WatchOptions,
): Feed<Change> {
  const { signal, onStanding } = options
  let position: Revision = 0n
  const source: FeedSource<Change> = {
    begin: () => {
      position = from ?? history.revision
      history.watches.add(feed)
      if (onStanding !== undefined)
        Promise.resolve()
          .then(onStanding)
          .catch((error: unknown) => feed.fail(error))
    },
    take: () => {
      if (history.isClosed) throw closed()
      const found = history.after(position, selection)
      position = typeof found === 'bigint' ? found : found.revision
      return typeof found === 'bigint' ? undefined : copyOf(found)
    },
    end: () => void history.watches.delete(feed),
  }
  const feed = new Feed(source, signal)
  return feed
}

function copyOf(change: Change): Change {
  return change.type === 'set' ? { ...change, value: change.value.slice() } : change
}

function headersOf(trace: TracedCall | undefined): Pick<Change, 'headers'> {
  return trace === undefined ? {} : { headers: withTrace({}, trace.context, 0) }
}

/** Returns the revision that a cursor stands for: a cursor of this driver is a revision in decimal digits. */
function revisionOf(from: Revision | string): Revision {
  if (typeof from === 'bigint') return from
  if (!/^\d{1,20}$/.test(from)) throw invalidCursor(from)
  return BigInt(from)
}

function compacted(revision: Revision, forgotten: Revision): TroupeError {
  return new TroupeError(
    'COMPACTED',
    `a watch cannot start at revision ${revision}: changes up to ${forgotten} are forgotten. Read the map and watch from now on.`,
    {
      details: { forgotten },
    },
  )
}
