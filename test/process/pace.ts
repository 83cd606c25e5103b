/** Lets a worker of a load make its calls at a fixed rate. */

import { setTimeout as sleep } from 'node:timers/promises'

/** The pause between two calls of a worker without a rate. */
const PAUSE_MS = 3
/** A worker makes up for the calls that it has missed in this time, and not for earlier ones. */
const MOST_BEHIND_MS = 2000

/**
 * Returns a function that waits until the next call of one worker is due. Workers that begin together call at the same
 * moments, so their calls overlap even at a low rate.
 */
export function pace(callsPerSecond: number | undefined): () => Promise<void> {
  if (callsPerSecond === undefined) return () => sleep(PAUSE_MS)
  let dueAt = performance.now()
  return () => {
    const now = performance.now()
    dueAt = Math.max(dueAt + 1000 / callsPerSecond, now - MOST_BEHIND_MS)
    return sleep(Math.max(0, dueAt - now))
  }
}
