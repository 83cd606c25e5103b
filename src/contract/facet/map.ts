/** The facets of maps: records, and watches of their changes. */

import type { ErrorCode } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { MapSize } from '../model/status.ts'
import type { CallOptions, ExpiryOptions, Fence, Receipt, Revision } from './call.ts'
import type { NamedQueue } from './queue.ts'
import type { NamedTopic } from './topic.ts'

/** A value as an engine stores it: encoded, with its revision. */
export interface StoredValue {
  readonly value: Uint8Array
  readonly revision: Revision
  readonly receipt: Receipt
  /** The remaining time of the key in whole milliseconds, rounded up, if it expires. */
  readonly ttl?: Millis
  /** @internal Results with the same moment were true at the same time. */
  readonly moment?: number
}

/** The result of a read that found no value. */
export interface Absent {
  readonly value: undefined
  readonly receipt: Receipt
  /** @internal See {@link StoredValue}. */
  readonly moment?: number
  /** @internal The revision of the key's shard. While that stays the same, the key cannot have come and gone. */
  readonly shardRevision?: number
}

/** The result of a write. */
export interface Written {
  readonly revision: Revision
  readonly receipt: Receipt
}

/** The result of a write with `ack: 'leader'`. It has no revision, because the write may not have been executed yet. */
export interface Accepted {
  readonly receipt: Receipt
}

/**
 * How fresh a read is. `'linearizable'`: it sees every write that was acknowledged before the call. `'local'`: the
 * nearest replica answers with what it has, and `receipt.ageMs` says how old that is. `{ maxStalenessMs }`: the same,
 * but the read fails when that replica is older.
 */
export type ReadLevel = 'linearizable' | 'local' | { readonly maxStalenessMs: Millis }

/** Options of every read. */
export interface ReadOptions extends CallOptions {
  /** How fresh the read must be; default `'linearizable'`. */
  readonly read?: ReadLevel
}

/**
 * The behaviour of a read while a majority of the replicas is out of reach. `'refuse'`: it fails with `NO_QUORUM`.
 * `'read-stale'`: the nearest replica answers, as with `read: 'local'`.
 */
export type OnPartition = 'refuse' | 'read-stale'

/** Options of a read of one key. */
export interface KeyReadOptions extends ReadOptions {
  /** Default `'refuse'`. Engines whose replicas do not know how old they are refuse in both cases. */
  readonly onPartition?: OnPartition
  /** @internal Asks for the `moment` of the result. A driver need not know one. */
  readonly wantsMoment?: boolean
}

/** Options of every write of a map. */
export interface WriteOptions<Time = Millis> extends CallOptions<Time>, ExpiryOptions<Time> {
  /**
   * The write happens only if the key still has this revision, or for `0n` only if the key is absent. Otherwise the
   * call rejects with `CONFLICT`.
   */
  readonly ifRevision?: Revision
  /**
   * A lock or office that the write relies on. The write rejects with `FENCED` unless the token still holds it.
   */
  readonly fence?: Fence
}

/** Options of a write that waits for fewer or more replicas than a majority. */
export interface AckOptions extends WriteOptions {
  /** Which replicas must have the write. With `'leader'`, there is no `ifRevision` and no `fence`. */
  readonly ack: 'leader' | 'all'
}

/**
 * The keys of a map from `from` (included) to `until` (excluded), in the order of their UTF-8 bytes. `until: ''` means
 * to the end.
 */
export interface KeyRange {
  readonly from: string
  readonly until: string
}

/** The direction of a scan and the number of its entries. */
export interface ScanOptions extends ReadOptions {
  /** Whether the scan goes from the last key to the first. */
  readonly reverse: boolean
  /** The most entries that the scan returns; Infinity for no limit. */
  readonly limit: number
  /**
   * Called with the error of a shard that does not answer, maybe more than once. The scan then goes on without the rest of
   * that shard. A driver without shards ignores this option, and fails.
   */
  readonly onMissing?: (missing: MissingShard) => void
  /**
   * A hint that the caller needs only the keys of this shard, as `Shards.shardOf` numbers them. A driver may return other
   * keys too.
   */
  readonly shard?: number
}

/** A shard whose keys a scan has left out, from some key on. */
export interface MissingShard {
  /** The number of the shard, as in `troupe status`. */
  readonly shard: number
  /** Why the shard gave no answer: `NO_QUORUM` or `TIMEOUT`. */
  readonly error: Error & { readonly code: ErrorCode }
}

