/** Merges the keys of several shards in order, page by page, as the consumer reads. */

import { isTroupeError } from '../../../base/error.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import type { KeyRange, ScanOptions } from '../../../contract/contract.ts'
import type { MissingShard } from '../../../contract/facet/map.ts'
import type { PageEntry } from '../../format/command/command.ts'
import type { Router } from '../route/router.ts'
import { readPage } from './page.ts'
import type { Pages } from './paged.ts'

export const PAGE_ENTRIES = 1000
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
export type PageReader = (range: KeyRange) => Promise<RangePage>

/** Yields the keys of a range from all shards of hashed keys. */
export async function* scan(router: Router, map: string, range: KeyRange, options: ScanOptions): Pages {
  const shards = await router.whenReady(options)
  const { reverse } = options
  const limit = Math.min(PAGE_ENTRIES, options.limit)
  if (limit <= 0) return
  const readerOf =
    (shard: number): PageReader =>
    async (asked) => {
      const query = { map, ...asked, reverse, limit, byteLimit: PAGE_BYTES }
      try {
        const { entries, next } = await readPage(router, shard, query, options)
        if (next === undefined) return { entries, rest: undefined }
        return { entries, rest: reverse ? { ...asked, until: next } : { ...asked, from: next } }
      } catch (error) {
        return { entries: [], rest: undefined, missing: missingOf(shard, error, options) }
      }
    }
  yield* mergePages(
    shards.map((shard) => ({ range, read: readerOf(shard) })),
    options,
  )
}

/** Asks all sources for their first page at once, and for each next page when the previous one is begun. */
export async function* mergePages(
  sources: readonly { readonly range: KeyRange; readonly read: PageReader }[],
  options: ScanOptions,
): Pages {
  const streams = sources.map(({ range, read }) => new PageStream(range, read, options.onMissing))
  const queue: PageStream[] = []
  for (const stream of streams) if (await stream.turn()) insert(queue, stream, options.reverse)
  let merged: PageEntry[] = []
  for (let left = options.limit; left > 0; left--) {
    const first = queue.shift()
    if (first?.head === undefined) return
    merged.push(first.head)
    const hasMore = left > 1 && first.advance()
    if (!hasMore || merged.length === PAGE_ENTRIES) {
      yield merged
      merged = []
    }
    if (hasMore || (left > 1 && (await first.turn()))) insert(queue, first, options.reverse)
  }
}

/** The entries that a scan reads from one source, in order. */
class PageStream {
  /** The next entry of the source; undefined before the first `turn` and at the end. */
  head: PageEntry | undefined
  readonly #read: PageReader
  readonly #onMissing: ScanOptions['onMissing']
  #page: readonly PageEntry[] = []
  #at = 0
  #following: Promise<RangePage> | undefined

  constructor(range: KeyRange, read: PageReader, onMissing: ScanOptions['onMissing']) {
    this.#onMissing = onMissing
    this.#read = read
    this.#fetch(range)
  }

  /** Moves `head` to the next entry of the page. Returns false at the end of the page. */
  advance(): boolean {
    this.head = this.#page[this.#at]
    this.#at++
    return this.head !== undefined
  }

  /** Moves `head` to the first entry of the next page. Resolves with false at the end of the range. */
  async turn(): Promise<boolean> {
    while (this.#following !== undefined) {
      const { entries, rest, missing } = await this.#following
      this.#following = undefined
      if (missing !== undefined) this.#onMissing?.(missing)
      this.#page = entries
      this.#at = 0
      if (rest !== undefined) this.#fetch(rest)
      if (this.advance()) return true
    }
    return false
  }

  #fetch(range: KeyRange): void {
    this.#following = this.#read(range)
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
