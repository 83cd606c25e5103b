/** Scans maps: reads pages of keys from the shards as the reader needs them, and merges them in order. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { KeyRange, ReadOptions, ScannedEntry, ScanOptions } from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import type { MissingShard } from '../../../contract/facet/map.ts'
import { decodePage, encodeScan, type Page, type PageEntry, type ScanQuery } from '../../format/command/command.ts'
import { MIGRATION_QUERY } from '../../format/command/migration.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { encodeValue } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { whenFilled } from './filling.ts'
import { localAnswer, maxAgeOf } from './record.ts'

const PAGE_ENTRIES = 1000
/** The size of a source's first page in a scan without a low limit. A smaller one would cost about as much. */
const FIRST_ENTRIES = 32
/** The same for a scan with only one source. */
const ONLY_FIRST_ENTRIES = 128
/** How many times as large as the one before a page is. */
const GROWTH = 16
export const PAGE_BYTES: number = 256 * 1024

export interface RangePage {
  readonly entries: readonly PageEntry[]
  /** The keys that are left; undefined at the end. */
  readonly rest: KeyRange | undefined
  /** Set if the page is empty because its shard has not answered. */
  readonly missing?: MissingShard | undefined
}

/** Returns the shard that has not answered, if the scan may go on without it. Throws the error otherwise. */
export function missingOf(shard: number, error: unknown, { onMissing, signal }: ScanOptions): MissingShard {
  // The reason of an abort may be a `TIMEOUT` too.
  if (onMissing === undefined || signal?.aborted === true || !isTroupeError(error, 'NO_QUORUM', 'TIMEOUT')) throw error
  return { shard, error }
}

/** Reads the first entries of a range, which may be none. */
export type PageReader = (range: KeyRange, limit: number) => Promise<RangePage>

interface Source {
  readonly range: KeyRange
  readonly read: PageReader
}

/** Reads a page. The value of the operation is the encoded query. */
const PAGE: Verb<Page> = {
  operation: OPERATION.query,
  isWrite: false,
  encode: encodeValue,
  decode(bytes: Uint8Array): Page {
    const page = decodePage(bytes)
    if (page.status !== 'ok') throw refusal(page.status, page.revision)
    return page
  },
  measured: { kind: 'map', operation: 'scan' },
}

const LOCAL_PAGE: Verb<Page> = {
  operation: OPERATION.localQuery,
  isWrite: false,
  encode(writer: ByteWriter, { value, maxAge }: Operation<Page>): void {
    writer.f64(maxAge)
    writer.raw(value)
  },
  decode(bytes: Uint8Array, operation: Operation<Page>): Page {
    return PAGE.decode(localAnswer(bytes, operation.receipt).reply, operation)
  },
  measured: PAGE.measured,
}

export interface PageOptions extends ReadOptions {
  /** Whether a migration reads: its marks do not bar the scan, which leaves out the keys that are attached to leases. */
  readonly isMigration?: boolean
}

/** Reads one page of a shard's keys, in order and as of one moment. */
export function readPage(router: Router, shard: number, query: ScanQuery, options: PageOptions): Promise<Page> {
  const writer = new ByteWriter()
  if (options.isMigration === true) writer.u8(MIGRATION_QUERY.scan)
  encodeScan(writer, query)
  const maxAge = maxAgeOf(options.read)
  const verb = maxAge < 0 ? PAGE : LOCAL_PAGE
  const operation = new Operation(verb, { map: query.map, shard, value: writer.take(0), maxAge })
  const page = router.submit(operation, options)
  // The node reads this page while the application takes the last one, which may not end the turn of the event loop.
  if (query.limit > 1) operation.link?.flush()
  return page
}

/** Yields the keys of a range from all shards of hashed keys, or from the one that the options name. */
export async function* scan(router: Router, map: string, range: KeyRange, options: ScanOptions): Pages {
  const shards = await router.whenReady(options)
  const { reverse } = options
  const readerOf =
    (shard: number): PageReader =>
    async (asked, limit) => {
      const query = { map, ...asked, reverse, limit, byteLimit: PAGE_BYTES }
      try {
        const { entries, next } = await whenFilled(router, options, (call) => readPage(router, shard, query, call))
        if (next === undefined) return { entries, rest: undefined }
        return { entries, rest: reverse ? { ...asked, until: next } : { ...asked, from: next } }
      } catch (error) {
        return { entries: [], rest: undefined, missing: missingOf(shard, error, options) }
      }
    }
  yield* mergePages(
    (options.shard === undefined ? shards : [options.shard]).map((shard) => ({ range, read: readerOf(shard) })),
    options,
  )
}

