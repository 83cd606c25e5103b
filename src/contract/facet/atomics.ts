/** The facet of operations that read and change a key in one step, within the engine. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions, Fence } from './call.ts'
import type { Absent, StoredValue, WriteOptions, Written } from './map.ts'

/** Options of an increment. */
export interface CountOptions extends CallOptions {
  /** The lowest result that is allowed: a safe integer. */
  readonly min: number
  /** The highest result that is allowed: a safe integer. */
  readonly max: number
  /** The time to live of a key that the increment creates. A present key keeps its own. */
  readonly ttl?: Millis
  /** See {@link WriteOptions}. */
  readonly fence?: Fence
}

/** The result of an increment. */
export interface Counted extends Written {
  readonly value: number
  /** The remaining time of the key, if it expires. */
  readonly ttl?: Millis
}

/** How fast a key gets its units back: `units` in `micros` microseconds, at most one in each. */
export interface Rate {
  readonly units: number
  readonly micros: number
}

/** One request to a rate limit. All numbers are integers of at least 1, and `cost` is at most `burst`. */
export interface Demand {
  /** The time in microseconds in which one unit comes back, rounded up. */
  readonly intervalMicros: number
  /** The exact rate. Default: one unit in `intervalMicros`. */
  readonly rate?: Rate
  /** The most units that a key can have saved. */
  readonly burst: number
  /** How many units the request takes. */
  readonly cost: number
}

/** The answer of a rate limit. */
export interface Verdict {
  /** Whether the units were taken. A refused request takes none. */
  readonly allowed: boolean
  /** How many units the key has left now. */
  readonly remaining: number
  /** After how many milliseconds the same request can be allowed; 0 if it was. */
  readonly retryAfter: Millis
  /** After how many milliseconds the key has all its units again. */
  readonly resetAfter: Millis
}

/** Operations in the engine. Each is linearizable, and takes effect at most once. The driver must have `expiry`, too. */
export interface AtomicOperations {
  /**
   * Adds a safe integer to the value of a key, which counts as 0 if it is absent. The value is a number as an
   * application stores it: the byte 1, then MessagePack. Rejects with `CONFLICT` if the sum is out of bounds, and with
   * `VALIDATION` if the value is no safe integer. The key then stays as it is.
   */
  increment(map: string, key: string, by: number, options: CountOptions): Promise<Counted>
  /** Writes a key, or deletes it if `value` is undefined. Resolves with the key as it was before. */
  swap(map: string, key: string, value: Uint8Array | undefined, options: WriteOptions): Promise<StoredValue | Absent>
  /**
   * Takes units from a rate limit that is a token bucket, on the engine's clock. The key expires when it has all units
   * again. If the rate or the burst has changed, the key keeps the number of its used units, but at most the burst.
   */
  throttle(map: string, key: string, demand: Demand, options: CallOptions): Promise<Verdict>
}
