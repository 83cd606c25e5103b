/** The facet of keys that end by themselves: after a time, or because their map is a cache. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions } from './call.ts'
import type { WriteOptions, Written } from './map.ts'

/** The size of a map that is a cache. */
export interface MapLimit {
  /** The most keys of the map. */
  readonly keys?: number
  /** The most bytes of the map's keys and encoded values together. */
  readonly bytes?: number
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
   * keys were used.
   */
  trim?(map: string, limit: MapLimit, options: CallOptions): Promise<number>
}
