/**
 * Computes the next times of cron schedules at the leader, and proposes them, so that all replicas use the same times.
 */

import { CronTimes } from '../../../../base/calendar/cron.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { anonymousCommand } from '../../../format/command/command.ts'
import { encodeSchedulePlan, SCHEDULE_COMMAND, scheduleKey } from '../../../format/command/schedule.ts'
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
 * The most plans for schedules that may start in one turn of the event loop if their times are not cached. A plan for a
 * rare day blocks the node for some 30 ms.
 */
const MOST_NEW = 4

export class Planner {
  readonly #ports: PlannerPorts
  /** Schedules whose plan is under way, by key, with their generation. */
  readonly #underWay = new Map<string, number>()
  readonly #times = new CronTimes()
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
      return this.#times.next(schedule, schedule.after, TIMES)
    } catch (error) {
      if (!isTroupeError(error, 'INVALID_ARGUMENT')) throw error
      return []
    }
  }
}
