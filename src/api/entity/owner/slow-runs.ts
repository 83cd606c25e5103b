/** Finds the runs that delay the handover of a shard, and the calls that would delay it further. */

import type { Millis } from '../../../base/time.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'

/** How long a shard takes no calls before a handover, at most. A run that takes longer is slow. */
export const QUIET_MS: Millis = 500
/** How long a handover stays urgent after the last demand for it. */
const URGENT_MS: Millis = 2000

export class SlowRuns {
  /** The runs at the last look, each with the time when it was first seen. */
  #seen = new Map<EntityRun, Millis>()
  #urgency: { readonly since: Millis; until: Millis; readonly handlers: Set<string> } | undefined
  /** The entities that had a slow run at the last look. */
  #ids = new Set<string>()

  /** Notes that the handover cannot wait for a quiet moment that may never come. */
  urge(now: Millis): void {
    if (this.#urgency === undefined || now >= this.#urgency.until)
      this.#urgency = { since: now, until: now, handlers: new Set() }
    this.#urgency.until = now + URGENT_MS
  }

  /** Looks at the present runs. Returns whether one is slow. */
  look(runs: readonly EntityRun[], now: Millis): boolean {
    this.#seen = new Map(runs.map((run) => [run, this.#seen.get(run) ?? now]))
    this.#ids = new Set()
    for (const [{ id, handler }, since] of this.#seen) {
      if (now - since < QUIET_MS) continue
      this.#ids.add(id)
      if (this.#urgency !== undefined && since > this.#urgency.since) this.#urgency.handlers.add(handler)
    }
    return this.#ids.size > 0
  }

  /**
   * Whether a call must wait for the next owner. That is so during an urgent handover, if the call would wait behind a
   * slow run anyway, or if its handler has begun another slow run since the handover became urgent.
   */
  holdsBack({ id, handler }: Request, now: Millis): boolean {
    const urgency = this.#urgency
    return urgency !== undefined && now < urgency.until && (this.#ids.has(id) || urgency.handlers.has(handler))
  }
}
