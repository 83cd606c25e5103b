/** Provides maps in PostgreSQL: each entry is a row. */

import { required } from '../../../base/assert.ts'
import type { WallMillis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type {
  Absent,
  CallOptions,
  FedMap,
  KeyRange,
  MapFeed,
  MapSize,
  Maps,
  Place,
  ReadOptions,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  WriteOptions,
  Written,
} from '../../../contract/contract.ts'
import { PostgresBatches } from '../connection/batches.ts'
import type { Statement } from '../connection/database.ts'
import { bytesOf, textOf } from '../connection/encoding.ts'
import { causeOf } from '../connection/failure.ts'
import { topicOf } from '../connection/notifier.ts'
import { listFeeds, setFeed } from '../part/feeds.ts'
import type { PostgresParts } from '../part/parts.ts'
import type { PostgresWrites } from '../write/writes.ts'
import { END_OF_MAP, type KeyPages, keyPages, readKeyPage } from './key-pages.ts'
import { isExpired, type Row, readKeys } from './reads.ts'

const CONCURRENT_READS = 4

const GET_WITHIN: Statement = {
  text: "SELECT encode(value, 'hex') AS hex FROM @.find_keys(ARRAY[$1], ARRAY[$2::bytea]) WHERE ttl IS NULL OR ttl > 0",
  isWrite: false,
}
const CLAIM: Statement = { text: 'SELECT WHERE @.claim_key($1, $2, $3, $4)', isWrite: true }
const CLEAR: Statement = { text: 'SELECT @.clear($1, NULL) AS count', isWrite: true }
const LIST: Statement = {
  text: `SELECT map AS name, count(*)::float8 AS keys FROM @.entries
    WHERE expires_at IS NULL OR expires_at > (SELECT @.clock()) GROUP BY map ORDER BY map`,
  isWrite: false,
}

/** Jumps from map to map in the index, and reads at most `$1` keys of each. */
const LIST_ROUGHLY: Statement = {
  text: `WITH RECURSIVE names (name) AS (
      SELECT min(map) FROM @.entries
      UNION ALL SELECT (SELECT min(map) FROM @.entries WHERE map > name) FROM names WHERE name IS NOT NULL
    )
    SELECT name, count(*)::float8 AS keys FROM names, LATERAL (
      SELECT FROM @.entries WHERE map = name AND (expires_at IS NULL OR expires_at > (SELECT @.clock()))
      ORDER BY key LIMIT $1
    ) AS found GROUP BY name ORDER BY name`,
  isWrite: false,
}

export class PostgresMaps implements Maps {
  readonly #parts: PostgresParts
  readonly #reads: PostgresBatches<Place, StoredValue | Absent>
  readonly #writes: PostgresWrites

  constructor(parts: PostgresParts, writes: PostgresWrites) {
    this.#parts = parts
    this.#writes = writes
    this.#reads = new PostgresBatches(parts.database.calls, {
      send: (_, places, signal) => readKeys(parts, places, signal),
      concurrency: CONCURRENT_READS,
      isWrite: false,
      bytesOf: ({ key }) => key.length,
    })
  }

  async get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    const found = await this.#reads.add('', { map, key }, options)
    return options.read === undefined || options.read === 'linearizable'
      ? found
      : { ...found, receipt: { ...found.receipt, guarantee: 'local' } }
  }

  async getWithin(map: string, key: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const { database, own } = this.#parts
    const [row] = await own.query<{ hex: string }>(options, GET_WITHIN, [map, bytesOf(key)])
    return row && database.values.fromStored(Buffer.from(row.hex, 'hex'))
  }

  async claim(map: string, key: string, value: Uint8Array, options: CallOptions): Promise<boolean> {
    const { database, own } = this.#parts
    const values = [map, bytesOf(key), database.values.toStored(value), own.current !== undefined]
    return own.query(options, CLAIM, values).then(
      (rows) => rows.length > 0,
      (error: unknown) => (causeOf(error).code === 'TCLMD' ? false : Promise.reject(error)),
    )
  }

  async set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    const { revision } = await this.#writes.run(map, { kind: 'write', key, value }, options)
    return { revision: revision ?? 0n, receipt: this.#parts.database.receipt }
  }

  async delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    const { revision } = await this.#writes.run(map, { kind: 'write', key, value: undefined }, options)
    return { existed: revision !== null, revision: revision ?? 0n, receipt: this.#parts.database.receipt }
  }

  async clear(map: string, options: CallOptions): Promise<number> {
    const { database, own } = this.#parts
    own.refuse('a change of a map')
    const [answer] = await database.calls.run(options, async (signal) => {
      await orAborted(this.#writes.allEnded(map), signal)
      return database.run<{ count: bigint }>(CLEAR, [map], signal)
    })
    this.#parts.notifier.notify(topicOf('map', map))
    return Number(required(answer, 'a count').count)
  }

  setFeed(map: string, feed: MapFeed | undefined, options: CallOptions): Promise<void> {
    return setFeed(this.#parts, map, feed, options)
  }

  feeds(options: CallOptions): Promise<readonly FedMap[]> {
    return listFeeds(this.#parts.database, options)
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry> {
    return scan(this.#parts, map, range, options)
  }

  time(_map: string, _key: string, options: CallOptions): Promise<WallMillis | undefined> {
    return this.#parts.database.time(options)
  }

  list(options: CallOptions & { readonly enough?: number }): Promise<readonly MapSize[]> {
    const { database } = this.#parts
    return options.enough === undefined
      ? database.query(options, LIST, [])
      : database.query(options, LIST_ROUGHLY, [options.enough])
  }
}

const FIRST_PAGE = 16
const LARGEST_PAGE = 1000
/** The size that a page of entries should have, so that a page with large values fits into memory. */
const PAGE_BYTES = 1024 * 1024

const pagesIn = (order: 'ASC' | 'DESC'): KeyPages =>
  keyPages(order, '@.may_read()', (rows) => ({
    text: `SELECT key, value, revision, (expires_at - (SELECT @.clock()))::float8 AS ttl FROM ${rows}
      ORDER BY key ${order} LIMIT $4`,
    isWrite: false,
  }))
const FORWARDS = pagesIn('ASC')
const REVERSE = pagesIn('DESC')

interface Entry extends Row {
  readonly key: Uint8Array
}

/** Yields the entries of a range. Each page is a read of its own. */
export async function* scan(
  parts: PostgresParts,
  map: string,
  range: KeyRange,
  options: ScanOptions,
): AsyncGenerator<ScannedEntry> {
  const pages = options.reverse ? REVERSE : FORWARDS
  let left = options.limit
  let skipped = 0
  let from = bytesOf(range.from)
  let until = range.until === '' ? END_OF_MAP : bytesOf(range.until)
  for (let size = FIRST_PAGE; left > 0;) {
    // Pages grow beyond the limit while they have expired keys.
    const most = Math.min(size, left + skipped)
    const page = await readKeyPage<Entry>(parts.database, pages, [map, from, until, most], options)
    const entries = (await presentOf(parts, map, page, options)).slice(0, left)
    for (const entry of entries) {
      options.signal?.throwIfAborted()
      yield entry
    }
    const last = page.at(-1)
    if (last === undefined || page.length < most) return
    left -= entries.length
    skipped += page.length - entries.length
    if (options.reverse) until = last.key
    else from = Buffer.concat([last.key, Buffer.alloc(1)])
    const bytes = page.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    size = Math.min(LARGEST_PAGE, size * 4, Math.max(1, Math.floor((PAGE_BYTES * page.length) / bytes)))
  }
}

/** Returns the entries of a page. Reads a key again if it seems expired, because only a read can be sure of that. */
async function presentOf(
  parts: PostgresParts,
  map: string,
  page: readonly Entry[],
  options: CallOptions,
): Promise<readonly ScannedEntry[]> {
  const { database } = parts
  const doubtful = page.filter(isExpired).map(({ key }) => ({ map, key: textOf(key) }))
  const again = doubtful.length === 0 ? [] : await database.persist(options, (end) => readKeys(parts, doubtful, end))
  const entries: ScannedEntry[] = []
  let next = 0
  for (const row of page) {
    const found = isExpired(row) ? again[next++] : { ...row, value: database.values.fromStored(row.value) }
    if (found?.value === undefined) continue
    const entry = { key: textOf(row.key), value: found.value, revision: found.revision }
    entries.push(typeof found.ttl === 'number' ? { ...entry, ttl: found.ttl } : entry)
  }
  return entries
}
