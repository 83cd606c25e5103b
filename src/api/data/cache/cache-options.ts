/** The option `cache` of a map: how much a program keeps in its own memory, and how old it may be. */

import { badArgument, checkInteger, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedWholeDuration, type Duration } from '../../../base/duration.ts'
import type { Millis } from '../../../base/time.ts'

/** The limits of the cache that each program keeps of a map. */
export interface CacheOptions {
  /** The most keys in the cache, absent ones included. Default 10,000. */
  readonly keys?: number
  /** The most memory of the cache in bytes, as Troupe estimates it. Default 32 MiB. */
  readonly bytes?: number
  /**
   * The bound on staleness: a cached answer includes every write that was acknowledged this long before the
   * call. From 10 ms to an hour. Default 1 second.
   */
  readonly maxStaleness?: Duration
}

/** The option `cache` with its defaults, as a definition has it. */
export type CacheLimits = Readonly<Record<'keys' | 'bytes' | 'maxStalenessMs', number>>

const DEFAULTS: CacheLimits = { keys: 10_000, bytes: 32 * 2 ** 20, maxStalenessMs: 1000 }
const OPTIONS: ReadonlySet<string> = new Set(['keys', 'bytes', 'maxStaleness'])
/** A `Map` takes at most 2^24 entries. */
const MOST_KEYS = 10_000_000
const SHORTEST_BOUND_MS: Millis = 10
const LONGEST_BOUND_MS: Millis = 3_600_000

/** Checks the option, and returns the part of a definition that follows from it. */
export function cacheOf(cache: boolean | CacheOptions | undefined): { readonly cache?: CacheLimits } {
  if (cache === undefined || cache === false) return {}
  if (cache === true) return { cache: { ...DEFAULTS } }
  if (typeof cache !== 'object' || cache === null || Array.isArray(cache))
    throw badArgument('cache', 'true, false, or { keys, bytes, maxStaleness }', cache)
  refuseUnknownOptions('cache', cache, OPTIONS)
  const { keys = DEFAULTS.keys, bytes = DEFAULTS.bytes, maxStaleness = DEFAULTS.maxStalenessMs } = cache
  checkInteger('cache.keys', keys, 1, MOST_KEYS)
  checkInteger('cache.bytes', bytes, 1)
  const maxStalenessMs = checkedWholeDuration('cache.maxStaleness', maxStaleness, SHORTEST_BOUND_MS, LONGEST_BOUND_MS)
  return { cache: { keys, bytes, maxStalenessMs } }
}
