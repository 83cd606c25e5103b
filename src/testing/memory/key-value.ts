/** The maps of the memory driver: sorted tables, and the newest changes for watches. */

import { TroupeError } from '../../base/error.ts'
import { isInRange, positionOf } from '../../base/key/key-order.ts'
import { Feed, type FeedSource } from '../../call/feed.ts'
import type {
  Absent,
  Accepted,
  AckOptions,
  CallOptions,
  Change,
  Fence,
  KeyRange,
  KeyValueFacet,
  MapSize,
  ReadOptions,
  Receipt,
  Revision,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import { closed, invalidCursor, wrongRevision } from '../../contract/errors.ts'
import type { TracedOptions } from '../../contract/facet/call.ts'
import type { TracedCall } from '../../telemetry/span.ts'
import { withTrace } from '../../telemetry/trace/headers.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'

interface Stored {
  readonly value: Uint8Array
  readonly revision: Revision
}

/** A map as a sorted table. Invariant: `keys` has the keys of `records` in order. */
interface Table {
  readonly keys: string[]
  readonly records: Map<string, Stored>
}

const WRITTEN: Receipt = MEMORY_RECEIPT
const LOCAL: Receipt = { ...WRITTEN, guarantee: 'local' }

export class MemoryKeyValue implements KeyValueFacet {
  readonly #tables = new Map<string, Table>()
  readonly #history: History
  readonly #calls: MemoryCalls
  readonly #checkFence: (fence: Fence, map: string, key: string) => void
  #revision: Revision = 0n

  /** @param checkFence throws `FENCED` for an outdated token */
  constructor(historyLimit: number, calls: MemoryCalls, checkFence: (fence: Fence, map: string, key: string) => void) {
    this.#history = new History(historyLimit)
    this.#calls = calls
    this.#checkFence = checkFence
    calls.onClose(() => this.#history.close())
  }

  /** The revision of the newest change. */
  get revision(): Revision {
    return this.#revision
  }

  get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    return this.#calls.answer(options, () => {
      const receipt = options.read === undefined || options.read === 'linearizable' ? WRITTEN : LOCAL
      const stored = this.#table(map).records.get(key)
      if (stored === undefined) return { value: undefined, receipt }
      return { value: stored.value.slice(), revision: stored.revision, receipt }
    })
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions & TracedOptions): Promise<Written> {
    return this.#calls.answer(options, () => {
      if (options.fence !== undefined) this.#checkFence(options.fence, map, key)
      this.checkRevision(map, key, options.ifRevision)
      return { revision: this.put(map, key, value, options.trace), receipt: WRITTEN }
    })
  }

  delete(
    map: string,
    key: string,
    options: WriteOptions & TracedOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    return this.#calls.answer(options, () => {
      if (options.fence !== undefined) this.#checkFence(options.fence, map, key)
      this.checkRevision(map, key, options.ifRevision)
      const revision = this.remove(map, key, options.trace)
      return { existed: revision !== undefined, revision: revision ?? this.#revision, receipt: WRITTEN }
    })
  }

  /** The only copy is that of the leader and of all replicas, so `ack` makes no difference. */
  writeWithAck(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted> {
    return value === undefined ? this.delete(map, key, options) : this.set(map, key, value, options)
  }

  clear(map: string, options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => {
      const keys = [...this.#table(map).keys]
      for (const key of keys) this.remove(map, key)
      return keys.length
    })
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#calls.answer(options, () => {
      const sizes = Array.from(this.#tables, ([name, { keys }]) => ({ name, keys: keys.length }))
      return sizes.filter(({ keys }) => keys > 0).sort((a, b) => (a.name < b.name ? -1 : 1))
    })
  }

  /** Throws `CONFLICT` unless the key has the required revision, if a write requires one. */
  checkRevision(map: string, key: string, ifRevision: Revision | undefined): void {
    const revision = this.#table(map).records.get(key)?.revision ?? 0n
    if (ifRevision !== undefined && ifRevision !== revision) throw wrongRevision(ifRevision, revision)
  }

  put(map: string, key: string, value: Uint8Array, trace?: TracedCall): Revision {
    const { keys, records } = this.#table(map)
    if (!records.has(key)) keys.splice(positionOf(keys, key), 0, key)
    const stored = { value: value.slice(), revision: this.#nextRevision() }
    records.set(key, stored)
    this.#history.add(map, { type: 'set', key, ...stored, cursor: `${stored.revision}`, ...headersOf(trace) })
    return stored.revision
  }

  /** Removes a key. Undefined if the key was absent. */
  remove(map: string, key: string, trace?: TracedCall): Revision | undefined {
    const { keys, records } = this.#table(map)
    if (!records.delete(key)) return undefined
    keys.splice(positionOf(keys, key), 1)
    const revision = this.#nextRevision()
    this.#history.add(map, { type: 'delete', key, revision, cursor: `${revision}`, ...headersOf(trace) })
    return revision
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
      const end = until === '' ? keys.length : positionOf(keys, until)
      const at = options.reverse ? end - 1 : positionOf(keys, from)
      const key = keys[at]
      const stored = key === undefined ? undefined : records.get(key)
      if (key === undefined || stored === undefined || !isInRange(key, from, until)) return
      yield { key, value: stored.value.slice(), revision: stored.revision }
      if (options.reverse && key === '') return
      if (options.reverse) until = key
      else from = `${key}\0`
    }
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const from = options.from === undefined ? undefined : revisionOf(options.from)
    return { [Symbol.asyncIterator]: () => watchOf(this.#history, { map, ...range }, from, options) }
  }

  #table(map: string): Table {
    const known = this.#tables.get(map)
    if (known !== undefined) return known
    const table: Table = { keys: [], records: new Map() }
    this.#tables.set(map, table)
    return table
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
class History {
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

  close(): void {
    this.isClosed = true
    for (const watch of this.watches) watch.wake()
  }
}

/** Starts a watch. It reads the history on request, so a slow consumer takes no memory. */
function watchOf(
  history: History,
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
  return change.type === 'delete' ? change : { ...change, value: change.value.slice() }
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
