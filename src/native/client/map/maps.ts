/** The maps that have a leader, and their watches. */

import { defined } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { storedKey } from '../../../base/key/hash-range.ts'
import { isHashRanged, isRanged } from '../../../base/key/ranged-name.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type {
  Absent,
  Accepted,
  AckOptions,
  AtomicOperations,
  CallOptions,
  Change,
  ChangedKeys,
  ChangedKeysOptions,
  Counted,
  CountOptions,
  Demand,
  Expiry,
  FedMap,
  Fence,
  FillOptions,
  KeyRange,
  KeyReadOptions,
  MapFeed,
  MapLimit,
  MapMark,
  MapSize,
  Maps,
  Place,
  Revision,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Verdict,
  Watches,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../../contract/contract.ts'
import { COMMAND } from '../../format/command/command.ts'
import { encodeOperands, encodePut, encodeTake, lifetimeOf, type PutCommand } from '../../format/command/key.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import type { Part } from '../../format/command/transaction.ts'
import { commandVerb, type Done, orderedVerb } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { type ChangeEffect, changePart, revisionNumber } from '../route/parts.ts'
import { ENDLESS, type Router } from '../route/router.ts'
import type { WatchedPlace } from '../stream/layout.ts'
import { watch } from '../stream/watch.ts'
import { FILL, GUARD, INCREMENT, type KeyVerb, SWAP, SWAP_OUT, TAKE, TOUCH } from './atomic.ts'
import { askChangedKeys } from './changed-keys.ts'
import { CLEAR } from './clear.ts'
import { type FeedTargets, listFeeds, setFeed } from './feeds.ts'
import { getAll } from './get-all.ts'
import { keyIn, scanSlots, watchSlots } from './hash-ranges.ts'
import { listMaps } from './list.ts'
import { CONVEY, conveySince, markMap, PEEK, type Peeked } from './marks.ts'
import { RangedMaps } from './ranged.ts'
import {
  DELETE,
  GET,
  GET_OR_STALE,
  LOCAL_GET,
  MARKED_GET,
  maxAgeOf,
  onAll,
  onLeader,
  SET,
  SET_BUNDLE,
} from './record.ts'
import { PagedScan, scan } from './scan.ts'
import { trim, use } from './trim.ts'

/** Sends the parts of a write, which succeeds only while the lock of the fence is held. */
export type FencedWriter = <Answer>(
  write: {
    readonly verb: Verb<Answer>
    readonly asked: Place & { readonly value: Uint8Array }
    readonly parts: readonly Part[]
  },
  fence: Fence,
  options: CallOptions,
) => Promise<Answer>

export class NativeMaps implements Maps, Watches, Expiry, AtomicOperations {
  readonly #router: Router
  readonly #ranged: RangedMaps
  readonly #writeFenced: FencedWriter
  readonly #targets: (() => FeedTargets) | undefined
  readonly #removing = new Set<string>()

  /** @param targets only `setFeed` needs them */
  constructor(router: Router, writeFenced: FencedWriter, targets?: () => FeedTargets) {
    this.#targets = targets
    this.#router = router
    this.#ranged = new RangedMaps(router)
    this.#writeFenced = writeFenced
  }

  /** Submits an operation with a key. */
  #submit<Answer>(operation: Operation<Answer>, options: CallOptions): Promise<Answer> {
    return (isRanged(operation.map) ? this.#ranged : this.#router).submit(operation, options)
  }

