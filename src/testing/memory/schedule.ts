/** The schedules of the memory driver: each sends a message to its queue when it is due. */

import type { Millis, TimePorts, Timer, WallMillis } from '../../base/time.ts'
import type { OutgoingMessage, ScheduleRule, ScheduleStatus } from '../../contract/contract.ts'
import {
  firingOf,
  isOver,
  isSameRule,
  LATENESS_MS,
  type PlanCron,
  ScheduleTimes,
} from '../../contract/convention/schedule.ts'
import { MISSED_LIMIT } from '../../native/format/command/schedule.ts'
import type { MemoryCalls } from './calls.ts'

/** The queues that get the messages of schedules. */
export interface FiringPort {
  /**
   * Sends a message and returns its id; undefined if the queue did not take it.
   *
   * @param replaces the id of a message that is cancelled, if it is not done
   */
  fire(queue: string, message: OutgoingMessage, replaces: string | undefined): string | undefined
  /** Whether the message with this id waits, is being processed or is to be retried. */
  isLive(queue: string, id: string): boolean
}

interface Schedule {
  readonly queue: string
  readonly id: string
  readonly rule: ScheduleRule
  nextAt: WallMillis | undefined
  lastFiring: string | undefined
  /** The id of the schedule's latest message. */
  lastMessage: string | undefined
  missedCount: number
  missedTimes: readonly WallMillis[]
  skippedCount: number
  isPaused: boolean
  timer: Timer | undefined
}

export class MemorySchedules {
  readonly #ports: TimePorts
  readonly #times: ScheduleTimes
  readonly #calls: MemoryCalls
  readonly #queues: FiringPort
  readonly #schedules = new Map<string, Schedule>()

  constructor(ports: TimePorts & { readonly planCron: PlanCron }, calls: MemoryCalls, queues: FiringPort) {
    this.#ports = ports
    this.#times = new ScheduleTimes(ports.planCron)
    this.#calls = calls
    this.#queues = queues
    calls.onClose(() => {
      for (const { timer } of this.#schedules.values()) timer?.cancel()
    })
  }

  /** Sets a schedule. Setting the same rule again changes nothing. A rule with the same times keeps its rhythm. */
  set(queue: string, id: string, rule: ScheduleRule): void {
    const key = `${queue}\0${id}`
    const known = this.#schedules.get(key)
    if (known !== undefined && isSameRule(known.rule, rule)) return
    const nextAt = this.#times.next(rule, known, this.#ports.clock.wallTime())
    const fresh = {
      queue,
      id,
      lastFiring: undefined,
      lastMessage: undefined,
      missedCount: 0,
      missedTimes: [],
      skippedCount: 0,
      isPaused: false,
    }
    known?.timer?.cancel()
    const schedule: Schedule = { ...fresh, ...known, rule, nextAt, timer: undefined }
    this.#schedules.set(key, schedule)
    this.#arm(schedule)
  }

  /** Throws `INVALID_ARGUMENT` for a schedule whose time never comes. */
  check(rule: ScheduleRule): void {
    this.#times.check(rule)
  }

  /** Whether a failed message of the schedule holds up the later ones. */
  isOrdered(queue: string, id: string): boolean {
    return this.#schedules.get(`${queue}\0${id}`)?.rule.overlap === 'ordered'
  }

  remove(queue: string, id: string): boolean {
    const key = `${queue}\0${id}`
    this.#schedules.get(key)?.timer?.cancel()
    return this.#schedules.delete(key)
  }

  /** Pauses or resumes a schedule. The option `missed` decides which times of the pause fire when the schedule is resumed. */
  pause(queue: string, id: string, isPaused: boolean): boolean {
    const schedule = this.#schedules.get(`${queue}\0${id}`)
    if (schedule === undefined) return false
    schedule.isPaused = isPaused
    schedule.timer?.cancel()
    if (!isPaused && !isOver(schedule)) this.#fireDue(schedule, LATENESS_MS.pause)
    return true
  }

  list(): readonly ScheduleStatus[] {
    return [...this.#schedules.values()].map((schedule) => {
      const { rule, timer: _timer, lastMessage: _message, nextAt, ...state } = schedule
      return { ...rule, ...state, nextAt: schedule.isPaused || isOver(schedule) ? undefined : nextAt }
    })
  }

  #arm(schedule: Schedule): void {
    const { nextAt, isPaused } = schedule
    if (isPaused || nextAt === undefined || isOver(schedule)) return
    const { clock, scheduler } = this.#ports
    const due = (): void => this.#fireDue(schedule, LATENESS_MS.outage)
    schedule.timer = scheduler.at(clock.now() + Math.max(0, nextAt - clock.wallTime()), due)
  }

  /**
   * Fires at the times that are due.
   *
   * @param grace how late a time may fire; after that it counts as missed
   */
  #fireDue(schedule: Schedule, grace: Millis): void {
    const { nextAt, missed, due } = this.#times.passed(schedule, grace, this.#ports.clock.wallTime())
    schedule.nextAt = nextAt
    // A time also counts as missed if the queue has no room for its message.
    const missedTimes = [...missed, ...due.filter((at) => !this.#fireAt(schedule, at))]
    schedule.missedCount += missedTimes.length
    schedule.missedTimes = [...schedule.missedTimes, ...missedTimes].slice(-MISSED_LIMIT)
    this.#arm(schedule)
  }

  /** Sends the schedule's message for one time. Returns false if the time counts as missed. */
  #fireAt(schedule: Schedule, at: WallMillis): boolean {
    if (this.#calls.isClosed) return false
    const { queue, id, rule, lastMessage } = schedule
    if (rule.overlap === 'skip' && lastMessage !== undefined && this.#queues.isLive(queue, lastMessage)) {
      schedule.skippedCount++
      return true
    }
    const message = firingOf(id, rule, at)
    const sent = this.#queues.fire(queue, message, rule.overlap === 'replace' ? lastMessage : undefined)
    if (sent === undefined) return false
    schedule.lastFiring = message.deduplication?.id
    schedule.lastMessage = sent
    return true
  }
}
