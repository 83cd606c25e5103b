/** Tells whether an outage of the engine is the reason why a member of a group loses a partition. */

import { performance } from 'node:perf_hooks'
import type { Millis } from '../../../base/time.ts'

/** After an outage, the members return one by one, and partitions move for about so many sessions. */
const UNSETTLED_SESSIONS = 5

export class Outages {
  readonly #sessionMs: Millis
  #askedAt: Millis = Number.POSITIVE_INFINITY
  #endedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(sessionMs: Millis) {
    this.#sessionMs = sessionMs
  }

  /** Returns a function that tells whether an outage has disturbed the group since this call. */
  fromNow(): () => boolean {
    const since = performance.now() - UNSETTLED_SESSIONS * this.#sessionMs
    return () => this.#isPresent || this.#endedAt > since
  }

  get #isPresent(): boolean {
    return performance.now() - this.#askedAt > this.#sessionMs / 2
  }

  /** Measures a heartbeat, which is repeated until the engine answers. */
  watch<Answer>(heartbeat: Promise<Answer>): Promise<Answer> {
    this.#askedAt = performance.now()
    return heartbeat.finally(() => {
      if (this.#isPresent) this.#endedAt = performance.now()
      this.#askedAt = Number.POSITIVE_INFINITY
    })
  }
}
