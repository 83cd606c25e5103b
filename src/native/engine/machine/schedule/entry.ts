/** A schedule: a rule for points in time, each of which sends one message. */

import { ByteReader, ByteWriter, equalBytes, malformed } from '../../../../base/binary/bytes.ts'
import type { HeapEntry } from '../../../../base/collection/heap.ts'
import { JUST_PASSED_MICROS, PLAN_LIMIT, PUNCTUAL_MICROS } from '../../../../contract/model/rules.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import {
  decodeDefinition,
  decodeOverlap,
  decodeTimes,
  encodeDefinition,
  encodeTimes,
  MISSED_LIMIT,
  OVERLAPS,
  type ScheduleDefinition,
  type ScheduleStatus,
  scheduleKey,
} from '../../../format/command/schedule.ts'
import { type Correction, GROSS_MICROS, moved } from '../table/calendar.ts'

/**
 * The value of `grace` after the restoration of a backup: all due times are from before, and have fired in the old
 * cluster.
 */
export const OF_THE_PAST: LeaderMicros = -1
/** How many planned times may be left before the leader plans more. */
const FEW_TIMES = MISSED_LIMIT
/** How many of the times that are due at once are handled one by one: the latest ones. */
const MOST_KNOWN = PLAN_LIMIT + MISSED_LIMIT
/** The states of a cron's plan. It is behind while it lacks times that have passed. Encoded as position. */
const PLAN_STATES = ['open', 'exhausted', 'behind'] as const
/** The fields that decide when a schedule fires, except for its end. */
const TIME_FIELDS = ['rule', 'spec', 'timeZone', 'everyMs', 'at'] as const

/**
 * Invariant: `#planned` ascends, and has only times of a cron that neither fired nor were missed.
 * Invariant: times up to `#through` are not planned again.
 */
export class Schedule {
  readonly queue: string
  readonly id: string
  readonly key: string
  generation = 0
  /** The schedule's entry in the heap of schedules with a next time. */
  place: HeapEntry<Schedule> | undefined
  /** The schedule's entry in the heap of ended schedules. */
  endedEntry: HeapEntry<Schedule> | undefined
  /** The revision at which the schedule ended; 0 if it has not ended. */
  ended = 0
  firedAt: LeaderMicros = 0
  missedCount = 0
  /** The number of times at which no message was sent, because the one before was not done. */
  skippedCount = 0
  #missedTimes: readonly LeaderMicros[] = []
  /** Whether the schedule is paused. The option `missed` decides which times of the pause fire when the schedule is resumed. */
  isPaused = false
  #definition: ScheduleDefinition
  /** The encoded definition of the schedule. Two definitions are equal if their bytes are. */
  #encoded: Uint8Array
  /** The next time of a schedule with an interval or a single time. */
  #next: LeaderMicros = NEVER
  #planned: LeaderMicros[] = []
  #through: LeaderMicros = 0
  #planState: (typeof PLAN_STATES)[number] = 'open'

  constructor(queue: string, id: string, definition: ScheduleDefinition) {
    this.queue = queue
    this.id = id
    this.key = scheduleKey(queue, id)
    this.#encoded = encoded(definition)
    this.#definition = decodeDefinition(new ByteReader(this.#encoded), definition.overlap)
  }

  get definition(): ScheduleDefinition {
    return this.#definition
  }

  /** The next known time of the schedule; Infinity if there is none. */
  get nextAt(): LeaderMicros {
    if (this.isPaused || this.ended > 0) return NEVER
    return this.#definition.rule === 'cron' ? (this.#planned[0] ?? NEVER) : this.#next
  }

  get wantsPlan(): boolean {
    const isGoing = !this.isPaused && this.ended === 0 && this.#planState !== 'exhausted'
    return isGoing && this.#definition.rule === 'cron' && (this.#planned.length <= FEW_TIMES || this.isBehind)
  }

  /** Whether the schedule fires only after the leader has planned the times that have passed. */
  get isBehind(): boolean {
    return this.#planState === 'behind'
  }

  /** The time after which the next planned times must be. */
  get plannedThrough(): LeaderMicros {
    return this.#through
  }

