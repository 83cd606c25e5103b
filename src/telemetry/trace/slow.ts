/** Tells slow spans from others by comparing them with earlier spans of the same name. */

import type { Millis } from '../../base/time.ts'
import type { SpanRecord } from '../span.ts'

/** A span that takes this many times as long as usual is slow. */
const FACTOR = 10
/** The shortest duration of a slow span: a short pause of the process can delay any span by as much. */
const LEAST_US = 10_000
/** Work that takes this long always counts as slow. It gets a span even if its trace is not sampled. */
export const SLOW_MS: Millis = 1000
/** How much the newest trace span counts in the average duration of the spans with its name. */
const WEIGHT = 1 / 16
const MAX_NAMES = 1_000

export class UsualDurations {
  /** The average duration of the last trace spans, by their name. */
  readonly #usual = new Map<string, number>()

  /** Compares a span with earlier ones of the same name, and remembers its duration. */
  isSlow({ name, durationUs }: SpanRecord): boolean {
    const usual = this.#usual.get(name) ?? durationUs
    if (this.#usual.size >= MAX_NAMES) this.#usual.clear()
    // Limit how much one slow span counts, so that it does not hide the next one.
    const counted = Math.min(durationUs, usual * FACTOR + 1)
    this.#usual.set(name, usual + (counted - usual) * WEIGHT)
    return durationUs >= SLOW_MS * 1000 || (durationUs >= LEAST_US && durationUs >= usual * FACTOR)
  }
}
