/** Ends waits for replies, so that a reply that has arrived in time counts, also after a blocked event loop. */

import type { Millis, TimePorts, Timer } from '../base/time.ts'

/** The delay from which on a late timer counts as delayed by a blocked event loop. */
const LEAST_PAUSE_MS: Millis = 10
const LONGEST_GRACE_MS: Millis = 1000

/**
 * Calls `expire` once `deadline` has passed and waiting input was read. After a blocked event loop, timers run before
 * input, so the wait gets as much more time as it has lost, up to a second.
 *
 * @param expire gets the time up to which input was read. A list of waits must keep those with later deadlines, because
 * the event loop may have been blocked since.
 */
export function atDeadline({ clock, scheduler }: TimePorts, deadline: Millis, expire: (readAt: Millis) => void): Timer {
  let isCancelled = false
  const read = (): void => {
    const readAt = clock.now()
    scheduler.defer(() => isCancelled || expire(readAt))
  }
  const due = (): void => {
    const now = clock.now()
    const grace = graceAfter(deadline, now)
    if (scheduler.isFaked === true) expire(now)
    else if (grace < LEAST_PAUSE_MS) read()
    else timer = scheduler.at(now + grace, read)
  }
  let timer = scheduler.at(deadline, due)
  const cancel = (): void => {
    isCancelled = true
    timer.cancel()
  }
  return { cancel }
}

/** The time for the next step of a call. Once the deadline has passed, that is the grace of {@link atDeadline}. */
export function timeLeft(deadline: Millis, now: Millis): Millis {
  return now < deadline ? deadline - now : graceAfter(deadline, now)
}

/** How much longer to wait for replies when the timer of a deadline runs only `now`. */
export function graceAfter(deadline: Millis, now: Millis): Millis {
  return Math.min(Math.max(0, now - deadline), LONGEST_GRACE_MS)
}
