/** Checks keys, messages and schedules by the true time, whatever the clocks of the nodes say. */

import type { Millis } from '../../../src/base/time.ts'

/** A key that expires, or a message that becomes due, at some true time from `earliest` to `latest`. */
export interface Deadline {
  readonly name: string
  readonly earliest: Millis
  /** Infinity until the call that sets the deadline has succeeded. */
  latest: Millis
  /** The end of the first call that has found the key gone, or the first delivery. */
  passedBy: Millis
  /** The beginning of the last call that has found the key. */
  pendingAt: Millis
}

export interface ClockPromises {
  /** How far the times of two leaders may differ. */
  readonly slackMs: Millis
  /** Whether each full stop counts, so that no key outlives its time. */
  readonly isPunctual: boolean
}

/** Leader time may run faster or slower by 1/256, and runs are shorter than two minutes. */
const DRIFT_MS: Millis = 500

/** Returns a sentence for each broken promise. */
export function checkClocks(deadlines: readonly Deadline[], { slackMs, isPunctual }: ClockPromises): readonly string[] {
  return deadlines.flatMap(({ name, earliest, latest, passedBy, pendingAt }) => {
    const [early, late] = [earliest - passedBy, pendingAt - latest]
    if (early > slackMs + DRIFT_MS) return [`${name} came ${Math.round(early)} ms early, at ${Math.round(passedBy)} ms`]
    if (!isPunctual || late <= slackMs + DRIFT_MS) return []
    return [`${name} was ${Math.round(late)} ms overdue at ${Math.round(pendingAt)} ms`]
  })
}
