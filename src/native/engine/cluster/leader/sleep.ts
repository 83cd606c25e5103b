/** Tells the sleep of a computer from a step of its wall clock. In both cases that jumps against the monotonic clock. */

import type { Clock, Millis } from '../../../../base/time.ts'

/** A smaller jump is not worth a question to the operating system. */
const LEAST_MS: Millis = 1000

export class Sleep {
  /** The time that both the wall clock and the operating system confirm as sleep. */
  totalMs: Millis = 0
  readonly #clock: Clock
  #offset: Millis
  #slept: Millis

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offset = clock.wallTime() - clock.now()
    this.#slept = clock.slept?.() ?? 0
  }

  /** Notes how far the wall clock is ahead of the monotonic one. */
  note(offset: Millis): void {
    const jump = offset - this.#offset
    this.#offset = offset
    if (jump < LEAST_MS) return
    const slept = this.#clock.slept?.() ?? 0
    if (slept - this.#slept >= LEAST_MS) this.totalMs += Math.min(jump, slept - this.#slept)
    this.#slept = slept
  }
}
