/**
 * Keeps the time of a shard, which each log entry carries. This leader time measures durations: it follows the wall
 * clocks of a majority, but not their jumps. See decision 8.
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Clock, Millis, TimePorts, Timer, WallMillis } from '../../../../base/time.ts'
import type { NoteLimit } from '../../../../telemetry/log/limits.ts'
import { capped, DOUBT, FIRST_DATE, type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import type { Machine } from '../../machine/machine.ts'
import { GROSS_MICROS } from '../../machine/table/calendar.ts'
import type { ReplyTarget } from '../stream/source.ts'
import { type MajorityClock, TOLERANCE_MS } from './majority-clock.ts'

/** How long the clocks must have differed from the calendar before it follows them. */
const TRUST_MS: Millis = 600_000
/** How much faster or slower leader time runs while the calendar differs a little from the clocks. */
const SLEW = 1 / 256

export interface LeaderTimePorts {
  readonly clock: Clock
  readonly majority: MajorityClock
  readonly machine: Pick<Machine, 'time' | 'calendar'>
  /** The voters of the shard, with this node. */
  voters(): readonly NodeId[]
}

/**
 * Every replica extrapolates the time from the batches that it applies, by its monotonic clock. So a new leader
 * continues the time of the last one, whatever the wall clocks say. Only a leader that has heard no other since it
 * started asks the clocks how much time has passed. Later, a small difference from them is slewed away. For a large one,
 * a batch corrects the shard's calendar, which changes no duration.
 *
 * A batch carries the time at which it was proposed. Batches from before this replica's contact with the leader may be
 * of any age, and do not count as hearing the leader.
 */
export class LeaderTime {
  readonly #ports: LeaderTimePorts
  readonly #clock: Clock
  #at: Millis
  #time: Millis
  /** Whether this node has heard from a leader, or has led itself. */
  #isSynchronized = false
  /** Whether this node began to lead before a majority of the clocks agreed, and they have not agreed since. */
  #isGuess = false
  /** Whether the clocks are ahead of the calendar (1), behind it (-1) or agree with it (0), and since when. */
  #side = 0
  #apartSince: Millis = 0
  /** The time of the last batch of commands that this node has proposed. */
  #issued: LeaderMicros = 0
  /** The sleep of the computer that `#time` includes, and that which the last batch of this node included. */
  #sleptMs: Millis
  #issuedSleptMs: Millis

