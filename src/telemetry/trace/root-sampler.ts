/** Decides which calls outside of any trace begin a trace. */

import type { Clock, Millis } from '../../base/time.ts'

/** After the traces of a second have begun, only one of this many calls reads the clock. */
const CALLS_PER_LOOK = 64

/** Lets a limited number of calls a second begin traces. */
export class RootSampler {
  readonly #clock: Clock
  readonly #perSecond: number
  #left: number
  #since: Millis = 0
  #skipped = 0

  /**
   * @param perSecond how many traces may begin in a row, and then in each second. The default shows how a program
   * works, and costs nothing that could be measured.
   */
  constructor(clock: Clock, perSecond = 20) {
    this.#clock = clock
    this.#perSecond = perSecond
    this.#left = perSecond
  }

  take(): boolean {
    if (this.#left === 0 && ++this.#skipped % CALLS_PER_LOOK !== 0) return false
    const now = this.#clock.now()
    if (now - this.#since >= 1000) {
      this.#since = now
      this.#left = this.#perSecond
    }
    if (this.#left === 0) return false
    this.#left--
    return true
  }
}
