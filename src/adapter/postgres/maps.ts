/** Provides maps in PostgreSQL: each entry is a row. */

import type { TroupeError } from '../../base/error.ts'
import type {
  Absent,
  CallOptions,
  Fence,
  KeyRange,
  MapSize,
  Maps,
  ReadOptions,
  Receipt,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import { fenced, wrongRevision } from '../../contract/errors.ts'
import { leaseEnded } from '../shared/errors.ts'
import { PostgresBatches } from './batches.ts'
import { type Database, RECEIPT, type Statement } from './database.ts'
import { bytesArray, bytesOf, numbersArray, textOf } from './encoding.ts'
import { topicOf } from './notifier.ts'
import type { PostgresParts } from './parts.ts'

/** The answer about a read that would also accept an older value: the server always has the newest one. */
const LOCAL: Receipt = { ...RECEIPT, guarantee: 'local' }
const CONCURRENT_READS = 4

const READ: Statement = { text: 'SELECT * FROM @.read($1, $2)', isWrite: false }
const WRITE: Statement = { text: 'SELECT * FROM @.write($1, $2, $3, $4, $5, $6, $7)', isWrite: true }
const CLEAR: Statement = { text: 'SELECT @.clear($1, NULL) AS count', isWrite: true }
const LIST: Statement = {
  text: 'SELECT map AS name, count(*)::float8 AS keys FROM @.entries GROUP BY map ORDER BY map',
  isWrite: false,
}

interface Place {
  readonly map: string
  readonly key: string
}

interface Found {
  readonly at: bigint
  /** The value of the key; null if the key is absent. */
  readonly value: Uint8Array | null
  readonly revision: bigint
}

interface Change {
  readonly key: string
  /** The new value; undefined to delete the key. */
  readonly value: Uint8Array | undefined
  readonly condition: bigint | undefined
  readonly fence: Fence | undefined
  /** The lease that owns the key from now on. */
  readonly lease: bigint | undefined
}

interface Changed {
  /** The revision of the write; null if its condition does not hold, or if there was nothing to delete. */
  readonly revision: bigint | null
  /** The revision of the key before the write; null if the key was absent. */
  readonly present: bigint | null
}

export class PostgresMaps implements Maps {
  readonly #parts: PostgresParts
  readonly #reads: PostgresBatches<Place, StoredValue | Absent>
  readonly #writes: PostgresBatches<Change, Changed>

  constructor(parts: PostgresParts) {
    const { database, starts } = parts
    this.#parts = parts
    this.#reads = new PostgresBatches(database.calls, {
      send: (_, places, signal) => this.#read(places, signal),
      concurrency: CONCURRENT_READS,
      isWrite: false,
      bytesOf: ({ key }) => key.length,
    })
    this.#writes = new PostgresBatches(database.calls, {
      send: async (map, changes, signal) => {
        await starts.wait(map)
        return this.#write(map, changes, signal)
      },
      concurrency: 1,
      isWrite: true,
      bytesOf: ({ key, value }) => key.length + (value?.length ?? 0),
      // Send a write with a fence or lease in a statement of its own, because a statement has one fence or lease for
      // all of its keys.
      uniqueOf: ({ key, fence, lease }) => (fence === undefined && lease === undefined ? `=${key}` : undefined),
    })
  }

  async get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    const found = await this.#reads.add('', { map, key }, options)
    return options.read === undefined || options.read === 'linearizable' ? found : { ...found, receipt: LOCAL }
  }

  async set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    const { revision } = await this.change(map, { key, value, lease: undefined }, options)
    return { revision, receipt: RECEIPT }
  }

  async delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    const { revision, existed } = await this.change(map, { key, value: undefined, lease: undefined }, options)
    return { existed, revision, receipt: RECEIPT }
  }

  /** Writes or deletes a key. `lease` owns it from then on. */
  async change(
    map: string,
    change: Pick<Change, 'key' | 'value' | 'lease'>,
    { ifRevision: condition, fence, ...call }: WriteOptions,
  ): Promise<{ readonly revision: bigint; readonly existed: boolean }> {
    this.#parts.own.refuse('a change of a map')
    const value = change.value && this.#parts.database.values.toStored(change.value)
    const changed = await this.#writes.add(map, { ...change, value, condition, fence }, call)
    const present = changed.present ?? 0n
    if (condition !== undefined && condition !== present) throw wrongRevision(condition, present)
    return { revision: changed.revision ?? present, existed: present !== 0n }
  }

  async clear(map: string, options: CallOptions): Promise<number> {
    const [answer] = await this.#parts.database.query<{ count: bigint }>(options, CLEAR, [map])
    this.#parts.notifier.notify(topicOf('map', map))
    return Number(answer?.count ?? 0)
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry> {
    return scan(this.#parts.database, map, range, options)
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return this.#parts.database.query<MapSize>(options, LIST, [])
  }

  async #read(places: readonly Place[], signal: AbortSignal): Promise<readonly (StoredValue | Absent)[]> {
    const answers: (StoredValue | Absent)[] = places.map(() => ({ value: undefined, receipt: RECEIPT }))
    const { values } = this.#parts.database
    const asked = [places.map(({ map }) => map), bytesArray(places.map(({ key }) => bytesOf(key)))] as const
    const rows = await this.#parts.database.attempt<Found>(READ, asked, signal)
    for (const { at, value, revision } of rows)
      if (value !== null) answers[Number(at) - 1] = { value: values.fromStored(value), revision, receipt: RECEIPT }
    return answers
  }

  async #write(map: string, changes: readonly Change[], signal: AbortSignal): Promise<(Changed | TroupeError)[]> {
    const { fence, lease } = changes[0] ?? {}
    const rows = await this.#parts.database.attempt<Changed & { readonly at: bigint }>(
      WRITE,
      [
        map,
        bytesArray(changes.map(({ key }) => bytesOf(key))),
        bytesArray(changes.map(({ value }) => value)),
        numbersArray(changes.map(({ condition }) => condition)),
        lease ?? null,
        fence === undefined ? null : bytesOf(fence.name),
        fence?.token ?? null,
      ],
      signal,
    )
    if (rows.some(({ revision }) => revision !== null)) this.#parts.notifier.notify(topicOf('map', map))
    if (rows.length === 0) return changes.map(() => (fence === undefined ? leaseEnded() : fenced(fence)))
    const answers: Changed[] = []
    for (const row of rows) answers[Number(row.at) - 1] = row
    return answers
  }
}

