/** Declares the handle of a map whose keys are Paxos registers. */

import type { Duration } from '../../../base/duration.ts'
import type { CallOptions, Revision, Written } from '../../../contract/contract.ts'
import type { MapEntry, Versioned } from './map.ts'
import type { ReceiptOption, WithReceipt } from './map-options.ts'

/** Options of `get` on a Paxos map. */
export interface PaxosGetOptions extends CallOptions<Duration>, ReceiptOption {}

/** Options of a write of a Paxos map. */
export interface PaxosWriteOptions extends CallOptions<Duration> {
  /** The write happens only if the key still has this revision, or for `0n` only if the key is absent. */
  readonly ifRevision?: Revision
}

/** Options of `scan` of a Paxos map: which entries it yields. */
export interface PaxosScanOptions extends CallOptions<Duration> {
  /** Yields only keys with this prefix. Cannot be combined with `from` and `until`. */
  readonly prefix?: string
  /** Yields only keys from this one on (included). Default: from the first key. */
  readonly from?: string
  /** Yields only keys before this one. Default: to the last key. */
  readonly until?: string
  /** The most entries that the scan yields. Default: all. */
  readonly limit?: number
}

/**
 * A handle on a Paxos map. Each key is linearizable, and needs a majority of the nodes that store registers, but no
 * leader: while any single node is lost, calls through the others take as long as before.
 *
 * Keys and values are those of a {@link TroupeMap}, but a value has at most 64 KiB (`TOO_LARGE`). Calls fail with the
 * same errors. After `OUTCOME_UNKNOWN` the write may have happened: read the key to find out.
 */
export interface PaxosMap<Value, Input = Value> {
  /** The name of the map. */
  readonly name: string

  /** Reads a key, and resolves with undefined if it is absent. The read sees every write that has ended before. */
  get(key: string, options: PaxosGetOptions & WithReceipt): Promise<Versioned<Value | undefined>>
  get(key: string, options?: PaxosGetOptions): Promise<Versioned<Value> | undefined>

  /**
   * Writes a value. With `ifRevision` the call succeeds only if the key still has this revision, or for `0n` only if
   * the key is absent. Otherwise it fails with `CONFLICT`.
   *
   * @example
   * await troupe.map(flags).set('dark-mode', true)
   */
  set(key: string, value: Input, options?: PaxosWriteOptions): Promise<Written>

  /** Deletes a key. The result's `existed` is false if the key was absent. */
  delete(key: string, options?: PaxosWriteOptions): Promise<Written & { readonly existed: boolean }>

  /** Reads up to 10,000 keys, and resolves with their entries in the same order. Each key is a read of its own. */
  getMany(keys: Iterable<string>, options?: CallOptions<Duration>): Promise<(Versioned<Value> | undefined)[]>

  /**
   * Writes up to 10,000 keys, with 32 MiB together. Each key is a write of its own: if only some succeed, the `outcome` of
   * the error is `'unknown'`.
   */
  setMany(entries: Iterable<readonly [key: string, value: Input]>, options?: CallOptions<Duration>): Promise<Written[]>

  /** Deletes up to 10,000 keys as `setMany` writes them. Resolves with the number of those that were present. */
  deleteMany(keys: Iterable<string>, options?: CallOptions<Duration>): Promise<number>

  /**
   * Changes a value atomically: reads it, calls `change` with it (undefined if the key is absent), and writes what
   * `change` returns. If another client writes in between, `change` runs again with the newer value. To save a
   * round trip, `change` may first run with the value that this program's last update wrote. If that is outdated, or
   * if `change` throws, it runs again with the present value.
   *
   * @example
   * await visits.update('home', (count = 0) => count + 1)
   */
  update(
    key: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options?: CallOptions<Duration>,
  ): Promise<Versioned<Value>>

  /**
   * Yields keys with their values in key order. Each key is read by itself, so changes that are made meanwhile can be in
   * the result in part. A `value` that cannot be read throws when you access it.
   */
  scan(options?: PaxosScanOptions): AsyncIterable<MapEntry<Value>>
}
