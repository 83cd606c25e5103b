/** Defines maps of every kind, and declares the handle of the strongly consistent ones. */

import { badArgument, checkChoice, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import {
  DIRECTORY_PLACEMENT,
  directoryName,
  HASH_RANGE_PLACEMENT,
  hashRangedName,
  RANGE_PLACEMENT,
  rangedName,
} from '../../../base/key/ranged-name.ts'
import type { Millis } from '../../../base/time.ts'
import type { Unchecked } from '../../../base/unchecked.ts'
import type {
  Accepted,
  CallOptions,
  ExpiryOptions,
  Fence,
  KeyRange,
  MapLimit,
  OnPartition,
  Receipt,
  Revision,
  WriteOptions,
  Written,
} from '../../../contract/contract.ts'
import type { MissingShard } from '../../../contract/facet/map.ts'
import { type CacheLimits, type CacheOptions, cacheOf } from '../cache/cache-options.ts'
import { type Crdt, checkCrdt } from '../crdt/crdt.ts'
import { checkName, checkSchema, placedName } from '../name.ts'
import type { InputOf, OutputOf, StandardSchema } from '../schema.ts'
import { checkedValues, type Jsonified, type JsonOptions, type ValuesOption } from '../values.ts'
import type {
  CrdtMapDefinition,
  EventualMapDefinition,
  EventualMapOptions,
  EventualSchemaOptions,
  KeepBothMapDefinition,
  MergeFunction,
} from './eventual-map.ts'
import { checkedLifetime, type Lifetime } from './expiry.ts'
import { checkedFeed, type Feeding, type FeedOption, noFeed } from './feed.ts'
import type { LeaderWriteOptions, MapReadOptions, MapWriteOptions, ReceiptOption, WithReceipt } from './map-options.ts'

/**
 * The name and the schema of a map. Made by {@link defineMap}; share one definition among all modules that use the map.
 */
export interface MapDefinition<Value, Input = Value> extends Lifetime, Feeding, ValuesOption {
  /** Tells the definition of a map from that of a queue or topic. */
  readonly kind: 'map'
  /** The name with its placement, if it has one: `name@placement`. */
  readonly name: string
  /** Reads and writes are linearizable. */
  readonly consistency: 'strong'
  /** See {@link MapOptions}. */
  readonly onPartition: OnPartition
  /** The limits of each program's cache, if the map has one. */
  readonly cache?: CacheLimits
  /** Checks the values of the map; undefined if any value is allowed. */
  readonly schema: StandardSchema<Input, Value> | undefined
}

/** Options of a map. */
export interface MapOptions extends FeedOption {
  /**
   * `'strong'`, the default: reads and writes are linearizable. Without a majority of the replicas they fail with
   * `NO_QUORUM`. With `'eventual'` every node accepts them without asking the others, and `merge` says what happens to
   * conflicts: see {@link EventualMapOptions}.
   */
  readonly consistency?: 'strong'
  /**
   * What `get` does at a node that is cut off from a majority of the replicas. `'refuse'`, the default: it fails with
   * `NO_QUORUM`. `'read-stale'`: it returns the value that the nearest replica has, with a `receipt` that says how old
   * it is. Writes, scans, and reads with the option `read` do not depend on this.
   */
  readonly onPartition?: OnPartition
  /**
   * Maps, queues and topics with the same placement have their equal keys in the same shard, which makes transactions
   * over them faster. 1 to 128 characters, as in a name.
   */
  readonly placement?: string
  /**
   * `'hash'`, the default, spreads the keys evenly over all shards. `'range'` keeps them in order: neighbouring keys are
   * in the same shard, and a scan asks only the shards that have keys of its range. `'directory'` keeps the keys of each
   * tenant in one shard, for which `troupe.cluster.placeTenant` chooses the node: each key begins with its tenant and a slash,
   * such as `acme/cart-1`. `'hash-range'` spreads keys like `'hash'`, over shards whose number changes with the load, or
   * by `troupe.cluster.resize`. The same name with another `sharding` is another map.
   */
  readonly sharding?: 'hash' | 'hash-range' | 'range' | 'directory'
  /** The time to live of each key whose write names no `ttl`. Default: keys do not expire. */
  readonly ttl?: Duration
  /**
   * Makes the map a cache: above this size, it drops the keys that were read or written longest ago. A program that has
   * written to the map does so a moment later, so the map can exceed its limit briefly. Watches get `'expired'`.
   */
  readonly limit?: MapLimit
  /**
   * Lets `get` answer from the memory of this program. Such an answer has the guarantee `'cached'`, and is at most
   * `maxStaleness` old, by default a second. The program reads its own writes. Default false.
   */
  readonly cache?: boolean | CacheOptions
}

/** Options of a map whose values have a schema. */
export interface MapSchemaOptions<Schema> extends MapOptions, ValuesOption {
  /**
   * Checks values when they are written and when they are read. Troupe stores what the schema returns, so the schema
   * must accept its own output. Defaults and coercions do; a transformation into another type does not compile.
   */
  readonly schema: Schema
}

/** `Schema` if it accepts its own output; otherwise a text that explains the compiler's error. */
export type SelfFitting<Schema extends StandardSchema> =
  OutputOf<Schema> extends InputOf<Schema> ? Schema : 'the schema must accept what it returns'

/** Like {@link SelfFitting}, and also explains a schema beside a type argument, which leaves `Schema` at `never`. */
export type SchemaOption<Schema extends StandardSchema> = [Schema] extends [never]
  ? 'leave out the type argument: the schema gives the type'
  : SelfFitting<Schema>

/**
 * The options of all kinds of maps. The compiler explains a wrong option by this type. No options fit it, because they
 * lack `error`: a call needs the signature of one kind.
 */
export type AnyMapOptions<Schema extends StandardSchema, Value> = (
  | (MapOptions & { readonly consensus?: undefined; readonly merge?: "only with consistency: 'eventual'" })
  | (EventualMapOptions<'last-writer-wins' | 'keep-both' | MergeFunction<Value> | Crdt<unknown, unknown>> & {
      readonly consensus?: undefined
    })
  | (PaxosMapOptions & { readonly consistency?: 'strong'; readonly merge?: "only with consistency: 'eventual'" })
) &
  ValuesOption & { readonly schema?: SchemaOption<Schema> } & { readonly error: 'these options cannot be combined' }

const DEFINITION_OPTIONS: ReadonlySet<string> = new Set([
  'schema',
  'values',
  'consistency',
  'onPartition',
  'placement',
  'merge',
  'consensus',
  'sharding',
  'ttl',
  'limit',
  'cache',
  'feed',
])

/**
 * Defines a map. This creates nothing in the cluster: a map exists as soon as it has an entry.
 *
 * @param name 1 to 128 characters of `A–Z a–z 0–9 . _ : / -`; the same name is the same map in the whole cluster
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or an unknown option
 * @example
 * const users = defineMap('users', { schema: z.object({ name: z.string() }) })
 * const notes = defineMap<string>('notes')
 * const online = defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' })
 * const flags = defineMap<boolean>('flags', { consensus: 'paxos' })
 */
export function defineMap(
  this: never,
  name: string,
  options: AnyMapOptions<StandardSchema, Unchecked>,
): MapDefinition<Unchecked>
export function defineMap<Schema extends StandardSchema>(
  name: string,
  options: PaxosSchemaOptions<Schema & SelfFitting<Schema>>,
): PaxosMapDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineMap<Value = unknown>(
  name: string,
  options: PaxosMapOptions & JsonOptions,
): PaxosMapDefinition<Jsonified<Value>, Value | Jsonified<Value>>
export function defineMap<Value = unknown>(
  name: string,
  options: EventualMapOptions<'keep-both'> & JsonOptions,
): KeepBothMapDefinition<Jsonified<Value>, Value | Jsonified<Value>>
export function defineMap<Value = unknown>(
  name: string,
  options: EventualMapOptions<'last-writer-wins' | MergeFunction<Jsonified<Value>>> & JsonOptions,
): EventualMapDefinition<Jsonified<Value>, Value | Jsonified<Value>>
export function defineMap<Value = unknown>(
  name: string,
  options: MapOptions & JsonOptions,
): MapDefinition<Jsonified<Value>, Value | Jsonified<Value>>
export function defineMap<Value = unknown>(name: string, options: PaxosMapOptions): PaxosMapDefinition<Value>
export function defineMap<Schema extends StandardSchema>(
  name: string,
  options: MapSchemaOptions<Schema & SelfFitting<Schema>>,
): MapDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineMap<Value, Draft>(
  name: string,
  options: EventualMapOptions<Crdt<Value, Draft>>,
): CrdtMapDefinition<Value, Draft>
export function defineMap<Value = unknown>(
  name: string,
  options: EventualMapOptions<'keep-both'>,
): KeepBothMapDefinition<Value>
export function defineMap<Value = unknown>(
  name: string,
  options: EventualMapOptions<'last-writer-wins' | MergeFunction<Value>>,
): EventualMapDefinition<Value>
export function defineMap<Schema extends StandardSchema>(
  name: string,
  options: EventualSchemaOptions<Schema & SelfFitting<Schema>, 'keep-both'>,
): KeepBothMapDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineMap<Schema extends StandardSchema>(
  name: string,
  options: EventualSchemaOptions<
    Schema & SelfFitting<Schema>,
    'last-writer-wins' | MergeFunction<NoInfer<OutputOf<Schema>>>
  >,
): EventualMapDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineMap<Value = unknown>(name: string, options?: MapOptions): MapDefinition<Value>
// The first and the last two signatures serve only wrong calls: see decision 128.
export function defineMap<Value = unknown>(name: string, options: AnyMapOptions<never, Value>): MapDefinition<Value>
export function defineMap<Schema extends StandardSchema = never>(
  name: string,
  // `Parameters<typeof defineMap>` takes the first branch, and stays what it was.
  options: StandardSchema extends Schema ? MapSchemaOptions<Schema> : AnyMapOptions<Schema, Unchecked>,
): MapDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineMap(name: string, given: object = {}): object {
  const options: AnyOptions = given
  checkName('the name of a map', name)
  refuseUnknownOptions('defineMap', options, DEFINITION_OPTIONS)
  const { schema, consistency = 'strong', onPartition, placement, merge, sharding = 'hash' } = options
  checkChoice('consistency', consistency, ['strong', 'eventual'])
  if (onPartition !== undefined) checkChoice('onPartition', onPartition, ['refuse', 'read-stale'])
  checkSchema(`map '${name}'`, schema)
  // Such a map has no log that could order its changes.
  if (options.feed && (options.consensus !== undefined || consistency === 'eventual'))
    throw noFeed(`the map '${name}'`, 'leave out `consensus` and `consistency`')
  if (options.consensus !== undefined) return paxosDefinition(name, options)
  if (consistency === 'eventual') {
    if (placement !== undefined)
      throw invalidArgument("`placement` needs `consistency: 'strong'`: leave it out, because every node has the map")
    if (onPartition !== undefined)
      throw invalidArgument(
        "`onPartition` needs `consistency: 'strong'`: leave it out, because every node answers alone",
      )
    if (options.sharding !== undefined)
      throw invalidArgument("`sharding` needs `consistency: 'strong'`: leave it out, because every node has the map")
    if (options.limit !== undefined)
      throw invalidArgument("`limit` needs `consistency: 'strong'`: leave it out, or let the keys expire with `ttl`")
    if (options.cache !== undefined)
      throw invalidArgument("`cache` needs `consistency: 'strong'`: leave it out, because every node answers alone")
    checkMerge(options)
    return { kind: 'map', name, consistency, schema, merge, ...checkedValues(options), ...checkedLifetime(options) }
  }
  if (merge !== undefined)
    throw invalidArgument("`merge` needs `consistency: 'eventual'`: add it, or leave out `merge`")
  checkChoice('sharding', sharding, ['hash', 'hash-range', 'range', 'directory'])
  return {
    kind: 'map',
    name: fullName(name, sharding, placement),
    consistency,
    onPartition: onPartition ?? 'refuse',
    schema,
    ...checkedValues(options),
    ...checkedLifetime(options),
    ...cacheOf(options.cache),
    ...checkedFeed(options),
  }
}

function fullName(name: string, sharding: Sharding, placement: string | undefined): string {
  // Lists show maps that are not sharded by hash with these placements, so that tools can open them.
  if (placement === RANGE_PLACEMENT) return rangedName(name)
  if (placement === DIRECTORY_PLACEMENT) return directoryName(name)
  if (placement === HASH_RANGE_PLACEMENT) return hashRangedName(name)
  if (sharding === 'hash') return placedName(name, placement)
  if (placement !== undefined)
    throw invalidArgument(
      "`placement` needs `sharding: 'hash'`, because other maps have shards of their own: leave out one of them",
    )
  return { range: rangedName, directory: directoryName, 'hash-range': hashRangedName }[sharding](name)
}

type Sharding = Required<MapOptions>['sharding']

interface AnyOptions extends Pick<MapOptions, 'ttl' | 'limit' | 'feed'>, ValuesOption {
  readonly consistency?: 'strong' | 'eventual'
  readonly onPartition?: OnPartition
  readonly placement?: string
  readonly schema?: StandardSchema | undefined
  readonly merge?: unknown
  readonly consensus?: 'paxos'
  readonly sharding?: Sharding
  readonly cache?: boolean | CacheOptions
}

function paxosDefinition(
  name: string,
  { consensus, schema, values, ...others }: AnyOptions,
): PaxosMapDefinition<unknown> {
  if (consensus !== 'paxos') throw badArgument('consensus', "'paxos', or nothing", consensus)
  const [other] = Object.keys(others).filter((option) => option !== 'consistency' || others.consistency !== 'strong')
  if (other !== undefined)
    throw invalidArgument(`\`${other}\` cannot be combined with \`consensus: 'paxos'\`: leave out one of them`)
  return { kind: 'map', name, consensus, schema, ...checkedValues({ values }) }
}

function checkMerge({ merge, schema, values }: AnyOptions): void {
  if (typeof merge === 'function') return
  if (typeof merge !== 'object' || merge === null) {
    const rule = "'last-writer-wins', 'keep-both', a function, or a type made by `crdt`"
    if (merge !== 'last-writer-wins' && merge !== 'keep-both') throw badArgument('merge', rule, merge)
    return
  }
  checkCrdt('merge', merge as Crdt<unknown, unknown>)
  if (schema !== undefined)
    throw invalidArgument('`schema` cannot be combined with a type made by `crdt`, which checks its values itself')
  if (values !== undefined)
    throw invalidArgument(
      '`values` cannot be combined with a type made by `crdt`, which has its own form: leave it out',
    )
}

/** A value with the revision that it had when it was read or written. */
export interface Versioned<Value> {
  readonly value: Value
  readonly revision: Revision
  readonly receipt: Receipt
  /** The remaining time of the key in milliseconds, if it expires. */
  readonly ttl?: Millis
}

/** Options of `map.get`. */
export interface GetOptions extends MapReadOptions, ReceiptOption {}

/** An entry that a scan yields. */
export interface MapEntry<Value> {
  readonly key: string
  readonly value: Value
  readonly revision: Revision
  /** The remaining time of the key in milliseconds, if it expires. */
  readonly ttl?: Millis
}

/** A change of a key. A later watch can resume right after it with `from: cursor`, also in another process. */
export type MapChange<Value> =
  | {
      readonly type: 'set'
      readonly key: string
      readonly value: Value
      readonly revision: Revision
      readonly cursor: string
      /** The trace of the write, for `troupe.trace`. Only a change of a recorded trace may have it. */
      readonly headers?: Readonly<Record<string, string>>
    }
  | {
      readonly type: 'delete'
      readonly key: string
      readonly revision: Revision
      readonly cursor: string
      /** The trace of the write, for `troupe.trace`. Only a change of a recorded trace may have it. */
      readonly headers?: Readonly<Record<string, string>>
    }
  | {
      /** The key's `ttl` has ended, or the map has dropped it to keep its `limit`. */
      readonly type: 'expired'
      readonly key: string
      readonly revision: Revision
      readonly cursor: string
      /** No call has caused this change, so it has no trace. */
      readonly headers?: Readonly<Record<string, string>>
    }

/** Options of `map.scan`: which entries it yields, and in which direction. */
export interface MapScanOptions extends MapReadOptions {
  /** Yields only keys with this prefix. Cannot be combined with `from` and `until`. */
  readonly prefix?: string
  /** Yields only keys from this one on (included). Default: from the first key. */
  readonly from?: string
  /** Yields only keys before this one. Default: to the last key. */
  readonly until?: string
  /** Whether to yield entries from the last key to the first. Default false. */
  readonly reverse?: boolean
  /** The most entries that the scan yields. Default: all. */
  readonly limit?: number
  /**
   * Allows a partial result: called once for each shard that gives no answer within `timeout`, and the scan goes on with
   * the others. Default: the scan fails with the error of the first such shard.
   */
  readonly onMissing?: (missing: MissingShard) => void
}

/** Options of `map.update`. */
export interface UpdateOptions extends CallOptions<Duration> {
  /**
   * A lock, an elected leader's `Office`, or the result of `readSequencer` on which the update relies. The update fails
   * with `FENCED` unless the lock is still held.
   */
  readonly fence?: Fence
  /** The new time to live of the key. Default: a present key keeps its own, and a new key gets that of the map. */
  readonly ttl?: Duration
}

/** Options of `map.increment`. */
export interface IncrementOptions extends CallOptions<Duration> {
  /** The count does not fall below this. A lower count can still rise. Default: the lowest safe integer. */
  readonly min?: number
  /** The count does not rise above this. A higher count can still fall. Default: the highest safe integer. */
  readonly max?: number
  /** The time to live of a key that the call creates. A present key keeps its own. Default: that of the map. */
  readonly ttl?: Duration
  /** See {@link UpdateOptions}. */
  readonly fence?: Fence
}

/** Options of `map.getAndDelete` and `map.touch`. */
export type SwapOptions = Omit<WriteOptions<Duration>, keyof ExpiryOptions<Duration>>

/** Options of `map.setMany`, which count for each of its keys. */
export type ManyWriteOptions = Omit<WriteOptions<Duration>, 'ifRevision'>

/** Options of `map.remember`. */
export interface RememberOptions extends CallOptions<Duration> {
  /** The time to live of the computed value. Default: that of the map. */
  readonly ttl?: Duration
}

/** Options of `map.watch`: which changes it yields, and where it begins. */
export interface MapWatchOptions {
  /** Yields only changes of keys with this prefix. Cannot be combined with `range`. */
  readonly prefix?: string
  /** Yields only changes of keys from `from` (included) to `until` (excluded). Default: all keys. */
  readonly range?: Partial<KeyRange>
  /**
   * Where the watch begins: right after the change with this cursor, or after this revision. Default: at the changes
   * that happen from now on.
   *
   * A cursor is exact for all keys. A revision is exact only for the key that it came from, because the leaders of
   * other shards take revisions from their own clocks.
   */
  readonly from?: Revision | string
  /**
   * Called when the watch has started: every later change will be delivered. The start waits for shards without a
   * leader. If this function throws or rejects, the loop throws that error.
   */
  readonly onStanding?: () => unknown
  /**
   * Ends the watch when it aborts: the loop then throws the signal's reason. With `troupe.signal` the loop ends without
   * an error when the Troupe closes.
   */
  readonly signal?: AbortSignal
}

/**
 * A handle on a map. It keeps no state and costs next to nothing, so make one wherever you need it.
 *
 * A key is a string of 1 to 4,096 bytes of UTF-8, and keys are ordered by these bytes. A value is anything that
 * structured clone can copy, except `undefined`, up to 1 MiB.
 *
 * Calls fail with a `TroupeError`. `INVALID_ARGUMENT`, `TOO_LARGE`, `VALIDATION` and `UNSERIALIZABLE` come before
 * anything is sent. After `CONFLICT`, `FENCED`, `NO_QUORUM`, `TIMEOUT`, `OVERLOADED`, `UNREACHABLE` and `CLOSED`,
 * nothing has changed. After `OUTCOME_UNKNOWN`, a write may have happened. When the call's own signal aborts before a
 * write was sent, or during a read, the call rejects with the signal's reason.
 */
export interface TroupeMap<Value, Input = Value> {
  /** The name of the map. */
  readonly name: string

  /**
   * Reads a key, and resolves with undefined if it is absent. By default the read is linearizable: it sees every write
   * that was acknowledged before the call. With `read: 'local'` or `{ maxStaleness }` the nearest replica answers,
   * and the value may be older; `receipt.ageMs` says how old. With `receipt: true`, an absent key has the value undefined
   * and the revision 0n. In a map with `cache`, a call without `read` may get its answer from this program's memory.
   *
   * @example
   * const ann = await map.get('ann', { read: 'local' })
   * if (ann !== undefined) console.log(ann.value, ann.receipt.ageMs)
   */
  get(key: string, options: GetOptions & WithReceipt): Promise<Versioned<Value | undefined>>
  get(key: string, options?: GetOptions): Promise<Versioned<Value> | undefined>

  /**
   * Writes a value. With `ifRevision` the call succeeds only if the key still has this revision, or for `0n` only if
   * the key is absent. Otherwise it fails with `CONFLICT`. `ack` says which replicas must have the write; with
   * `ack: 'leader'` the write can be lost, and the result has no revision.
   *
   * The key expires after `ttl`, by default that of the map; Infinity means never. From then on it is absent for every
   * read, scan and condition. Each write sets this time anew, unless it has `keepTtl`.
   *
   * @example
   * await map.set('ann', { name: 'Ann' }, { ifRevision: 0n })
   * await map.set(token, session, { ttl: '1h' })
   */
  set(key: string, value: Input, options: LeaderWriteOptions): Promise<Accepted>
  set(key: string, value: Input, options?: MapWriteOptions): Promise<Written>

  /**
   * Deletes a key. The result's `existed` is false if the key was absent. With `ifRevision` the call succeeds only if
   * the key still has this revision; otherwise it fails with `CONFLICT`. With `ack: 'leader'` the deletion can be lost,
   * and the result has neither `revision` nor `existed`.
   */
  delete(key: string, options: LeaderWriteOptions): Promise<Accepted>
  delete(key: string, options?: MapWriteOptions): Promise<Written & { readonly existed: boolean }>

  /**
   * Gives a key a new time to live, by default that of the map. With Infinity the key never expires. The result's
   * `existed` is false if the key was absent. Like every write, this gives the key a new revision, and watches see it.
   *
   * @example
   * await map.touch(token, '1h')
   */
  touch(key: string, ttl?: Duration, options?: SwapOptions): Promise<Written & { readonly existed: boolean }>

  /**
   * Adds an integer to the value of a key, in the shard and in one round trip. An absent key counts as 0. The call fails
   * with `CONFLICT` if the count would move beyond a bound; `details.value` is then the present count. It fails with
   * `VALIDATION` if the key has another value than a safe integer. The schema does not check the sum.
   *
   * @param by default 1; may be negative
   * @example
   * const { value: left } = await stock.increment('sku-1', -2, { min: 0 })
   */
  increment(
    this: number extends Value ? unknown : 'only a map of numbers has `increment`',
    key: string,
    by?: number,
    options?: IncrementOptions,
  ): Promise<Versioned<number>>

  /** Writes a value like `set`, and resolves with the entry that it has replaced; with undefined for a new key. */
  getAndSet(key: string, value: Input, options?: WriteOptions<Duration>): Promise<Versioned<Value> | undefined>

  /** Deletes a key, and resolves with its entry; with undefined if it was absent. Only one caller gets each entry. */
  getAndDelete(key: string, options?: SwapOptions): Promise<Versioned<Value> | undefined>

  /**
   * Reads up to 10,000 keys in one round trip, and resolves with their entries in the same order. Each key is a read of
   * its own. Use `troupe.transaction` to see several keys as they were at one moment.
   */
  getMany(keys: Iterable<string>, options?: MapReadOptions): Promise<(Versioned<Value> | undefined)[]>

  /**
   * Writes up to 10,000 keys, with 32 MiB together, in one round trip. All values are checked first. Each key is a write
   * of its own: if only some succeed, the `outcome` of the error is `'unknown'`. Use `troupe.transaction` to write all or
   * none.
   *
   * @example
   * await map.setMany(Object.entries({ ann: 1, bob: 2 }), { ttl: '1m' })
   */
  setMany(entries: Iterable<readonly [key: string, value: Input]>, options?: ManyWriteOptions): Promise<Written[]>

  /** Deletes up to 10,000 keys as `setMany` writes them. Resolves with the number of those that were present. */
  deleteMany(keys: Iterable<string>, options?: Omit<SwapOptions, 'ifRevision'>): Promise<number>

  /**
   * Resolves with the value of a key. If the key is absent, one caller in the cluster runs `compute` and stores the
   * result, while the others wait for it. The `timeout` ends only the wait: the computation goes on, and its result is
   * stored. After a deletion or write of the key, an earlier computation stores nothing, and later calls do not wait for it.
   *
   * If `compute` throws, nothing is stored: the callers in its program get the error, and another program tries next.
   * That happens also if the computing program dies or stalls for 5 s. The first stored value counts for all.
   *
   * @example
   * const page = await pages.remember(url, () => render(url), { ttl: '1m' })
   */
  remember(key: string, compute: () => Input | PromiseLike<Input>, options?: RememberOptions): Promise<Value>

  /**
   * Deletes the map with all its keys, and resolves with the number of deleted keys. The next write creates the map
   * again, empty. No revision is used twice.
   *
   * Each shard deletes its keys at one moment. A key that is written at the same time is deleted, or stays if the write
   * came later. `watch` yields the deletion of each key; where a shard has more than 1,000, it ends with `COMPACTED`.
   *
   * With `prefix`, it deletes only the keys that begin with it, one by one. `timeout` then covers each step, and `watch`
   * yields every deletion. A key that is written during the call may stay or go. If the call fails midway, call again.
   *
   * @example
   * await troupe.map(sessions).clear()
   * await troupe.map(sessions).clear({ prefix: 'tenant-7/' })
   */
  clear(options?: CallOptions<Duration> & { readonly prefix?: string }): Promise<number>

  /**
   * Changes a value atomically: reads it, calls `change` with it (undefined if the key is absent), and writes what
   * `change` returns. If another client writes in between, `change` runs again with the newer value, so it should do
   * nothing but compute.
   *
   * The function `change` may be asynchronous. If it throws, nothing is changed. It must not return `undefined`, so
   * that a forgotten `return` erases nothing; use `delete` to remove a key. Stored fields that the schema does not
   * know stay. If their place in the next value is not clear, the call fails with `VERSION_SKEW`.
   *
   * The `timeout` and `signal` of `update` cover all attempts together. When they end the call, a later result of
   * `change` is not written. Later writes of the key within this program wait for the update. A slow `change` delays them
   * for at most a second.
   *
   * @example
   * await map.update('visits', (count = 0) => count + 1, { timeout: '2s' })
   */
  update(
    key: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options?: UpdateOptions,
  ): Promise<Versioned<Value>>

  /**
   * Yields entries in key order, and fetches them page by page. Each page is a read of its own: an entry that changes
   * meanwhile appears as it was before or after the change, and an entry that does not change appears exactly once.
   * `timeout` covers a single page.
   *
   * If a value cannot be read or does not fit the schema, reading the entry's `value` throws. To go on after such a
   * value, write `for await (const entry of …)`, and read `entry.value` within a `try`.
   *
   * @example
   * for await (const { key, value } of map.scan({ prefix: 'eu/', limit: 100 })) console.log(key, value)
   */
  scan(options?: MapScanOptions): AsyncIterable<MapEntry<Value>>

  /**
   * Yields every change from now on, or from `from` on, and the changes of one key in order. The watch starts when the
   * loop begins.
   *
   * To follow many keys from a known state, wait for `onStanding`, then scan: no change can be missed in between.
   * Skip each change whose revision is not higher than the one that the scan has shown for its key. A watch that falls
   * too far behind ends with `COMPACTED`: scan, and start a new one. A `value` that cannot be read throws when you
   * access it, as in a scan. The loop ends when the Troupe drains or closes.
   *
   * @example
   * for await (const change of map.watch({ from: cursor, signal })) cursor = change.cursor
   */
  watch(options?: MapWatchOptions): AsyncIterable<MapChange<Value>>
}

/** The definition of a map whose keys are Paxos registers. Made by `defineMap` with `consensus: 'paxos'`. */
export interface PaxosMapDefinition<Value, Input = Value> extends ValuesOption {
  readonly kind: 'map'
  readonly name: string
  readonly consensus: 'paxos'
  /** Checks the values of the map; undefined if any value is allowed. */
  readonly schema: StandardSchema<Input, Value> | undefined
}

/** Options of a map whose keys are Paxos registers. */
export interface PaxosMapOptions {
  /**
   * `'paxos'`: each key is a register of its own, without a leader. Any node that reaches a majority can read and change
   * it, so the loss of a node causes no pause. Such a map has no watches, fences and transactions, and its values have at
   * most 64 KiB.
   */
  readonly consensus: 'paxos'
}

/** Options of a map whose keys are Paxos registers, and whose values have a schema. */
export interface PaxosSchemaOptions<Schema> extends PaxosMapOptions, ValuesOption {
  /** Checks values when they are written and when they are read, as in `MapSchemaOptions`. */
  readonly schema: Schema
}
