/** Decides from the load of the engines whether one node leads all shards, or all nodes share them (decision 93). */

import { pauseLength } from '../../../../../base/backoff.ts'
import type { Millis } from '../../../../../base/time.ts'

/** The load of an engine in about a second. */
export interface Load {
  /** The part of the time in which the engine has worked, from 0 to 1. */
  readonly busy: number
  /** How many bytes of requests its leaders have taken in a second. */
  readonly rate: number
}

/** How long an engine is busy before the work spreads. */
const BUSY_MS: Millis = 10_000
/** From this part of its time on, an engine is busy. */
const BUSY = 0.8
/** The work gathers if it would take less than this part of one engine. */
const CALM = 0.5
/** How many times as long as `BUSY_MS` the load is low before the work gathers: at first, and at most. */
const [FIRST_CALM, LONGEST_CALM] = [3, 180]

export class Spreading {
  /** The rate that has kept the only leader busy. It is 0 while the work is gathered. */
  capacity = 0
  readonly #busyMs: Millis
  /** How much longer the load has called for a change than against it. */
  #pressureMs: Millis = 0
  /** The highest rate since the pressure began. */
  #peak = 0
  /** How many times in a row the work had to spread again soon after it had gathered, and when it gathered last. */
  #relapses = 0
  #gatheredAt: Millis = -Infinity

  constructor(busyMs: Millis = BUSY_MS) {
    this.#busyMs = busyMs
  }

  get isSpread(): boolean {
    return this.capacity > 0
  }

  /** Takes over the decision of another node. */
  follow(capacity: number): void {
    this.capacity = capacity
    this.#pressureMs = this.#peak = 0
  }

  /** Notes the loads of all engines during the last `elapsedMs`. Returns whether the decision has changed. */
  review(loads: readonly Load[], elapsedMs: Millis, now: Millis): boolean {
    const rate = loads.reduce((sum, load) => sum + load.rate, 0)
    // An engine without requests is busy with something that no other leader could take from it.
    const isBusy = loads.some((load) => load.busy >= BUSY && load.rate > 0)
    // Spread engines are much busier than one would be, so their time alone would keep the work spread.
    const isLow = rate < CALM * this.capacity || loads.reduce((sum, load) => sum + load.busy, 0) < CALM
    const isPressed = this.isSpread ? isLow && !isBusy : isBusy
    // One long pause of the process proves nothing.
    const stepMs = Math.min(elapsedMs, this.#busyMs / 2)
    this.#pressureMs = Math.max(0, this.#pressureMs + (isPressed ? stepMs : -2 * stepMs))
    if (this.isSpread && isBusy) this.#pressureMs = 0
    this.#peak = this.#pressureMs === 0 ? 0 : Math.max(this.#peak, rate)
    const calm = { firstMs: FIRST_CALM * this.#busyMs, longestMs: LONGEST_CALM * this.#busyMs }
    if (this.#pressureMs < (this.isSpread ? pauseLength(calm, this.#relapses) : this.#busyMs)) return false
    if (this.isSpread) this.#gatheredAt = now
    else this.#relapses = now - this.#gatheredAt < calm.longestMs ? this.#relapses + 1 : 0
    this.follow(this.isSpread ? 0 : this.#peak)
    return true
  }
}
