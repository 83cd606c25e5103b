/** The maps that have a leader, and their watches. */

import { storedKey } from '../../../base/key/hash-range.ts'
import { isHashRanged, isRanged } from '../../../base/key/ranged-name.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type {
  Absent,
  Accepted,
  AckOptions,
  CallOptions,
  Change,
  KeyRange,
  KeyReadOptions,
  MapSize,
  Maps,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Watches,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../../contract/contract.ts'
import { COMMAND } from '../../format/command/command.ts'
import { commandVerb, type Done } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { type ChangeEffect, changePart, fenceOf, revisionNumber } from '../route/parts.ts'
import { ENDLESS, type Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'
import type { WatchedPlace } from '../stream/layout.ts'
import { watch } from '../stream/watch.ts'
import { scanSlots, watchSlots } from './hash-ranges.ts'
import { listMaps } from './list.ts'
import { CLEAR, RangedMaps } from './ranged.ts'
import { DELETE, explained, GET, GET_OR_STALE, LOCAL_GET, maxAgeOf, onAll, onLeader, SET } from './record.ts'
import { PagedScan, scan } from './scan.ts'

export class NativeMaps implements Maps, Watches {
  readonly #router: Router
  readonly #ranged: RangedMaps

  constructor(router: Router) {
    this.#router = router
    this.#ranged = new RangedMaps(router)
  }

  /** Submits an operation with a key. */
  #submit<Answer>(operation: Operation<Answer>, options: CallOptions): Promise<Answer> {
    const { map, key, verb } = operation
    if (!isRanged(map)) return this.#router.submit(operation, options)
    return this.#ranged.submit(operation, options, verb.isWrite ? [orderedKey(map, key)] : undefined)
  }

  #isReadyFor(map: string): boolean {
    return this.#router.routes.ranges.length > 0 || !isRanged(map)
  }

  get(map: string, key: string, options: KeyReadOptions): Promise<StoredValue | Absent> {
    return this.#submit(readOf(map, key, options), options)
  }

  getAs<Result>(
    map: string,
    key: string,
    options: KeyReadOptions,
    convert: (found: StoredValue | Absent) => Result,
  ): Promise<Result> {
    if (!this.#isReadyFor(map)) return this.get(map, key, options).then(convert)
    return this.#router.submitAs(readOf(map, key, options), options, convert)
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    if (options.fence !== undefined)
      return this.#fenced({ type: 'set', map, key, value, ...conditionOf(options) }, options).then(
        ({ revision, receipt }) => ({ revision, receipt }),
      )
    const ifRevision = revisionNumber(options.ifRevision)
    return this.#submit(new Operation(SET, { map, key: keyIn(map, key), value, ifRevision }), options)
  }

  delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    if (options.fence !== undefined) return this.#fenced({ type: 'delete', map, key, ...conditionOf(options) }, options)
    const ifRevision = revisionNumber(options.ifRevision)
    return this.#submit(new Operation(DELETE, { map, key: keyIn(map, key), ifRevision }), options)
  }

  async writeWithAck(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted> {
    const change = value === undefined ? ({ type: 'delete' } as const) : ({ type: 'set', value } as const)
    try {
      if (options.fence === undefined) {
        const verb: Verb<Accepted> = WITH_ACK[options.ack][change.type]
        const ifRevision = revisionNumber(options.ifRevision)
        return await this.#submit(new Operation(verb, { map, key: keyIn(map, key), ...change, ifRevision }), options)
      }
      const { existed, ...written } = await this.#fenced(
        { ...change, map, key, ...conditionOf(options) },
        options,
        FENCED_ON_ALL,
      )
      const result = value === undefined ? { existed, ...written } : written
      return result
    } catch (error) {
      throw explained(error, options)
    }
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    if (isHashRanged(map)) return new PagedScan(scanSlots(this.#ranged, { map, range }, options), options.signal)
    const pages = isRanged(map) ? this.#ranged.scan(map, range, options) : scan(this.#router, map, range, options)
    return new PagedScan(pages, options.signal)
  }

  /** Writes a change of a map in one transaction with its fence, before the writes that are called later. */
  #fenced(
    change: ChangeEffect,
    options: WriteOptions,
    verbs = FENCED,
  ): Promise<Written & { readonly existed: boolean }> {
    return new Promise((resolve, reject) =>
      this.#router.onReady(() => resolve(this.#sendFenced(change, options, verbs)), reject, options),
    )
  }

  async #sendFenced(
    change: ChangeEffect,
    options: WriteOptions,
    verbs: typeof FENCED,
  ): Promise<Written & { readonly existed: boolean }> {
    const { fence } = options
    const shard = this.#router.shardOf(change.map, change.key)
    const guard = fence === undefined ? [] : [fenceOf(this.#router, fence, shard)]
    const value = this.#router.bodies.transaction([...guard, changePart(change)])
    const done = await this.#router.submit(
      new Operation(verbs[change.type], { map: change.map, key: change.key, shard, value }),
      options,
    )
    return { existed: done.status === 'ok', revision: BigInt(done.revision), receipt: done.receipt }
  }

  async clear(map: string, options: CallOptions): Promise<number> {
    if (isRanged(map)) return this.#ranged.clear(map, options)
    const shards = await this.#router.whenReady(options)
    const clear = (shard: number): Promise<Done> =>
      this.#router.ask(CLEAR, shard, options, (writer) => writer.text(map))
    const cleared = await inSteps((step) => allEnded(shards.map((shard) => step(clear(shard)))))
    this.#router.meters?.deleted('map', map)
    return cleared.reduce((total, { revision }) => total + revision, 0)
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return listMaps(this.#router, options)
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const ready = (): Promise<void> => this.#ranged.whenReady(ENDLESS)
    const revisionOf = (part: WatchedPlace): Promise<number | undefined> => this.#ranged.revisionOf(part)
    const watchStored = (stored: KeyRange): AsyncIterable<Change> =>
      watch(this.#router, { map, ...stored }, { ...options, ready, revisionOf })
    return isHashRanged(map) ? watchSlots(watchStored, range) : watchStored(range)
  }
}

const FENCED = {
  set: commandVerb(COMMAND.transaction, SET.measured),
  delete: commandVerb(COMMAND.transaction, DELETE.measured),
}
const FENCED_ON_ALL = { set: onAll(FENCED.set), delete: onAll(FENCED.delete) }
const WITH_ACK = {
  leader: { set: onLeader(SET), delete: onLeader(DELETE) },
  all: { set: onAll(SET), delete: onAll(DELETE) },
}

/** Returns a key as its map stores it. */
function keyIn(map: string, key: string): string {
  return isHashRanged(map) ? storedKey(key) : key
}

function readOf(map: string, key: string, options: KeyReadOptions): Operation<StoredValue | Absent> {
  const maxAge = maxAgeOf(options.read)
  const current = options.onPartition === 'read-stale' ? GET_OR_STALE : GET
  return new Operation(maxAge < 0 ? current : LOCAL_GET, { map, key: keyIn(map, key), maxAge })
}

function conditionOf({ ifRevision }: WriteOptions): { readonly ifRevision?: bigint } {
  return ifRevision === undefined ? {} : { ifRevision }
}
