/** Decides when a node next reviews its leaderships, members and logs. */

import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'

/** The pause between reviews while the cluster forms, or while a leadership or data is about to move. */
const UNSETTLED_MS: Millis = 100

export class ReviewTimer {
  readonly #ports: TimePorts
  readonly #review: () => void
  #timer: Timer | undefined
  #isUrgent = false

  constructor(ports: TimePorts, review: () => void) {
    this.#ports = ports
    this.#review = review
  }

  /** Plans the next review. This replaces the one that was planned before, unless that had no pause. */
  after(pause: Millis): void {
    if (this.#isUrgent) return
    const { clock, scheduler } = this.#ports
    this.cancel()
    this.#isUrgent = pause === 0
    this.#timer = scheduler.at(clock.now() + pause, () => {
      this.#isUrgent = false
      this.#review()
    })
  }

  soon(): void {
    this.after(UNSETTLED_MS)
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#isUrgent = false
  }
}
