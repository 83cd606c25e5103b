/** Notices that this node's link flaps: all peers fall silent together, again and again. */

import type { Millis } from '../../../../../base/time.ts'

/** How long an outage counts after its end. */
const RECENT_MS: Millis = 15_000
/** How long the recent outages must be together. Shorter ones may be pauses of busy peers. */
const LEAST_MS: Millis = 2000

export class Outages {
  #recent: { readonly from: Millis; until: Millis }[] = []

  /** Notes that no peer has been heard since `from`. */
  note(from: Millis, now: Millis): void {
    const last = this.#recent.at(-1)
    if (last !== undefined && from <= last.until) last.until = now
    else this.#recent = [...this.#recent.filter(({ until }) => now - until < RECENT_MS), { from, until: now }]
  }

  /** Returns the length of the longest recent outage, if there were several. */
  flappingMs(now: Millis): Millis | undefined {
    const lengths = this.#recent.flatMap(({ from, until }) => (now - until < RECENT_MS ? until - from : []))
    const isFlapping = lengths.length > 1 && lengths.reduce((sum, ms) => sum + ms, 0) >= LEAST_MS
    return isFlapping ? Math.max(...lengths) : undefined
  }
}
