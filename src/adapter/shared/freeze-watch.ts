/**
 * Notices that this process was frozen, as a serverless function is between two requests. The network may have dropped
 * its connections in silence meanwhile, and the first write on one would have an unknown outcome.
 */

import type { Millis } from '../../base/time.ts'
import { repeat } from '../../call/pause.ts'
import { BACKGROUND_TIME } from './time.ts'

const LOOK_MS: Millis = 2000
/** A longer time between two looks was a freeze. */
const GAP_MS: Millis = 6000

/** How long a connection may take to answer after a freeze. A short call needs the rest of its time for a new one. */
export const THAW_MS: Millis = 1000

export class FreezeWatch {
  #lookedAt: Millis = BACKGROUND_TIME.clock.now()
  /** The monotonic clock stands still while a virtual machine is paused. */
  #lookedAtWall = BACKGROUND_TIME.clock.wallTime()
  #wasFrozen = false

  constructor(closing: AbortSignal) {
    const stop = repeat(BACKGROUND_TIME, LOOK_MS, async () => {
      this.#wasFrozen = this.hasThawed()
      return LOOK_MS
    })
    closing.addEventListener('abort', stop, { once: true })
  }

  /** Whether the process was frozen since the last call. */
  hasThawed(): boolean {
    const now = BACKGROUND_TIME.clock.now()
    const wall = BACKGROUND_TIME.clock.wallTime()
    const wasFrozen = this.#wasFrozen || now - this.#lookedAt > GAP_MS || wall - this.#lookedAtWall > GAP_MS
    this.#lookedAt = now
    this.#lookedAtWall = wall
    this.#wasFrozen = false
    return wasFrozen
  }
}
