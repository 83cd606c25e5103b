/** Measures how slowly the server answers the statements of locks, so that short locks can last longer meanwhile. */

import { performance } from 'node:perf_hooks'
import type { Millis } from '../../../base/time.ts'

/** A term has room for this many answers. */
const ANSWERS = 6
const LONGEST_TERM_MS: Millis = 15_000
/** After this time, a slow answer counts half. */
const HALF_LIFE_MS: Millis = 5000

export class LockLatency {
  #slowest: Millis = 0
  #notedAt: Millis = 0

  /** Notes that a statement has ended now. */
  note(sentAt: Millis): void {
    const now = performance.now()
    this.#slowest = Math.max(this.#recent, Math.min(now - sentAt, LONGEST_TERM_MS / ANSWERS))
    this.#notedAt = now
  }

  /** Returns for how long a lock with this `ttl` should be granted or renewed now. */
  termOf(ttl: Millis): Millis {
    return Math.ceil(Math.max(ttl, ANSWERS * this.#recent))
  }

  get #recent(): Millis {
    return this.#slowest / 2 ** ((performance.now() - this.#notedAt) / HALF_LIFE_MS)
  }
}
