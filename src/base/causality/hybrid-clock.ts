/**
 * A hybrid logical clock (Kulkarni et al. 2014): its stamps follow the wall clock, and each is higher than all that its
 * node has given or was shown before.
 */

import { LATEST_MS } from '../argument.ts'
import type { Millis, WallMillis } from '../time.ts'

/** A time of a hybrid clock: milliseconds since 1970 times {@link TICKS_PER_MS}, plus a counter. */
export type Stamp = number

/** How many stamps fit into a millisecond. The clock runs ahead if more are asked for. */
const TICKS_PER_MS = 1024
/**
 * How far ahead of this node's wall clock a stamp may be. The clock ignores later ones, so that one wrong clock does
 * not affect the others.
 */
export const MOST_AHEAD_MS: Millis = 10_000

export class HybridClock {
  #last: Stamp = 0

  /**
   * @param shown a stamp that the writer has seen, from any node; 0 for none
   * @param present the stamp of the value that the write follows; 0 for none
   */
  next(now: WallMillis, shown: Stamp = 0, present: Stamp = 0): Stamp {
    const wall = stampAt(now)
    const latest = wall + MOST_AHEAD_MS * TICKS_PER_MS
    // The last stamp of this node is too far ahead if its wall clock was wrong and has been corrected.
    const known = Math.max(upTo(latest, this.#last), upTo(latest, shown), upTo(latest, present))
    this.#last = Math.max(wall, known + 1)
    return this.#last
  }
}

/** Returns the stamp; 0 if it is later than `latest`. */
function upTo(latest: Stamp, stamp: Stamp): Stamp {
  return stamp <= latest ? stamp : 0
}

/** The first stamp of a time of the wall clock. */
export function stampAt(time: WallMillis): Stamp {
  return Math.floor(Math.min(Math.max(time, 0), LATEST_MS - 1) * TICKS_PER_MS)
}

export function timeOfStamp(stamp: Stamp): WallMillis {
  return Math.floor(stamp / TICKS_PER_MS)
}