/** An entry that a scan yields. */
export interface ScannedEntry {
  readonly key: string
  readonly value: Uint8Array
  readonly revision: Revision
  /** See {@link StoredValue.ttl}. */
  readonly ttl?: Millis
}

/**
 * The state of a map in a conversion. An `'open'` map is as any other. Calls on a `'filling'` one wait or fail with
 * `OVERLOADED`. A `'frozen'` one refuses writes with `CONVERTED`. A `'converted'` one has no keys, and refuses reads too.
 */
export interface MapMark {
  readonly state: 'open' | 'filling' | 'frozen' | 'converted'
  /** Orders the marks of a map: a mark with a lower step than the present one is refused with `FENCED`. */
  readonly step: number
}

/**
 * Maps. The caller has already checked that keys have at most 4 KiB of UTF-8, and values at most 1 MiB.
 *
 * An engine promises that an acknowledged write is stored where its receipt's `durability` says, that each key is
 * linearizable, and that each call takes effect at most once.
 *
 * Calls reject with a `TroupeError`: `CONFLICT`, `FENCED`, `NO_QUORUM`, `TIMEOUT`, `OUTCOME_UNKNOWN`, `OVERLOADED`,
 * `CLOSED` or `UNREACHABLE`.
 */
export interface Maps {
  /** Reads a key. */
  get(map: string, key: string, options: KeyReadOptions): Promise<StoredValue | Absent>
  /**
   * Reads a key, and resolves with the result of `convert`, or rejects with its error. This saves a promise for each
   * read, which is slow while an application traces its requests. If this method is omitted, Troupe calls `get`.
   */
  getAs?<Result>(
    map: string,
    key: string,
    options: KeyReadOptions,
    convert: (found: StoredValue | Absent) => Result,
  ): Promise<Result>
  /** Like `getAs`, for linearizable reads of many keys. If this method is omitted, Troupe reads each key. */
  getAllAs?<Result>(
    map: string,
    keys: readonly string[],
    options: CallOptions,
    convert: (found: StoredValue | Absent, key: string) => Result,
  ): Promise<Result[]>
  /** Writes a key. */
  set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written>
  /** Deletes a key. `existed` in the result is false if the key was absent. */
  delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }>
  /**
   * Writes a key, or deletes it if `value` is undefined, and waits for the replicas that `ack` names. With `'all'`, the
   * result is that of `set` or `delete`. If this method is omitted, Troupe calls `set` or `delete` for `'leader'`, and
   * refuses `'all'` with `UNSUPPORTED`.
   */
  writeWithAck?(map: string, key: string, value: Uint8Array | undefined, options: AckOptions): Promise<Accepted>
  /**
   * Deletes all keys of a map, and resolves with the number of deleted keys. Each shard deletes its keys at one moment:
   * keys that are written there later stay. Watches see the deletions, or end with `COMPACTED`. Omit this method if the
   * engine would have to delete key by key.
   */
  clear?(map: string, options: CallOptions): Promise<number>
  /**
   * Yields entries in key order across all shards. The engine fetches them page by page as the caller asks for more,
   * and each page is a read of its own.
   */
  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry>
  /**
   * Lists the maps that have keys, in the order of their names. Omit this method if the engine cannot tell. An engine
   * that must count the keys may stop at `enough` for each map.
   */
  list?(options: CallOptions & { readonly enough?: number }): Promise<readonly MapSize[]>
  /**
   * Tells the engine's time where this key is stored, for workflows and entities. If this method is omitted or resolves
   * with undefined, they use the clock of their program.
   */
  time?(map: string, key: string, options: CallOptions): Promise<WallMillis | undefined>
  /** Marks a map for all programs. Omit this method and the next two if the engine cannot convert maps. */
  mark?(map: string, mark: MapMark, options: CallOptions): Promise<void>
  /**
   * Writes a key of a map that is filling. Rejects with `FENCED` unless its mark has this step. If `peek` tells the time,
   * `since` may name an earlier one, from which the `ttl` counts.
   */
  convey?(
    map: string,
    key: string,
    value: Uint8Array,
    options: WriteOptions & Pick<MapMark, 'step'> & { readonly since?: WallMillis },
  ): Promise<Written>
  /** Reads a key, whichever mark its map has. `time` is the engine's time of the read, from which the `ttl` counts. */
  peek?(
    map: string,
    key: string,
    options: CallOptions,
  ): Promise<(StoredValue | Absent) & { readonly time?: WallMillis }>
  /**
   * Tells a cache which keys of a map have changed in a shard. The answer covers every write that was acknowledged
   * before the call. `shard` is the one in the receipt of `get`. If this method is omitted, maps with `cache` read as
   * others do.
   */
  changedKeys?(map: string, shard: number, options: ChangedKeysOptions): Promise<ChangedKeys>
  /**
   * Reads a value as the application's present transaction sees it, without a lock. With this method, `messages.find` must
   * see that transaction too. Omit it if runs cannot start in such a transaction.
   */
  getWithin?(map: string, key: string, options: CallOptions): Promise<Uint8Array | undefined>
  /**
   * Creates a key, and holds up no other key. Watches need not see it. Resolves with false if the key exists, or if an open
   * transaction has claimed it. In a transaction of the application, the call waits for that other one, and after false
   * its own cannot commit. Omit this method if steps cannot commit in such a transaction.
   */
  claim?(map: string, key: string, value: Uint8Array, options: CallOptions): Promise<boolean>
  /**
   * Gives a map a feed, or with undefined takes it away. From then on, each set, deletion, expiry and eviction sends one
   * record to the target, exactly once and in the order of its key: see `contract/convention/feed.ts`. If the target is
   * full, sets reject with `FULL`, perhaps after some more that wait for room. All other changes pass. Omit this method
   * and the next if the engine cannot promise that.
   */
  setFeed?(map: string, feed: MapFeed | undefined, options: CallOptions): Promise<void>
  /** Lists the maps that have a feed, in the order of their names. */
  feeds?(options: CallOptions): Promise<readonly FedMap[]>
}

