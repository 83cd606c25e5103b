/**
 * Computes the next times of cron schedules at the leader, and proposes them, so that all replicas use the same times.
 */

import { CronTimes } from '../../../../base/calendar/cron.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { PLAN_LIMIT } from '../../../../contract/model/rules.ts'
import { anonymousCommand } from '../../../format/command/command.ts'
import { encodeSchedulePlan, MISSED_LIMIT, SCHEDULE_COMMAND, scheduleKey } from '../../../format/command/schedule.ts'
import type { ScheduleView, UnplannedSchedule } from '../../machine/table/leader-view.ts'
import type { ReplyTarget } from '../stream/source.ts'
import type { LeaderTime } from './leader-time.ts'

export interface PlannerPorts {
  readonly time: LeaderTime
  isActive(): boolean
  schedules(): ScheduleView
  propose(target: ReplyTarget, id: number, command: Uint8Array): void
}

/**
 * How many due times the leader computes for a schedule (its plan): `most`, or what is left in the cache if that is at
 * least `fewest`.
 */
const TIMES = { fewest: 24, most: 48 }
/** How many plans for schedules are under way at once. */
const MOST_AT_ONCE = 256
/**
 * The most plans for schedules that may start in one turn of the event loop if their times are not cached. A plan
 * blocks the node for 3 to 10 ms, and one for a rare day for some 30 ms.
 */
const MOST_NEW = 4
/** How many plans a schedule may be behind before the leader skips times, which then do not count as missed. */
const MOST_BEHIND = 32
/** The leader skips times only if at least `fewest` later ones have passed too: all that may still fire or be listed. */
const KEPT = { fewest: PLAN_LIMIT + MISSED_LIMIT, most: 2 * PLAN_LIMIT }

export class Planner {
  readonly #ports: PlannerPorts
  /** Schedules whose plan is under way, by key, with their generation. */
  readonly #underWay = new Map<string, number>()
  readonly #times = new CronTimes()
  /** A cache of its own for the times after a skip, which would displace those that other schedules need. */
  readonly #laterTimes = new CronTimes()
  #version = -1

  constructor(ports: PlannerPorts) {
    this.#ports = ports
  }

  advance(): void {
    const view = this.#ports.schedules()
    if (view.version === this.#version || !this.#ports.isActive()) return
    this.#version = view.version
    let left = MOST_NEW
    for (const schedule of view.unplanned()) {
      if (this.#underWay.size >= MOST_AT_ONCE) return
      const key = scheduleKey(schedule.queue, schedule.id)
      if (this.#underWay.get(key) === schedule.generation) continue
      if (!this.#times.has(schedule, schedule.after, TIMES.fewest) && left-- === 0) return
      this.#plan(key, schedule)
    }
  }

  stepDown(): void {
    this.#underWay.clear()
    this.#version = -1
  }

  #plan(key: string, schedule: UnplannedSchedule): void {
    const { generation } = schedule
    const times = this.#timesOf(schedule)
    const command = anonymousCommand(SCHEDULE_COMMAND.schedulePlan, (writer) =>
      encodeSchedulePlan(writer, schedule, generation, times),
    )
    this.#underWay.set(key, generation)
    const reply = (): void => {
      // A schedule that is still unplanned is looked at again after the next change.
      if (this.#underWay.get(key) === generation) this.#underWay.delete(key)
      this.#version = -1
    }
    this.#ports.propose({ reply }, 0, command)
  }

  /**
   * Returns the next times of a schedule; none if its expression is invalid. Drivers refuse such expressions, but a
   * newer driver may accept one that this node does not know.
   */
  #timesOf(schedule: UnplannedSchedule): readonly number[] {
    try {
      const times = this.#times.next(schedule, schedule.after, TIMES)
      return this.#skipAhead(schedule, times) ?? times
    } catch (error) {
      if (!isTroupeError(error, 'INVALID_ARGUMENT')) throw error
      return []
    }
  }

  /** Returns the times from halfway to the present on, if the schedule is far behind and needs no earlier ones. */
  #skipAhead(schedule: UnplannedSchedule, times: readonly number[]): readonly number[] | undefined {
    const { after } = schedule
    const now = this.#ports.time.date()
    if (now - after <= MOST_BEHIND * ((times.at(-1) ?? now) - after)) return undefined
    const later = this.#laterTimes.next(schedule, Math.floor((after + now) / 2), KEPT)
    return (later[KEPT.fewest - 1] ?? Number.POSITIVE_INFINITY) <= now ? later.slice(0, TIMES.most) : undefined
  }
}
