/** Reads, deletes and finds the keys of maps that are sharded by ranges. */

import { boundsOf } from '../../../base/key-interval.ts'
import { compareKeys } from '../../../base/key-order.ts'
import { COMMAND, type Page, type ScanQuery } from '../../../command/command.ts'
import { partsOf } from '../../../sharding/ranges.ts'
import type { CallOptions, KeyRange, ScanOptions } from '../../contract.ts'
import { type Bodies, commandVerb } from '../route/body.ts'
import { Moved, Operation, RANGES_READY, READY } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { FirstRange } from './first-range.ts'
import { despiteMoves } from './moving.ts'
import { readPage } from './page.ts'
import type { Pages } from './paged.ts'
import { missingOf, PAGE_BYTES, PAGE_ENTRIES, type RangePage } from './scan.ts'

/** How often a map is cleared while others write to it. */
const MOST_ROUNDS = 10
const CLEAR = commandVerb(COMMAND.clear)

export class RangedMaps {
  readonly #router: Router
  readonly #firstRange: FirstRange

  constructor(router: Router) {
    this.#router = router
    this.#firstRange = new FirstRange(router)
  }

  /** Resolves once the cluster has range shards. The first call on a ranged map of a cluster creates the first one. */
  async whenReady(options: CallOptions): Promise<void> {
    await this.submit(new Operation(RANGES_READY, {}), options)
  }

  /**
   * Submits an operation, and asks for the first range shard if there is none. The operation waits for that
   * shard in the router, so that later ones do not overtake it.
   *
   * @param written the keys that the operation changes, from `orderedKey`
   */
  submit<Answer>(operation: Operation<Answer>, options: CallOptions, written?: readonly string[]): Promise<Answer> {
    operation.ordered = written
    const answer = this.#router.submit(operation, options)
    const isAdmitted = operation.number > 0
    if (isAdmitted && this.#router.lanes.ranges.length === 0) this.#firstRange.askFor(operation, answer)
    return answer
  }

  /** Yields the keys of a range, shard by shard. It asks only the shards that have keys of the range. */
  async *scan(map: string, range: KeyRange, options: ScanOptions): Pages {
    await this.whenReady(options)
    let rest: KeyRange | undefined = range
    let following = this.page(map, rest, options)
    for (let left = options.limit; left > 0 && rest !== undefined; ) {
      const page: RangePage | undefined = await following
      if (page === undefined) return
      if (page.missing !== undefined) options.onMissing?.(page.missing)
      rest = page.rest
      // Read the next page while the consumer takes this one.
      if (rest !== undefined && left > page.entries.length) {
        following = this.page(map, rest, { ...options, limit: left - page.entries.length })
        following.catch(() => {})
      }
      if (page.entries.length > 0) yield page.entries.slice(0, left)
      left -= page.entries.length
    }
  }

  /** Deletes all keys of a map, and resolves with their number. */
  async clear(bodies: Bodies, map: string, options: CallOptions): Promise<number> {
    await this.#afterWrites(map, options)
    await this.whenReady(options)
    const value = bodies.write((writer) => writer.text(map))
    let count = 0
    // Keys that move to another shard meanwhile can miss the command. So repeat it until there are none.
    for (let round = 0; round < MOST_ROUNDS; round++) {
      for (const { shard } of partsOf(this.#router.lanes.ranges, { map, from: '', until: '' })) {
        try {
          count += (await this.#router.submit(new Operation(CLEAR, { shard, value }), options)).revision
        } catch (error) {
          if (!(error instanceof Moved)) throw error
        }
      }
      const first = await this.scan(map, { from: '', until: '' }, { ...options, reverse: false, limit: 1 }).next()
      if (first.done === true) break
    }
    return count
  }

  /** Reads the next entries of a range from the first of its shards, which may have none; undefined for an empty range. */
  async page(
    map: string,
    range: KeyRange,
    options: ScanOptions,
    byteLimit: number = PAGE_BYTES,
  ): Promise<RangePage | undefined> {
    const { reverse } = options
    if (range.until !== '' && compareKeys(range.from, range.until) >= 0) return undefined
    /** The page that is being read, for the case that its shard does not answer. */
    let asked: { readonly shard: number; readonly rest: KeyRange | undefined } | undefined
    const read = async (): Promise<RangePage | undefined> => {
      const parts = partsOf(this.#router.lanes.ranges, { map, ...range })
      const part = parts.at(reverse ? -1 : 0)
      if (part === undefined) return undefined
      const bounds = boundsOf(map, part)
      const query = { map, ...bounds, reverse, limit: Math.min(PAGE_ENTRIES, options.limit), byteLimit }
      const whole = parts.length > 1 ? range : undefined
      asked = { shard: part.shard, rest: restOf(undefined, query, whole) }
      const { entries, next } = await readPage(this.#router, part.shard, query, options)
      return { entries, rest: restOf(next, query, whole) }
    }
    try {
      return await despiteMoves(this.#router.options, options, read)
    } catch (error) {
      if (asked === undefined) throw error
      return { entries: [], rest: asked.rest, missing: missingOf(asked.shard, error, options) }
    }
  }

  /** Resolves once the writes to a map that are under way now have ended. */
  #afterWrites(map: string, options: CallOptions): Promise<unknown> {
    const operation = new Operation(READY, {})
    operation.ordered = this.#router.order.keysOf(map)
    return this.#router.submit(operation, options)
  }
}

/**
 * The keys that follow a page.
 *
 * @param range the keys that the scan still had before the page; undefined if they all lie in the shard of the page
 */
function restOf(
  next: Page['next'],
  { from, until, reverse }: ScanQuery,
  range: KeyRange | undefined,
): KeyRange | undefined {
  const bounds = range ?? { from, until }
  if (next !== undefined) return reverse ? { ...bounds, until: next } : { ...bounds, from: next }
  if (range === undefined) return undefined
  return reverse ? { from: range.from, until: from } : { from: until, until: range.until }
}
