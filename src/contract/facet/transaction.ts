/** The facet of transactions: changes of several keys, of which all happen or none. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions, Fence, Revision } from './call.ts'
import type { Absent, KeyRange, ScannedEntry, ScanOptions, StoredValue, Written } from './map.ts'
import type { Effect } from './queue.ts'

/** A key of a map. */
export interface Place {
  readonly map: string
  readonly key: string
}

/** A part of a value that was replaced. */
export interface Hunk {
  /** Where the replaced part began in the former value. */
  readonly at: number
  /** How many bytes of the former value were replaced. */
  readonly removed: number
  /** The bytes that replace this part. */
  readonly inserted: Uint8Array
}

/**
 * A change of a transaction. The same rules apply as for an {@link Effect}.
 *
 * `hunks` lists the parts in which `value` differs from the value with the revision `ifRevision`: in order, and without
 * overlaps. An engine may use them to write less, or ignore them.
 *
 * `isRelief` says that the transaction ends work or deletes data. An engine should then take it even if its memory or disk
 * is full. It need not be on more than one effect.
 *
 * `turn` is the turn in which the transaction has read the effect's key. It need not be on more than one effect.
 */
export type TransactionEffect = { readonly turn?: Turn | undefined; readonly isRelief?: boolean } & (
  | (Extract<Effect, { type: 'set' }> & { readonly hunks?: readonly Hunk[] | undefined })
  | Extract<Effect, { type: 'delete' | 'send' | 'publish' }>
  | Expectation
  | RangeExpectation
)

/** A key or a range for which a transaction wants its turn. */
export interface Reserved extends Place {
  /** Makes it the range from `key` to this bound; `''` for the end of the map. Only a driver with `scan` gets it. */
  readonly until?: string
  /** Whether the transaction will write the key, or one in the range. Turns that only read a key share it. */
  readonly isWritten: boolean
}

/** The time in which other writes wait for the keys of one transaction. It ends with a commit that names it. */
export interface Turn {
  /** Ends the turn, unless it is over. Never throws. */
  release(): void
}

/** Fails the transaction with `CONFLICT` unless the key has this revision, or is absent if the revision is 0. */
export interface Expectation {
  readonly type: 'expect'
  readonly map: string
  readonly key: string
  readonly ifRevision: Revision
}

/**
 * Fails the transaction with `CONFLICT` unless the range has exactly these keys with these revisions, before the
 * transaction's own changes. Only a driver with `transactions.scan` gets this effect. Its range is never empty.
 */
export interface RangeExpectation extends KeyRange {
  readonly type: 'expectRange'
  readonly map: string
  /** In the order of their keys. A key that has expired counts as absent. */
  readonly entries: readonly Pick<ScannedEntry, 'key' | 'revision'>[]
}

/** The shards of an engine, as the keys of one placement see them. */
export interface Shards {
  /** One key for each shard. So a lock named `name@placement#key` lies in the shard of that key. */
  readonly keys: readonly string[]
  /** The shard of a key, as a position in `keys`. */
  shardOf(key: string): number
  /** @internal Returns a faster `shardOf` for the keys with this prefix, which gets the rest of a key. */
  after?(prefix: string): (rest: string) => number
  /**
   * Whether the node of this program leads the shard, so that transactions there reach the leader soonest. Undefined
   * while no leader is known.
   */
  isNear(shard: number): boolean | undefined
  /** Whether the shard is known to have no majority. Work that may go to any shard avoids it. Default: none is. */
  isDown?(shard: number): boolean
  /** @internal Whether the node of this program is slow, so that others should run the entities. Default: never. */
  isSlow?(): boolean
  /** @internal Whether programs may divide the shards further: any keys commit together, and all tokens are in order. */
  readonly isDivisible?: boolean
  /** Whether the answers of `isNear` never change, so that a program asks only once. Default false. */
  readonly isSettled?: boolean
}

/** Transactions. An engine promises that all effects happen or none, and that each call takes effect at most once. */
export interface Transactions {
  /** Describes the shards for the keys of this map, and of all maps with the same placement. */
  shards(map: string, options: CallOptions): Promise<Shards>
  /**
   * Commits a transaction: applies all effects or none, at one moment. The effects may name any keys of any strong
   * maps. An engine that cannot change them together refuses with `INVALID_ARGUMENT`, but never keys that lie in the
   * shard of `place`. Messages and records for other shards follow a moment later, each exactly once.
   *
   * Resolves with the revision of the last change of a key. If all effects are of type `set` and lie in one shard,
   * their revisions are consecutive numbers, in the order of the effects.
   *
   * Rejects with `CONFLICT` and a `revision` in its details if a condition fails, or if another transaction is in the
   * way. Rejects with `FENCED` unless the fence's token holds its lock.
   *
   * @param place the transaction is decided in the shard of this key. With an empty `map` or a fence, the engine
   * chooses.
   * @param options with `isLoose`, messages and records without an order may arrive after the lock has passed on
   */
  commit(
    place: Place,
    effects: readonly TransactionEffect[],
    options: CallOptions & { readonly fence?: Fence; readonly isLoose?: boolean },
  ): Promise<Written>
  /**
   * Reads at most 1,023 keys as they all were at one moment during the call, in the order of `keys`. An engine with this
   * method commits any keys together.
   */
  read?(keys: readonly Place[], options: CallOptions): Promise<readonly (StoredValue | Absent)[]>
  /**
   * Reads a range for a transaction, like a linearizable `maps.scan`. The entries need not be those of one moment. An
   * engine with this method has `read` too, and its `commit` checks each {@link RangeExpectation}.
   */
  scan?(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry>
  /**
   * Waits for a turn on 1 to 1,023 keys, behind the earlier ones. Other writes of these keys then wait until the turn ends,
   * for `holdMs` at most (1 to 8,000). Reads do not wait. A turn only saves conflicts: the engine may end it early, and
   * `commit` checks all conditions in any case. Resolves with undefined if the engine cannot give turns now.
   */
  reserve?(keys: readonly Reserved[], holdMs: Millis, options: CallOptions): Promise<Turn | undefined>
}
