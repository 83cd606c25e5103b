/**
 * Lets calls wait for a hashed map that a conversion fills, as they do for keys that move between range shards. A write
 * that waits must not be overtaken, so the writes of such a map keep their order by key for a while.
 */

import { isTroupeError } from '../../../base/error.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import type { Operation } from './operation.ts'
import { orderedKey } from './write-order.ts'

/** How long after the last refusal the writes of a map still keep their order by key. */
const ORDERED_MS: Millis = 30_000

export class Fillings {
  readonly #clock: Clock
  /** When a shard has last refused a call on each map. */
  readonly maps: Map<string, Millis> = new Map()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether an operation on one key can wait for the end of this error. */
  awaits({ isBound, map, key }: Operation<unknown>, error: unknown): boolean {
    if (isBound || key === '' || !isTroupeError(error, 'OVERLOADED') || error.details.isFilling !== true) return false
    this.maps.set(map, this.#clock.now())
    return true
  }

  /** Returns the key by which a write that has no order yet must keep one. */
  orderOf({ map, key, verb, isBound }: Operation<unknown>): readonly string[] | undefined {
    const refusedAt = this.maps.get(map)
    if (refusedAt === undefined || !verb.isWrite || isBound) return undefined
    if (this.#clock.now() - refusedAt < ORDERED_MS) return [orderedKey(map, key)]
    this.maps.delete(map)
    return undefined
  }
}