  constructor(ports: LeaderTimePorts) {
    this.#ports = ports
    this.#clock = ports.clock
    this.#at = ports.clock.now()
    this.#time = ports.machine.time / 1000
    this.#sleptMs = this.#issuedSleptMs = ports.majority.sleptMs(this.#at)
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
    const now = this.#read()
    this.#time = Math.max(this.#carried(now), time / 1000 + lag)
    this.#at = now
    if (isCurrent) this.#isSynchronized = true
    // If this time is later than the last one from this node, another node has led meanwhile. `TRUST_MS` then starts
    // again when this node leads next.
    if (time > this.#issued) this.#side = 0
  }

  /** Returns the time for the next batch. Only a leader calls this. */
  next(): LeaderMicros {
    const now = this.#read()
    this.#issuedSleptMs = this.#sleptMs
    this.#time = this.#isSynchronized ? this.#slewed(now) : this.#resumed(now)
    this.#at = now
    this.#isGuess ||= !this.#isSynchronized
    this.#isSynchronized = true
    this.#issued = Math.floor(this.#time * 1000)
    return this.#issued
  }

  /** Returns the date with which the batch of the last `next` corrects the calendar; undefined if that is right. */
  correction(): LeaderMicros | undefined {
    return this.#correction(this.#at)
  }

  /** When a batch must correct the calendar or tell of a sleep, even if nothing else is due; Infinity for never. */
  get dueAt(): LeaderMicros {
    if (!this.#isSynchronized) return NEVER
    const now = this.#read()
    if (this.#sleptMs > this.#issuedSleptMs || this.#correction(now) !== undefined) return 0
    if (this.#side === 0) return NEVER
    return Math.ceil(this.#carried(this.#apartSince + TRUST_MS)) * 1000
  }

  /** How far the calendar is ahead of this node's wall clock, and leader time ahead of the calendar. */
  get offsets(): { readonly aheadMs: Millis; readonly leadMs: Millis } {
    return { aheadMs: this.estimate() / 1000 - this.#lead - this.#clock.wallTime(), leadMs: this.#lead }
  }

  /** The last result of `next`. */
  get issued(): LeaderMicros {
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

  /** The present date by the shard's calendar. */
  date(): LeaderMicros {
    return this.now() - this.#ports.machine.calendar.lead
  }

  /** Like `now`, but after a restart the clocks tell how much time has passed: the own one, if it is the only one. */
  estimate(): LeaderMicros {
    return this.#isSynchronized ? this.now() : Math.floor(this.#resumed(this.#read(), true) * 1000)
  }

  /**
   * Returns the time of the monotonic clock at which leader time has certainly reached `due`, however much it is
   * corrected until then.
   */
  when(due: LeaderMicros): Millis {
    return this.#clock.now() + Math.max(0, due / 1000 - this.#carried()) / (1 - SLEW)
  }

  /** Adds the time since the last batch, as far as a majority of the clocks confirms it. */
  #resumed(now: Millis, mayTrustOwn = false): Millis {
    const { majority, machine } = this.#ports
    const [carried, lead] = [this.#carried(now), this.#lead]
    if (machine.calendar.doubt !== DOUBT.none) return carried
    const confirmed = majority.earliestAfter(machine.time / 1000 - lead, now, this.#ports.voters())
    // A new shard has nothing to lose.
    const trustsOwn = mayTrustOwn || machine.time === 0
    const date = trustsOwn && !Number.isFinite(confirmed) ? this.#clock.wallTime() : confirmed
    // A lead may also come from clocks that were behind, and are right now. The nearer of both explanations counts.
    return Math.max(carried, date > carried - lead / 2 ? date : date + lead)
  }

  #slewed(now: Millis): Millis {
    const { majority } = this.#ports
    const carried = this.#carried(now)
    const date = carried - this.#lead
    const difference = Math.min(Math.max(date, majority.earliest(now)), majority.latest(now)) - date
    if (Math.abs(difference) > TOLERANCE_MS) return carried
    return carried + Math.min(Math.abs(difference), (now - this.#at) * SLEW) * Math.sign(difference)
  }

  #correction(now: Millis): LeaderMicros | undefined {
    const { majority, machine } = this.#ports
    const { doubt } = machine.calendar
    const date = this.#carried(now) - this.#lead
    const latest = majority.latest(now)
    const difference = Math.min(Math.max(date, majority.earliest(now)), latest) - date
    const isGuess = this.#isGuess || doubt === DOUBT.guessed
    // Clocks need not prove themselves if they end a guess, correct a gross error, or undo a step back.
    const isPlausible = isGuess || (difference < 0 ? difference < -GROSS_MICROS / 1000 : difference < 2 * this.#lead)
    const isTrusted = this.#hasStayed(difference, now) || isPlausible
    if (Math.abs(difference) > TOLERANCE_MS && isTrusted) return micros(date + difference)
    if (latest - date <= TOLERANCE_MS) {
      this.#isGuess = false
      return doubt === DOUBT.none ? undefined : micros(date)
    }
    const present = isGuess ? DOUBT.guessed : difference > TOLERANCE_MS ? DOUBT.jumped : doubt
    return present === doubt ? undefined : present
  }

  /** Whether the clocks have been this far from the calendar for `TRUST_MS`. */
  #hasStayed(difference: Millis, now: Millis): boolean {
    const side = Math.abs(difference) > TOLERANCE_MS ? Math.sign(difference) : 0
    if (side !== this.#side) this.#apartSince = now
    this.#side = side
    return side !== 0 && now - this.#apartSince >= TRUST_MS
  }

  get #lead(): Millis {
    return this.#ports.machine.calendar.lead / 1000
  }

  /** Reads the monotonic clock. Adds the sleep of the computer, during which that clock has stood still. */
  #read(): Millis {
    const now = this.#clock.now()
    const sleptMs = this.#ports.majority.sleptMs(now)
    this.#time += sleptMs - this.#sleptMs
    this.#sleptMs = sleptMs
    return now
  }

  #carried(now: Millis = this.#read()): Millis {
    return this.#time + now - this.#at
  }
}

function micros(date: WallMillis): LeaderMicros {
  return capped(Math.max(FIRST_DATE, Math.floor(date * 1000)))
}

/** The services of a replica to the tasks of its leader. */
export interface LeaderPorts extends TimePorts {
  readonly reached?: NoteLimit | undefined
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
