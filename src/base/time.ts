/** Time comes from a clock that the caller passes in, so that a simulation can control it. */

/** A duration, or a time of a monotonic clock, in milliseconds; fractions are allowed. */
export type Millis = number

/** Calendar time in milliseconds since 1970 (UTC). It may jump: never subtract two of them to get a duration. */
export type WallMillis = number

/** The timeout of a call that sets none. */
export const DEFAULT_TIMEOUT_MS: Millis = 10_000

/**
 * How long running work may take to finish at a shutdown. Container platforms often kill a process after 30 s, which
 * leaves 5 s to close.
 */
export const DEFAULT_DRAIN_MS: Millis = 25_000

/** The longest delay of an event-loop timer. A timer with a longer delay fires at once. */
export const LONGEST_TIMER_MS: Millis = 2 ** 31 - 1

export interface Clock {
  /** The time of a monotonic clock in milliseconds, unrelated to the calendar. */
  now(): Millis
  wallTime(): WallMillis
  /** Grows by the time for which the computer sleeps, if `now` stands still meanwhile. It is slow to read. */
  slept?(): Millis
}

/** A callback that runs once; `cancel` does nothing after it ran. */
export interface Timer {
  cancel(): void
}

/** Runs callbacks later: on the event loop in production, from the simulation's event queue in virtual time. */
export interface Scheduler {
  /** Calls `task` once the clock has reached `at`. A pending timer alone does not keep the process alive. */
  at(at: Millis, task: () => void): Timer
  /** Calls `task` at the end of the event-loop turn: after all input that has already arrived, as a rule. */
  defer(task: () => void): void
  /** Calls `task` when no promise is left that can settle by itself, before any input or timer. Default: `defer`. */
  afterPromises?(task: () => void): void
  /** Calls `task` at once, outside of the caller's `AsyncLocalStorage`. Timers and deferred tasks run outside it, too. */
  detach?<Result>(task: () => Result): Result
  /** Whether a test has replaced the timers. A late timer then says nothing about the event loop. */
  readonly isFaked?: boolean
}

/** Calls `task` outside of the caller's async context, if the scheduler can do that. */
export function detached<Result>(scheduler: Scheduler, task: () => Result): Result {
  return scheduler.detach === undefined ? task() : scheduler.detach(task)
}

/**
 * Returns the time from `wallTime` to the next *beat*: a multiple of the period in calendar time. Regular work that waits for
 * beats shares its wake-ups, also with other threads and nodes (decision 125).
 *
 * @param leastMs a nearer beat is skipped, because the timer of that beat may have fired early
 */
export function untilBeat(wallTime: WallMillis, periodMs: Millis, leastMs: Millis = periodMs / 32): Millis {
  const rest = periodMs - (wallTime % periodMs)
  return rest < leastMs ? rest + periodMs : rest
}

/** Returns the monotonic time of the next beat; see {@link untilBeat}. */
export function nextBeat(clock: Clock, periodMs: Millis): Millis {
  return clock.now() + untilBeat(clock.wallTime(), periodMs)
}

export interface TimePorts {
  readonly clock: Clock
  readonly scheduler: Scheduler
}