const FIRST_PAGE = 16
const LARGEST_PAGE = 1000
/** The size that a page of entries should have, so that a page with large values fits into memory. */
const PAGE_BYTES = 1024 * 1024

const COLUMNS = 'SELECT key, value, revision FROM @.entries WHERE map = $1'
/**
 * The statement that reads a page. Forwards, `$2` is the first key of the page. In reverse, `$3` is the key after it;
 * null stands for the end.
 */
const FORWARDS: Statement = {
  text: `${COLUMNS} AND key >= $2 AND ($3::bytea IS NULL OR key < $3) ORDER BY key LIMIT $4`,
  isWrite: false,
}
const REVERSE: Statement = {
  text: `${COLUMNS} AND key >= $2 AND ($3::bytea IS NULL OR key < $3) ORDER BY key DESC LIMIT $4`,
  isWrite: false,
}

interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly revision: bigint
}

/** Yields the entries of a range. Each page is a read of its own. */
async function* scan(
  database: Database,
  map: string,
  range: KeyRange,
  options: ScanOptions,
): AsyncGenerator<ScannedEntry> {
  let left = options.limit
  let from = bytesOf(range.from)
  let until = range.until === '' ? null : bytesOf(range.until)
  for (let size = FIRST_PAGE; left > 0; ) {
    const most = Math.min(size, left)
    const page = await database.query<Entry>(options, options.reverse ? REVERSE : FORWARDS, [map, from, until, most])
    let bytes = 0
    for (const { key, value, revision } of page) {
      options.signal?.throwIfAborted()
      yield { key: textOf(key), value: database.values.fromStored(value), revision }
      bytes += key.length + value.length
    }
    const last = page.at(-1)
    if (last === undefined || page.length < most) return
    left -= page.length
    if (options.reverse) until = last.key
    else from = Buffer.concat([last.key, Buffer.alloc(1)])
    size = Math.min(LARGEST_PAGE, size * 4, Math.max(1, Math.floor((PAGE_BYTES * page.length) / bytes)))
  }
}