  /** Whether the schedule will never fire again. */
  get isOver(): boolean {
    if (this.#definition.rule === 'cron') return this.#planState === 'exhausted' && this.#planned.length === 0
    return this.#next > this.#last
  }

  get status(): ScheduleStatus {
    const { queue, id, generation, isPaused, missedCount, skippedCount, definition } = this
    const nextAt = this.nextAt === NEVER ? undefined : this.nextAt
    const firedAt = this.firedAt || undefined
    const missed = { missedCount, missedTimes: this.#missedTimes, skippedCount }
    return { queue, id, generation, isPaused, nextAt, firedAt, ...missed, definition }
  }

  isDefinedAs(definition: ScheduleDefinition): boolean {
    return definition.overlap === this.#definition.overlap && equalBytes(encoded(definition), this.#encoded)
  }

  define(definition: ScheduleDefinition): void {
    this.#encoded = encoded(definition)
    this.#definition = decodeDefinition(new ByteReader(this.#encoded), definition.overlap)
  }

  /** Takes another definition if its times are the same. Otherwise returns false: a new generation must begin. */
  adjust(definition: ScheduleDefinition, generation: number, time: LeaderMicros): boolean {
    const before = this.#definition
    const isSame = TIME_FIELDS.every((field) => before[field] === definition[field])
    // The planned times of a cron schedule lack those after the old `until`.
    if (!isSame || (definition.rule === 'cron' && before.until !== definition.until)) return false
    this.define(definition)
    this.generation = generation
    if (definition.rule === 'every' && this.ended > 0) this.#next = this.#skipTo(this.#next, time)
    this.ended = 0
    return true
  }

  /** Begins the next generation of the schedule, with the current definition. */
  begin(generation: number, time: LeaderMicros): void {
    const { rule, at } = this.#definition
    this.generation = generation
    this.ended = 0
    this.#planned = []
    this.#planState = 'open'
    this.#through = time
    this.#next =
      rule === 'cron' ? NEVER : rule === 'at' ? at : at === 0 ? time + this.#interval : this.#skipTo(at, time)
  }

  /** Goes on where the schedule has stopped in another engine. */
  adopt(status: ScheduleStatus, generation: number, time: LeaderMicros): void {
    const { isPaused, nextAt, firedAt = 0 } = status
    const { rule } = this.#definition
    this.begin(generation, time)
    this.isPaused = isPaused
    this.firedAt = firedAt
    this.skippedCount = status.skippedCount
    this.miss(status.missedCount, status.missedTimes)
    // A paused schedule has no next time. It goes on after its last firing.
    const hasFired = isPaused && firedAt > 0
    if (rule === 'cron') {
      this.#through = nextAt ?? (hasFired ? firedAt : time)
      this.#planned = nextAt === undefined ? [] : [nextAt]
    } else if (!isPaused) this.#next = nextAt ?? NEVER
    else if (hasFired) this.#next = rule === 'at' ? NEVER : Math.min(firedAt + this.#interval, Number.MAX_SAFE_INTEGER)
  }

  /** Adds the next times of a cron, ascending. No times means that it never fires again. */
  plan(times: readonly LeaderMicros[], now: LeaderMicros): void {
    if (this.#definition.rule !== 'cron' || (this.#planned.length > PLAN_LIMIT && !this.isBehind)) return
    if (times.length === 0) this.#planState = 'exhausted'
    for (const time of times) {
      if (time <= this.#through) continue
      this.#through = time
      if (time <= this.#last) this.#planned.push(time)
      else this.#planState = 'exhausted'
    }
    if (!this.isBehind) return
    if (this.#through > now) {
      this.#planState = 'open'
      return
    }
    const early = this.#planned.splice(0, Math.max(0, this.#planned.length - MOST_KNOWN))
    this.miss(early.length, early)
  }

  /** Lets a cron wait for the leader if all its planned times have passed: later ones may have passed too. */
  fallBehind(time: LeaderMicros, grace: LeaderMicros): boolean {
    const { rule, missed } = this.#definition
    // A wait would lose the shorter grace period of a restoration or a pause, where it decides which times fire.
    const isDecided = grace === OF_THE_PAST || (grace === PUNCTUAL_MICROS && missed === 'skip')
    if (rule !== 'cron' || this.#planState === 'exhausted') return false
    this.#planState = this.#through <= time && !isDecided ? 'behind' : 'open'
    return this.isBehind
  }

  /**
   * Follows a correction of the calendar. An interval without a beginning keeps its pace. Other schedules go back with
   * the calendar, but repeat times only after a gross error. Returns whether a cron needs a new plan.
   */
  correct({ jump, dates, date }: Correction): boolean {
    const { rule, at } = this.#definition
    const by = jump - dates
    const from = by < -GROSS_MICROS ? date : Math.max(date, this.firedAt)
    if (rule === 'every' && at === 0) this.#next = moved(this.#next, by)
    else if (rule === 'every' && by < 0) this.#next = Math.min(this.#next, this.#skipTo(at, from + 1))
    if (rule !== 'cron' || by >= 0 || this.#through <= from) return false
    this.#planned = this.#planned.filter((time) => time <= from)
    this.#through = from
    this.#planState = 'open'
    return true
  }

  /** Skips a single time that had passed long before the schedule was set. */
  skipPast(time: LeaderMicros): void {
    if (this.#definition.rule === 'at' && this.#next + JUST_PASSED_MICROS < time) this.#next = NEVER
  }

  /**
   * Removes the times that are due, and returns those that fire.
   *
   * @param grace with `missed: 'skip'`, no time fires if the latest one passed longer ago than this; or
   * {@link OF_THE_PAST}
   */
  takeDue(time: LeaderMicros, grace: LeaderMicros): readonly LeaderMicros[] {
    const { count, latest } = this.#definition.rule === 'cron' ? this.#takePlanned(time) : this.#takeNext(time)
    const last = latest.at(-1) ?? time
    const isLate = time - last > grace
    const { missed } = this.#definition
    const mostMissed = missed === 'all' && grace !== OF_THE_PAST ? PLAN_LIMIT : missed === 'skip' ? 0 : 1
    const most = Math.max(mostMissed, isLate ? 0 : 1)
    const firing = latest.slice(Math.max(0, latest.length - most))
    this.miss(count - firing.length, latest.slice(0, latest.length - firing.length))
    // The times between an old plan and now are skipped, unless the schedule has waited for them: see `fallBehind`.
    if (isLate && this.#planned.length === 0) this.#through = Math.max(this.#through, time)
    return firing
  }

  /**
   * Counts missed times.
   *
   * @param times the latest missed times, ascending
   */
  miss(count: number, times: readonly LeaderMicros[]): void {
    this.missedCount += count
    if (times.length > 0) this.#missedTimes = [...this.#missedTimes, ...times].slice(-MISSED_LIMIT)
  }

  /**
   * Encodes the schedule: `[queue, id, generation, paused u8, ended, firedAt, missedCount, missed times, next (0:
   * never), through, state of the plan u8, planned times]`, and the definition. `[overlap u8, skippedCount]` follows if one of
   * them is not 0.
   */
  freeze(): readonly [Uint8Array, Uint8Array] {
    const writer = new ByteWriter()
    writer.text(this.queue)
    writer.text(this.id)
    writer.u53(this.generation)
    writer.u8(this.isPaused ? 1 : 0)
    for (const number of [this.ended, this.firedAt, this.missedCount]) writer.u53(number)
    encodeTimes(writer, this.#missedTimes)
    writer.u53(this.#next === NEVER ? 0 : this.#next)
    writer.u53(this.#through)
    writer.u8(PLAN_STATES.indexOf(this.#planState))
    encodeTimes(writer, this.#planned)
    const state = writer.take(0)
    if (!this.isExtended) return [state, this.#encoded]
    writer.raw(this.#encoded)
    writer.u8(OVERLAPS.indexOf(this.#definition.overlap))
    writer.u53(this.skippedCount)
    return [state, writer.take(0)]
  }

  /** Whether the schedule has a field that version 0.1.0 does not know. */
  get isExtended(): boolean {
    return this.#definition.overlap !== OVERLAPS[0] || this.skippedCount > 0
  }

  static load(reader: ByteReader, isExtended: boolean): Schedule {
    const [queue, id] = [reader.text(), reader.text()]
    const generation = reader.u53()
    const isPaused = reader.u8() === 1
    const [ended, firedAt, missedCount] = [reader.u53(), reader.u53(), reader.u53()]
    const missedTimes = decodeTimes(reader)
    const [next, through] = [reader.u53(), reader.u53()]
    const planState = PLAN_STATES[reader.u8()] ?? 'open'
    const planned = decodeTimes(reader)
    const definition = decodeDefinition(reader)
    const overlap = isExtended ? decodeOverlap(reader) : definition.overlap
    const schedule = new Schedule(queue, id, { ...definition, overlap })
    if (isExtended) schedule.skippedCount = reader.u53()
    if (reader.remaining > 0) throw malformed('a schedule has bytes after its last field')
    schedule.generation = generation
    schedule.isPaused = isPaused
    schedule.ended = ended
    schedule.firedAt = firedAt
    schedule.missedCount = missedCount
    schedule.#missedTimes = missedTimes
    schedule.#next = next || NEVER
    schedule.#through = through
    schedule.#planState = planState
    schedule.#planned = planned
    return schedule
  }

  get #interval(): LeaderMicros {
    return this.#definition.everyMs * 1000
  }

  /** The last time at which the schedule may fire. */
  get #last(): LeaderMicros {
    return this.#definition.until || Number.MAX_SAFE_INTEGER
  }

  /** Returns the first time that is not before `time`, in steps of the interval from `from`. */
  #skipTo(from: LeaderMicros, time: LeaderMicros): LeaderMicros {
    return from + Math.max(0, Math.ceil((time - from) / this.#interval)) * this.#interval
  }

  /** Removes the due times, and returns their number and the latest of them. */
  #takePlanned(time: LeaderMicros): { readonly count: number; readonly latest: readonly LeaderMicros[] } {
    const due = this.#planned.filter((planned) => planned <= time)
    this.#planned = this.#planned.slice(due.length)
    return { count: due.length, latest: due.slice(-MOST_KNOWN) }
  }

  #takeNext(time: LeaderMicros): { readonly count: number; readonly latest: readonly LeaderMicros[] } {
    const first = this.#next
    if (this.#definition.rule === 'at') {
      this.#next = NEVER
      return { count: 1, latest: [first] }
    }
    const interval = this.#interval
    const count = Math.floor((Math.min(time, this.#last) - first) / interval) + 1
    this.#next = first + count * interval
    const skipped = Math.max(0, count - MOST_KNOWN)
    return {
      count,
      latest: Array.from({ length: count - skipped }, (_, at) => first + (skipped + at) * interval),
    }
  }
}

function encoded(definition: ScheduleDefinition): Uint8Array {
  const writer = new ByteWriter(definition.headers.length + definition.payload.length + 256)
  encodeDefinition(writer, definition)
  return writer.copy()
}
