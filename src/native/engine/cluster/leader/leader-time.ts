/**
 * Keeps the time of a Raft group, which each log entry carries. This leader time follows the leader's wall clock, but
 * not its jumps.
 */

import type { Clock, Millis, TimePorts, Timer } from '../../../../base/time.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { ReplyTarget } from '../stream/source.ts'

/**
 * The difference between leader time and wall clock from which on the clock counts as having jumped. Smaller
 * differences are always corrected slowly.
 */
const STEP_MS: Millis = 1000
/** How long a wall clock must have been ahead before leader time jumps to it. */
const TRUST_MS: Millis = 600_000
/** How much faster or slower leader time runs while it differs from the wall clock. */
const SLEW = 1 / 256

/**
 * Every replica extrapolates the time from the batches that it applies, by its monotonic clock. So a new leader
 * continues the time of the last one, whatever their wall clocks say. Only a node that has heard no leader since it
 * started adopts its wall clock at once, if that is ahead. Otherwise leader time is slewed towards the wall clock. A
 * wall clock that is ahead by more than a second is adopted after ten minutes. A wall clock that is behind is never
 * adopted: leader time runs more slowly until the two agree.
 *
 * A batch carries the time at which it was proposed. Batches from before this replica's contact with the leader may be
 * of any age, and do not count as hearing the leader.
 */
export class LeaderTime {
  readonly #clock: Clock
  #at: Millis
  #time: Millis
  /** Whether this node has heard from a leader, or has led itself. */
  #isSynchronized = false
  /** Since when this leader's wall clock has been ahead of leader time by more than `STEP_MS`. */
  #aheadSince: Millis | undefined
  /** The time of the last batch of commands that this node has proposed. */
  #issued: LeaderMicros = 0

  constructor(clock: Clock, applied: LeaderMicros) {
    this.#clock = clock
    this.#at = clock.now()
    this.#time = applied / 1000
  }

  /**
   * Whether the leader time that this replica knows may be old: after a restart it continues from the last batch in the
   * log, whatever its age.
   */
  get isStale(): boolean {
    return !this.#isSynchronized
  }

  /**
   * Notes that a batch with this time was applied.
   *
   * @param isCurrent whether the present leader proposed it while in contact with this replica
   * @param lag how old the batch is at least
   */
  observe(time: LeaderMicros, isCurrent: boolean, lag: Millis = 0): void {
    const now = this.#clock.now()
    this.#time = Math.max(this.#carried(now), time / 1000 + lag)
    this.#at = now
    if (isCurrent) this.#isSynchronized = true
    // If this time is later than the last one from this node, another node has led meanwhile. `TRUST_MS` then starts
    // again when this node leads next.
    if (time > this.#issued) this.#aheadSince = undefined
  }

  /** Returns the time for the next batch. Only a leader calls this. */
  next(): LeaderMicros {
    const now = this.#clock.now()
    const carried = this.#carried(now)
    const difference = this.#clock.wallTime() - carried
    const slew = Math.min(Math.abs(difference), (now - this.#at) * SLEW) * Math.sign(difference)
    this.#time = this.#shouldAdopt(difference, now) ? carried + difference : Math.max(this.#time, carried + slew)
    this.#at = now
    this.#isSynchronized = true
    this.#issued = Math.floor(this.#time * 1000)
    return this.#issued
  }

  /** When leader time was last read from the clock or observed, by the monotonic clock. */
  get at(): Millis {
    return this.#at
  }

  /** The present leader time, as far as this replica knows. */
  now(): LeaderMicros {
    return Math.floor(this.#carried() * 1000)
  }

  /**
   * Returns the time of the monotonic clock at which leader time has certainly reached `due`, however much it is
   * corrected until then.
   */
  when(due: LeaderMicros): Millis {
    return this.#clock.now() + Math.max(0, due / 1000 - this.#carried()) / (1 - SLEW)
  }

  #shouldAdopt(difference: Millis, now: Millis): boolean {
    if (!this.#isSynchronized) return difference > 0
    if (difference <= STEP_MS) {
      this.#aheadSince = undefined
      return false
    }
    this.#aheadSince ??= now
    return now - this.#aheadSince >= TRUST_MS
  }

  #carried(now: Millis = this.#clock.now()): Millis {
    return this.#time + now - this.#at
  }
}

/** The services of a replica to the tasks of its leader. */
export interface LeaderPorts extends TimePorts {
  readonly time: LeaderTime
  /** Whether this replica leads the group, and has executed everything that was committed before. */
  isActive(): boolean
  term(): number
  /** Makes sure that the replies are sent soon. */
  touch(): void
  propose(target: ReplyTarget, id: number, command: Uint8Array): void
}

/** The least time between two batches for due items. */
const LEAST_PAUSE_MS: Millis = 1
/** The longest wait of one timer. Longer waits are split, because timers cannot wait for weeks. */
const LONGEST_PAUSE_MS: Millis = 3_600_000

export interface TimerPorts extends TimePorts {
  readonly time: LeaderTime
}

/** Calls a group's leader when something is due, such as a delayed message or a schedule. */
export class DueTimer {
  readonly #ports: TimerPorts
  readonly #due: () => void
  readonly #fired = (): void => this.#check()
  #timer: Timer | undefined
  #dueAt: LeaderMicros = Number.POSITIVE_INFINITY

  constructor(ports: TimerPorts, due: () => void) {
    this.#ports = ports
    this.#due = due
  }

  /** Calls back once when leader time reaches `dueAt`, which replaces an earlier time. Infinity means never. */
  set(dueAt: LeaderMicros): void {
    if (dueAt === this.#dueAt && (this.#timer !== undefined || dueAt === Number.POSITIVE_INFINITY)) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#dueAt = dueAt
    if (dueAt === Number.POSITIVE_INFINITY) return
    const { clock, scheduler, time } = this.#ports
    const pause = Math.min(LONGEST_PAUSE_MS, Math.max(LEAST_PAUSE_MS, time.when(dueAt) - clock.now()))
    this.#timer = scheduler.at(clock.now() + pause, this.#fired)
  }

  /** Calls the leader now. The next due time must be set again. */
  fire(): void {
    this.set(Number.POSITIVE_INFINITY)
    this.#due()
  }

  /** Sets the timer again if it fired early, because leader time was corrected or a long wait was split. */
  #check(): void {
    const { clock, time } = this.#ports
    this.#timer = undefined
    if (time.when(this.#dueAt) > clock.now()) this.set(this.#dueAt)
    else this.#due()
  }
}
