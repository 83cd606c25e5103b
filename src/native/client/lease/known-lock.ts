/** Remembers how fast the cluster answered for a lock, for the next time that this process asks for the lock. */

import type { Millis } from '../../../base/time.ts'

/** How many replies of the cluster a lease must outlast at least, because its owner extends the lease by calls. */
const REPLIES = 4
const LONGEST_TTL_MS: Millis = 30_000

export class KnownLock {
  /** The highest fencing token that this process has got for the lock. */
  token = 0n
  #last: Millis = 0
  /**
   * The time that the cluster usually needs to grant a lease. One slow reply may be due to an election, so the faster
   * one of the last two counts.
   */
  #usual: Millis = 0

  /**
   * The time to live of the lease for the next attempt. With the requested one, a process that waits longer than that
   * for a reply would never get the lock.
   */
  ttlFor(asked: Millis): Millis {
    return Math.max(asked, Math.min(LONGEST_TTL_MS, REPLIES * this.#usual))
  }

  granted(after: Millis): void {
    this.#usual = Math.min(this.#last, after)
    this.#last = after
  }
}
