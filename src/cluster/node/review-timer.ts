/** Decides when a node next reviews its leaderships, members and logs. */

import type { Millis, TimePorts, Timer } from '../../base/time.ts'

/** The pause between reviews while the cluster forms, or while a leadership or data is about to move. */
const UNSETTLED_MS: Millis = 100

export class ReviewTimer {
  readonly #ports: TimePorts
  readonly #review: () => void
  #timer: Timer | undefined

  constructor(ports: TimePorts, review: () => void) {
    this.#ports = ports
    this.#review = review
  }

  /** Plans the next review. This replaces the one that was planned before. */
  after(pause: Millis): void {
    const { clock, scheduler } = this.#ports
    this.cancel()
    this.#timer = scheduler.at(clock.now() + pause, this.#review)
  }

  soon(): void {
    this.after(UNSETTLED_MS)
  }

  cancel(): void {
    this.#timer?.cancel()
  }
}
