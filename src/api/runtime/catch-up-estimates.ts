/** Estimates when consumer groups will have caught up, from how their backlogs have changed. */

import { required } from '../../base/assert.ts'
import type { Clock, Millis } from '../../base/time.ts'

/** The time over which the speed of a group is measured, unless two measurements are further apart. */
const WINDOW_MS: Millis = 60_000
/** After how long without a measurement a group is forgotten. */
const KEPT_MS: Millis = 600_000
/**
 * The least time between two measurements. Those that follow each other sooner count as one, because the speed between
 * them would be a matter of chance.
 */
const STEP_MS: Millis = 1000

interface Point {
  readonly at: Millis
  readonly records: number
}

export class CatchUpEstimates {
  readonly #clock: Clock
  /** The last measurements of each consumer group, oldest first. */
  readonly #groups = new Map<string, readonly Point[]>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns how long the group still needs: Infinity if its backlog does not shrink, undefined if it is too early to say. */
  update(group: string, records: number): Millis | undefined {
    const at = this.#clock.now()
    this.#forget(at)
    const known = this.#groups.get(group) ?? []
    const before = known.filter((point) => at - point.at <= WINDOW_MS || point === known.at(-1))
    const [first, last] = [before[0], before.at(-1)]
    // Delete the group first, so that the map keeps the order of the last measurements.
    this.#groups.delete(group)
    this.#groups.set(group, last !== undefined && at - last.at < STEP_MS ? before : [...before, { at, records }])
    if (records === 0) return 0
    if (first === undefined || at - first.at < STEP_MS) return undefined
    const speed = (first.records - records) / (at - first.at)
    return speed > 0 ? records / speed : Number.POSITIVE_INFINITY
  }

  #forget(now: Millis): void {
    for (const [group, points] of this.#groups) {
      if (now - required(points.at(-1), 'a measurement').at <= KEPT_MS) break
      this.#groups.delete(group)
    }
  }
}