/** Asks all sources for their first page at once. Pages begin small, so that a scan that is left early has read little. */
export async function* mergePages(sources: readonly Source[], options: ScanOptions): Pages {
  if (options.limit <= 0) return
  const small = sources.length === 1 ? ONLY_FIRST_ENTRIES : FIRST_ENTRIES
  const size = options.limit <= PAGE_ENTRIES ? options.limit : small
  const streams = sources.map(({ range, read }) => new PageStream({ range, read, size }, options))
  const queue: PageStream[] = []
  for (const stream of streams) if (await stream.nextPage()) insert(queue, stream, options.reverse)
  let merged: PageEntry[] = []
  let first = queue.shift()
  for (let left = options.limit; left > 0 && first?.head !== undefined; left--) {
    merged.push(first.head)
    const hasMore = left > 1 && first.advance()
    if (!hasMore || first.isDue || merged.length === PAGE_ENTRIES) {
      yield merged
      merged = []
      if (first.isDue && left > 1) first.fetch()
    }
    // The only source needs no place in the queue.
    if (hasMore && queue.length === 0) continue
    if (hasMore || (left > 1 && (await first.nextPage()))) insert(queue, first, options.reverse)
    first = queue.shift()
  }
}

/** The entries that a scan reads from one source, in order. */
class PageStream {
  /** The next entry of the source; undefined before the first `nextPage` and at the end. */
  head: PageEntry | undefined
  readonly #read: PageReader
  readonly #options: ScanOptions
  #page: readonly PageEntry[] = []
  #at = 0
  #pages = 0
  /** The keys that no page was asked for yet; undefined if none are needed. */
  #rest: KeyRange | undefined
  /** The limit of the next page. */
  #size: number
  /** How many entries the reader may still need. */
  #left: number
  #following: Promise<RangePage> | undefined

  constructor({ range, read, size }: Source & { readonly size: number }, options: ScanOptions) {
    this.#options = options
    this.#read = read
    this.#rest = range
    this.#size = size
    this.#left = options.limit
    this.fetch()
  }

  /** Whether it is time to ask for the next page: a quarter into this one, so that all sources are asked side by side. */
  get isDue(): boolean {
    return this.#rest !== undefined && 4 * (this.#at - 1) >= this.#page.length
  }

  /** Moves `head` to the next entry of the page. Returns false at the end of the page. */
  advance(): boolean {
    this.head = this.#page[this.#at]
    this.#at++
    return this.head !== undefined
  }

  /** Moves `head` to the first entry of the next page. Resolves with false at the end of the range. */
  async nextPage(): Promise<boolean> {
    for (this.fetch(); this.#following !== undefined; this.fetch()) {
      const { entries, rest, missing } = await this.#following
      this.#following = undefined
      if (missing !== undefined) this.#options.onMissing?.(missing)
      this.#page = entries
      this.#at = 0
      this.#left -= entries.length
      this.#rest = this.#left > 0 ? rest : undefined
      // A reader that has come this far will probably go on.
      if (++this.#pages > 2) this.fetch()
      if (this.advance()) return true
    }
    return false
  }

  /** Asks for the next page, unless that has happened. */
  fetch(): void {
    if (this.#rest === undefined) return
    this.#following = this.#read(this.#rest, Math.min(this.#size, this.#left))
    this.#rest = undefined
    this.#size = Math.min(PAGE_ENTRIES, GROWTH * this.#size)
    // Ignore the error here: the reader gets it with the next page. Nobody needs it if the reader has left the scan.
    this.#following.catch(() => {})
  }
}

/** Inserts a stream into the queue, which is ordered by the streams' next keys. */
function insert(queue: PageStream[], stream: PageStream, reverse: boolean): void {
  let low = 0
  let high = queue.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const order = compareKeys(queue[middle]?.head?.key ?? '', stream.head?.key ?? '')
    if (reverse ? order > 0 : order < 0) low = middle + 1
    else high = middle
  }
  queue.splice(low, 0, stream)
}

/** The entries of a scan in order, some at a time. */
export type Pages = AsyncGenerator<readonly PageEntry[], undefined>

/** Gives the entries of a scan to its reader one by one, and needs no promise for those that have arrived. */
export class PagedScan implements PolledIterator<ScannedEntry>, AsyncIterable<ScannedEntry> {
  readonly #pages: Pages
  readonly #signal: AbortSignal | undefined
  #page: readonly PageEntry[] = []
  #at = 0
  /** Resolves with false after the last page. Undefined while no page is awaited. */
  #loading: Promise<boolean> | undefined

  constructor(pages: Pages, signal: AbortSignal | undefined) {
    this.#pages = pages
    this.#signal = signal
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  poll(): ScannedEntry | undefined {
    const entry = this.#page[this.#at]
    if (entry === undefined || this.#signal?.aborted === true) return undefined
    this.#at++
    const { key, value, ttl = 0 } = entry
    const revision = BigInt(entry.revision)
    return ttl === 0 ? { key, value, revision } : { key, value, revision, ttl }
  }

  async next(): Promise<IteratorResult<ScannedEntry, undefined>> {
    for (;;) {
      const value = this.poll()
      if (value !== undefined) return { done: false, value }
      if (this.#at < this.#page.length) {
        await this.return()
        throw this.#signal?.reason
      }
      this.#loading ??= this.#loadPage()
      if (!(await this.#loading)) return { done: true, value: undefined }
    }
  }

  async return(): Promise<IteratorResult<ScannedEntry, undefined>> {
    await this.#pages.return(undefined)
    this.#page = []
    return { done: true, value: undefined }
  }

  async #loadPage(): Promise<boolean> {
    try {
      const { done, value = [] } = await this.#pages.next()
      this.#page = value
      this.#at = 0
      return done !== true
    } finally {
      this.#loading = undefined
    }
  }
}
