/** Reads, deletes and finds the keys of maps that are sharded by ranges. */

import { Backoff, withJitter } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { boundsOf } from '../../../base/key/key-interval.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { RetryPorts } from '../../../call/retry.ts'
import type { CallOptions, KeyRange, ScanOptions } from '../../../contract/contract.ts'
import type { Page, ScanQuery } from '../../format/command/command.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import { askForChange } from '../route/nodes.ts'
import { Moved, Operation, RANGES_READY, READY } from '../route/operation.ts'
import { PAUSES } from '../route/retry-timer.ts'
import { ENDLESS, type Router } from '../route/router.ts'
import type { WatchedPlace } from '../stream/layout.ts'
import { clearRanges } from './clear.ts'
import { mergePages, missingOf, PAGE_BYTES, type Pages, type RangePage, readPage } from './scan.ts'

/** How long a watch that begins waits for the revision of a shard whose keys it does not watch. */
const REVISION_MS: Millis = 1000
const NO_PAGE: RangePage = { entries: [], rest: undefined }

export class RangedMaps {
  readonly #router: Router
  readonly #firstRange: FirstRange
  /** The questions for the revisions of shards that are under way. Watches that begin together share them. */
  readonly #asked = new Map<number, Promise<number | undefined>>()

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
    if (operation.state === 'new' || this.#router.routes.ranges.length > 0) return answer
    this.#firstRange.askFor(operation, answer)
    // With two reactions, `answer` cannot find its caller. A handle finds it from this promise.
    return answer.then()
  }

  /** Yields the keys of a range, shard by shard. It asks only the shards that have keys of the range. */
  async *scan(map: string, range: KeyRange, options: ScanOptions): Pages {
    await this.whenReady(options)
    yield* mergePages([{ range, read: (rest, limit) => this.page(map, rest, { ...options, limit }) }], options)
  }

  /** Deletes all keys of a map, and resolves with their number. Each shard is cleared once, so later writes stay. */
  async clear(map: string, options: CallOptions): Promise<number> {
    await this.#afterWrites(map, options)
    await this.whenReady(options)
    const router = this.#router
    return clearRanges(router, map, options, (round) => despiteMoves(router, options, round))
  }

  /** Resolves with the present revision of a shard; with undefined if the shard does not answer soon. */
  revisionOf(place: WatchedPlace): Promise<number | undefined> {
    const asked =
      this.#asked.get(place.shard) ??
      this.#revision(place, { timeout: REVISION_MS })
        .catch(() => undefined)
        .finally(() => this.#asked.delete(place.shard))
    this.#asked.set(place.shard, asked)
    return asked
  }

  /** Resolves with the present revision of a shard. Rejects with `Moved` if the shard does not have these keys. */
  async #revision({ shard, map, from, until }: WatchedPlace, options: CallOptions): Promise<number> {
    const query = { map, from, until, reverse: false, limit: 1, byteLimit: PAGE_BYTES }
    return (await readPage(this.#router, shard, query, options)).revision
  }

  /** Reads the next entries of a range from the first of its shards, which may have none. */
  async page(map: string, range: KeyRange, options: ScanOptions, byteLimit: number = PAGE_BYTES): Promise<RangePage> {
    const { reverse } = options
    if (range.until !== '' && compareKeys(range.from, range.until) >= 0) return NO_PAGE
    /** The page that is being read, for the case that its shard does not answer. */
    let asked: { readonly shard: number; readonly rest: KeyRange | undefined } | undefined
    const read = async (): Promise<RangePage> => {
      const parts = partsOf(this.#router.routes.ranges, { map, ...range })
      const part = parts.at(reverse ? -1 : 0)
      if (part === undefined) return NO_PAGE
      const bounds = boundsOf(map, part)
      const query = { map, ...bounds, reverse, limit: options.limit, byteLimit }
      const whole = parts.length > 1 ? range : undefined
      asked = { shard: part.shard, rest: restOf(undefined, query, whole) }
      const { entries, next } = await readPage(this.#router, part.shard, query, options)
      return { entries, rest: restOf(next, query, whole) }
    }
    try {
      return await despiteMoves(this.#router, options, read)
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

/** Asks the cluster for its first range shard, with one request for all operations that wait for it. */
class FirstRange {
  readonly #router: Router
  readonly #waiting = new Set<Operation<unknown>>()
  #isAsking = false

  constructor(router: Router) {
    this.#router = router
  }

  /** Asks until the shard exists or the operation has ended. Rejects the operation if the cluster refuses. */
  askFor(operation: Operation<unknown>, answer: Promise<unknown>): void {
    this.#waiting.add(operation)
    const leave = (): void => void this.#waiting.delete(operation)
    answer.then(leave, leave)
    if (!this.#isAsking) void this.#keepAsking()
  }

  get #isNeeded(): boolean {
    return this.#waiting.size > 0 && this.#router.routes.ranges.length === 0
  }

  async #keepAsking(): Promise<void> {
    this.#isAsking = true
    while (this.#isNeeded) {
      await this.#ask()
      if (this.#isNeeded) await pause(this.#router, withJitter(PAUSES.firstMs, this.#router.random))
    }
    this.#isAsking = false
  }

  async #ask(): Promise<void> {
    const router = this.#router
    try {
      // The waiting operations have timeouts of their own.
      if (!router.routes.isKnown) await router.whenReady(ENDLESS)
      if (this.#isNeeded) await askForChange(router, { type: 'ranges' }, ENDLESS)
    } catch (error) {
      // The waiting operations may have taken all admission slots.
      if (!this.#isNeeded || isTroupeError(error, 'OVERLOADED')) return
      for (const operation of this.#waiting) router.reject(operation, error)
      this.#waiting.clear()
    }
  }
}

/** Calls `read` until no shard says that another one has its keys. Throws `TIMEOUT`. */
export async function despiteMoves<Result>(
  ports: RetryPorts,
  { timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
  read: () => Promise<Result>,
): Promise<Result> {
  const deadline = ports.clock.now() + timeout
  const backoff = new Backoff(PAUSES, ports.random)
  do {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof Moved)) throw error
    }
    await pause(ports, backoff.next())
  } while (ports.clock.now() < deadline)
  throw new TroupeError(
    'TIMEOUT',
    `some keys were still moving to another shard after ${timeout} ms: see \`troupe plan\`, and try again`,
  )
}