  #isReadyFor(map: string): boolean {
    return this.#router.routes.ranges.length > 0 || !isRanged(map)
  }

  get(map: string, key: string, options: KeyReadOptions): Promise<StoredValue | Absent> {
    return this.#submit(readOf(map, key, options, options.wantsMoment === true ? MARKED_GET : GET), options)
  }

  getAs<Result>(
    map: string,
    key: string,
    options: KeyReadOptions,
    convert: (found: StoredValue | Absent) => Result,
  ): Promise<Result> {
    if (!this.#isReadyFor(map)) return this.get(map, key, options).then(convert)
    return this.#router.submitAs(readOf(map, key, options, GET), options, convert)
  }

  getAllAs<Result>(
    map: string,
    keys: readonly string[],
    options: CallOptions,
    convert: (found: StoredValue | Absent, key: string) => Result,
  ): Promise<Result[]> {
    const router = this.#router
    if (router.routes.isKnown && router.sessions.level >= LEVEL_0_6 && !isRanged(map))
      return getAll(router, { map, keys }, options, convert)
    return Promise.all(keys.map((key) => this.getAs(map, key, options, (found) => convert(found, key))))
  }

  set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    if (options.fence !== undefined)
      return this.#fenced({ type: 'set', map, key, value, ...termsOf(options) }, options).then(
        ({ revision, receipt }) => ({ revision, receipt }),
      )
    const ifRevision = revisionNumber(options.ifRevision)
    const lifetime = lifetimeOf(options)
    const operation = new Operation(SET, { map, key: keyIn(map, key), value, ifRevision, lifetime })
    const mayBundle = ifRevision === undefined && lifetime === 0 && key !== '' && !isRanged(map)
    return mayBundle ? this.#router.submitBundled(SET_BUNDLE, operation, options) : this.#submit(operation, options)
  }

  delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    if (options.fence !== undefined) return this.#fenced({ type: 'delete', map, key, ...termsOf(options) }, options)
    const ifRevision = revisionNumber(options.ifRevision)
    return this.#submit(new Operation(DELETE, { map, key: keyIn(map, key), ifRevision }), options)
  }

  async writeWithAck(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted> {
    const change = value === undefined ? ({ type: 'delete' } as const) : ({ type: 'set', value } as const)
    if (options.fence === undefined) {
      const verb: Verb<Accepted> = WITH_ACK[options.ack][change.type]
      const ifRevision = revisionNumber(options.ifRevision)
      return await this.#submit(
        new Operation(verb, { map, key: keyIn(map, key), ...change, ifRevision, lifetime: lifetimeOf(options) }),
        options,
      )
    }
    const { existed, ...written } = await this.#fenced(
      { ...change, map, key, ...termsOf(options) },
      options,
      FENCED_ON_ALL,
    )
    const result = value === undefined ? { existed, ...written } : written
    return result
  }

  setFeed(map: string, feed: MapFeed | undefined, options: CallOptions): Promise<void> {
    const targets = required(this.#targets, 'the targets of feeds')
    return setFeed({ router: this.#router, targets, removing: this.#removing }, map, feed, options)
  }

  feeds(options: CallOptions): Promise<readonly FedMap[]> {
    return listFeeds(this.#router, options)
  }

  mark(map: string, mark: MapMark, options: CallOptions): Promise<void> {
    return markMap({ router: this.#router, ranged: this.#ranged }, map, mark, options)
  }

  convey(
    map: string,
    key: string,
    value: Uint8Array,
    options: WriteOptions & Pick<MapMark, 'step'> & { readonly since?: WallMillis },
  ): Promise<Written> {
    const terms = { ifRevision: revisionNumber(options.ifRevision), lifetime: lifetimeOf(options), token: options.step }
    const verb = options.since === undefined ? CONVEY : conveySince(options.since)
    return this.#submit(new Operation(verb, { map, key: keyIn(map, key), value, ...terms }), options)
  }

  peek(map: string, key: string, options: CallOptions): Promise<Peeked> {
    return this.#submit(new Operation(PEEK, { map, key: keyIn(map, key) }), options)
  }

  async time(map: string, key: string, options: CallOptions): Promise<WallMillis | undefined> {
    return (await this.peek(map, key, options)).time
  }

  touch(
    map: string,
    key: string,
    ttl: Millis,
    options: WriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    return this.#operate(TOUCH, { map, key, value: NO_BYTES, lifetime: lifetimeOf({ ttl }) }, options)
  }

  trim(map: string, limit: MapLimit, options: CallOptions): Promise<number> {
    return trim(this.#router, map, limit, options)
  }

  use(map: string, keys: readonly string[], options: CallOptions): Promise<void> {
    return use(
      this.#router,
      map,
      keys.map((key) => keyIn(map, key)),
      options,
    )
  }

  guard(map: string, key: string, ttl: Millis, options: CallOptions): Promise<Revision | undefined> {
    const command = { map, key, value: NO_BYTES, lifetime: lifetimeOf({ ttl }) }
    return this.#operate(GUARD, command, { ...options, ifRevision: 0n })
  }

  fill(map: string, key: string, value: Uint8Array, options: FillOptions): Promise<boolean> {
    const command = { map, key, value, lifetime: lifetimeOf(options) }
    return this.#operate(FILL, command, { ...options, ifRevision: options.guard })
  }

  increment(map: string, key: string, by: number, options: CountOptions): Promise<Counted> {
    const { bodies } = this.#router
    encodeOperands(bodies.begin(), by, options.min, options.max)
    const lifetime = lifetimeOf(options.ttl === undefined ? KEEP_TTL : { ttl: options.ttl, keepTtl: true })
    return this.#operate(INCREMENT, { map, key, value: bodies.end(), lifetime }, options)
  }

  swap(map: string, key: string, value: Uint8Array | undefined, options: WriteOptions): Promise<StoredValue | Absent> {
    const command = { map, key, value: value ?? NO_BYTES, lifetime: lifetimeOf(options) }
    return this.#operate(value === undefined ? SWAP_OUT : SWAP, command, options)
  }

  throttle(map: string, key: string, demand: Demand, options: CallOptions): Promise<Verdict> {
    const value = this.#router.bodies.write((writer) => encodeTake(writer, demand))
    return this.#operate(TAKE, { map, key, value, lifetime: 0 }, options)
  }

  /** Submits a command that has the body of a `put`; with a fence, in one transaction with that. */
  #operate<Answer>(
    verb: KeyVerb<Answer>,
    { map, key, value, lifetime }: PutCommand,
    options: WriteOptions,
  ): Promise<Answer> {
    const asked = { map, key: keyIn(map, key), value, ifRevision: revisionNumber(options.ifRevision), lifetime }
    const { fence } = options
    if (fence === undefined) return this.#submit(new Operation(verb, asked), options)
    const part: Part = { kind: verb.kind, encode: (writer) => encodePut(writer, asked) }
    return this.#writeFenced({ verb, asked, parts: [part] }, fence, options)
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    if (isHashRanged(map)) return new PagedScan(scanSlots(this.#ranged, { map, range }, options), options.signal)
    const pages = isRanged(map) ? this.#ranged.scan(map, range, options) : scan(this.#router, map, range, options)
    return new PagedScan(pages, options.signal)
  }

  /** Writes a change of a map in one transaction with its fence, before the writes that are called later. */
  #fenced(
    given: ChangeEffect,
    options: WriteOptions,
    verbs = FENCED,
  ): Promise<Written & { readonly existed: boolean }> {
    const fence = required(options.fence, 'the fence of a fenced write')
    const change = isHashRanged(given.map) ? { ...given, key: storedKey(given.key) } : given
    const { map, key } = change
    const verb = verbs[change.type]
    const asked = { map, key, value: change.type === 'set' ? change.value : NO_BYTES }
    const done = this.#writeFenced({ verb, asked, parts: [changePart(change)] }, fence, options)
    return done.then(({ status, revision, receipt }) => ({
      existed: status === 'ok',
      revision: BigInt(revision),
      receipt,
    }))
  }

  async clear(map: string, options: CallOptions): Promise<number> {
    if (isRanged(map)) return this.#ranged.clear(map, options)
    const shards = await this.#router.whenReady(options)
    const value = this.#router.bodies.write((writer) => writer.text(map))
    const clear = (shard: number): Promise<Done> =>
      this.#router.submit(new Operation(CLEAR, { map, shard, value }), options)
    const cleared = await inSteps((step) => allEnded(shards.map((shard) => step(clear(shard)))))
    this.#router.meters?.deleted('map', map)
    return cleared.reduce((total, { revision }) => total + revision, 0)
  }

  list(options: CallOptions): Promise<readonly MapSize[]> {
    return listMaps(this.#router, options)
  }

  changedKeys(map: string, shard: number, options: ChangedKeysOptions): Promise<ChangedKeys> {
    return askChangedKeys(this.#router, map, shard, options)
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const ready = (): Promise<void> => this.#ranged.whenReady(ENDLESS)
    const revisionOf = (part: WatchedPlace): Promise<number | undefined> => this.#ranged.revisionOf(part)
    const watchStored = (stored: KeyRange): AsyncIterable<Change> =>
      watch(this.#router, { map, ...stored }, { ...options, ready, revisionOf })
    return isHashRanged(map) ? watchSlots(watchStored, range) : watchStored(range)
  }
}

const KEEP_TTL = { keepTtl: true } as const
const FENCED = {
  set: orderedVerb(commandVerb(COMMAND.transaction, SET.measured)),
  delete: orderedVerb(commandVerb(COMMAND.transaction, DELETE.measured)),
}
const FENCED_ON_ALL = { set: onAll(FENCED.set), delete: onAll(FENCED.delete) }
const WITH_ACK = {
  leader: { set: onLeader(SET), delete: onLeader(DELETE) },
  all: { set: onAll(SET), delete: onAll(DELETE) },
}

function readOf(map: string, key: string, options: KeyReadOptions, get: typeof GET): Operation<StoredValue | Absent> {
  const maxAge = maxAgeOf(options.read)
  const current = options.onPartition === 'read-stale' ? GET_OR_STALE : get
  return new Operation(maxAge < 0 ? current : LOCAL_GET, { map, key: keyIn(map, key), maxAge })
}

/** Returns the options of a write that belong to its change. */
function termsOf({ ifRevision, ttl, keepTtl }: WriteOptions): Pick<WriteOptions, 'ifRevision' | 'ttl' | 'keepTtl'> {
  return defined({ ifRevision, ttl, keepTtl })
}
