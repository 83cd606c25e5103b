/** Counts restarts, so that a supervisor gives up when its children crash too often. */

import type { Millis } from '../../../base/time.ts'

export class Restarts {
  readonly #intensity: number
  readonly #periodMs: Millis
  #times: Millis[] = []

  /** @param intensity how many restarts are allowed in each period */
  constructor(intensity: number, periodMs: Millis) {
    this.#intensity = intensity
    this.#periodMs = periodMs
  }

  /** Counts a restart. Returns false if there were too many in the period. */
  add(now: Millis): boolean {
    this.#times = this.#times.filter((time) => now - time <= this.#periodMs)
    this.#times.push(now)
    return this.#times.length <= this.#intensity
  }
}