/** The feed of a map. */
export interface MapFeed {
  /** The target, with the rules that it gets. */
  readonly to: (NamedQueue & { readonly kind: 'queue' }) | (NamedTopic & { readonly kind: 'topic' })
  /** Whether a feed to a new target also sends a `set` for each key that exists, unless that key changes first. */
  readonly existing: boolean
  /** Whether the map stores entities, whose records have only the state. */
  readonly isOfEntities: boolean
}

/** A map that has a feed. */
export interface FedMap {
  /** The name of the map. */
  readonly name: string
  /** The kind of the target. */
  readonly kind: 'queue' | 'topic'
  /** The name of the target. */
  readonly target: string
  /** See {@link MapFeed}. */
  readonly isOfEntities: boolean
  /** Whether the feed still goes through the keys of its map, for `existing` or for a `clear`. */
  readonly isBusy: boolean
}

/** Options of {@link Maps.changedKeys}. */
export interface ChangedKeysOptions extends CallOptions {
  /** The `position` of an earlier answer for this map and shard; undefined for the first call. */
  readonly since: string | undefined
  /** While no key has changed, the engine may delay its answer for this many whole milliseconds. */
  readonly wait: Millis
}

/** The result of {@link Maps.changedKeys}. */
export interface ChangedKeys {
  /**
   * The keys that have changed after `since`, each with its newest revision, or 0n if it is absent. Undefined if any key
   * may have changed, and for the first call.
   */
  readonly changes: readonly { readonly key: string; readonly revision: Revision }[] | undefined
  /** The state that the answer describes. Each later linearizable read sees this state or a newer one. */
  readonly position: string
}

/** One change in a watched map. `cursor` lets a later watch resume right after it. */
export type Change =
  | {
      readonly type: 'set'
      readonly key: string
      readonly value: Uint8Array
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
      /** The key has expired, or its map is a cache and has dropped it. */
      readonly type: 'expired'
      readonly key: string
      readonly revision: Revision
      readonly cursor: string
      /** No call has caused this change, so it has no trace. */
      readonly headers?: Readonly<Record<string, string>>
    }

/** Where a watch begins, and when it ends. */
export interface WatchOptions {
  /** Ends the watch when it aborts. The watch then rejects with the signal's reason. */
  readonly signal?: AbortSignal
  /**
   * The watch begins after this revision (in every shard), or right after the change that had this cursor. Default: at
   * the changes that happen from now on.
   */
  readonly from?: Revision | string
  /**
   * Called when the watch has started: every later change will be delivered. The watch starts when `next` is first
   * called, and waits for shards without a leader. If this function throws or rejects, the watch ends with that error.
   */
  readonly onStanding?: () => unknown
}

/** Watches of maps. They show the changes that the {@link Maps} of the same driver make. */
export interface Watches {
  /**
   * Yields every change in the range, for each shard in the order of revisions and without gaps. The watch ends with
   * `COMPACTED` when it has fallen too far behind. The watch starts when `next` is first called.
   */
  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change>
}
