/** The facet of Paxos registers: maps whose keys need a majority of nodes, but no leader. */

import type { MapSize } from '../model/status.ts'
import type { CallOptions, Revision } from './call.ts'
import type { WarrantOptions } from './eventual.ts'
import type { Absent, KeyRange, ScannedEntry, StoredValue, Written } from './map.ts'

/** Options of every change of a register. */
export interface RegisterWriteOptions extends WarrantOptions {
  /**
   * The change happens only if the key still has this revision, or for `0n` only if the key is absent. Otherwise the
   * call rejects with `CONFLICT`.
   */
  readonly ifRevision?: Revision
}

/** Options of a scan. */
export interface RegisterScanOptions extends CallOptions {
  /** The most entries that the scan returns; Infinity for no limit. */
  readonly limit: number
}

/**
 * Registers. The caller has already checked that keys have at most 4 KiB of UTF-8, and values at most 64 KiB.
 *
 * An engine promises that each key is linearizable, that each change takes effect at most once, and that the loss of any
 * single node delays no call through the others.
 *
 * Calls reject with a `TroupeError`: `CONFLICT`, `NO_QUORUM`, `TIMEOUT`, `OUTCOME_UNKNOWN`, `OVERLOADED`, `CLOSED` or
 * `UNREACHABLE`.
 */
export interface Registers {
  get(map: string, key: string, options: CallOptions): Promise<StoredValue | Absent>
  set(map: string, key: string, value: Uint8Array, options: RegisterWriteOptions): Promise<Written>
  /** Deletes a key. `existed` in the result is false if the key was absent. */
  delete(map: string, key: string, options: RegisterWriteOptions): Promise<Written & { readonly existed: boolean }>
  /**
   * Yields the keys of a map with their values, in key order. Each of them is read by itself: the whole is not the state
   * of one moment.
   */
  scan(map: string, range: KeyRange, options: RegisterScanOptions): AsyncIterable<ScannedEntry>
  /** Lists the maps that have keys, in the order of their names. */
  list(options: CallOptions): Promise<readonly MapSize[]>
}
