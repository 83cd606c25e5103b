/** The facet of keys that expire by themselves: after a time, or because their map is a cache. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions, ExpiryOptions, Revision } from './call.ts'
import type { WriteOptions, Written } from './map.ts'

/** The size of a map that is a cache. */
export interface MapLimit {
  /** The most keys of the map. */
  readonly keys?: number
  /** The most bytes of the map's keys and encoded values together. */
  readonly bytes?: number
}

/** Options of {@link Expiry.fill}. */
export interface FillOptions extends CallOptions, Pick<ExpiryOptions, 'ttl'> {
  /** The result of {@link Expiry.guard}. */
  readonly guard: Revision
}

/**
 * Expiry of keys. A driver with this facet promises that all its writes of maps obey `ttl` and `keepTtl`, also those in
 * transactions and handlers. Troupe passes these options to no other driver.
 *
 * From the end of its `ttl` on, a key is absent for every read, scan and condition. The engine removes it soon, and
 * watches then get `'expired'`. If a write comes first, they may get only that write.
 */
export interface Expiry {
  /**
   * Gives a present key a new `ttl`, or none for Infinity. This is a write of the same value: the key gets a new
   * revision, and watches see a `'set'`. `existed` in the result is false if the key was absent.
   */
  touch(map: string, key: string, ttl: Millis, options: WriteOptions): Promise<Written & { readonly existed: boolean }>
  /**
   * Removes the least recently used keys of a map that exceeds the limit. Resolves with the number of removed keys: the
   * caller repeats the call until that is 0. Watches get `'expired'`. Omit this method if the engine cannot tell which
   * keys were used. While the map exceeds `bytes`, the keys above half of that go first.
   */
  trim?(map: string, limit: MapLimit, options: CallOptions): Promise<number>
  /** Counts these keys as used for `trim`, in this order. A program has read them without asking their leader. */
  use?(map: string, keys: readonly string[], options: CallOptions): Promise<void>
  /**
   * Guards an absent key, or renews its guard. Each write and each deletion of the key ends the guard, also a deletion
   * that finds no key, and `clear`. Resolves with the guard's number, which is above those of the key's earlier guards;
   * with undefined if the key is present. The engine may forget a guard that nobody has renewed for `ttl`.
   *
   * A driver has both `guard` and `fill`, or neither. Without them, `remember` does not notice deletions.
   */
  guard?(map: string, key: string, ttl: Millis, options: CallOptions): Promise<Revision | undefined>
  /** Writes a key if it still has this guard. Resolves with false otherwise. */
  fill?(map: string, key: string, value: Uint8Array, options: FillOptions): Promise<boolean>
}
