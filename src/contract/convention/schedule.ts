/** Computes the times at which schedules fire, for drivers that keep schedules themselves. */

import { neverFires } from '../../base/calendar/calendar.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { OutgoingMessage, ScheduleRule } from '../contract.ts'
import { FIRING_HEADER, GRACE_MICROS, JUST_PASSED_MICROS, PLAN_LIMIT, PUNCTUAL_MICROS } from '../model/rules.ts'

/** Returns the next times of a cron expression after a time, in microseconds. Throws if the expression is invalid. */
export type PlanCron = (spec: string, timeZone: string, afterMicros: number, count: number) => readonly number[]

/** How late a schedule may fire: after an outage, and for a time that passed during a pause. */
export const LATENESS_MS: { readonly outage: Millis; readonly pause: Millis } = {
  outage: GRACE_MICROS / 1000,
  pause: PUNCTUAL_MICROS / 1000,
}

/** How long a time that has fired is remembered, so that it does not fire twice. */
const FIRING_WINDOW_MS: Millis = 3_600_000

/** A schedule with its next time; undefined if it has none. */
export interface PlannedSchedule {
  readonly rule: ScheduleRule
  readonly nextAt: WallMillis | undefined
}

/** The times of a schedule that have passed, and the one that follows. */
export interface PassedTimes {
  readonly nextAt: WallMillis | undefined
  readonly missed: readonly WallMillis[]
  /** The times that get a message. */
  readonly due: readonly WallMillis[]
}

export class ScheduleTimes {
  readonly #planCron: PlanCron

  constructor(planCron: PlanCron) {
    this.#planCron = planCron
  }

  /** Throws `INVALID_ARGUMENT` for a schedule whose time never comes. */
  check({ rule }: ScheduleRule): void {
    if (!('cron' in rule) || this.#planCron(rule.cron, rule.timeZone, 0, 1).length > 0) return
    throw neverFires(rule.cron)
  }

  /**
   * Returns the next time of a schedule that is set.
   *
   * @param known the schedule before. A rule with the same times keeps its rhythm.
   */
  next(rule: ScheduleRule, known: PlannedSchedule | undefined, now: WallMillis): WallMillis | undefined {
    return known !== undefined && hasSameTimes(known.rule, rule) ? goOn(known, now) : this.#first(rule, now)
  }

  /**
   * Returns the times that have passed.
   *
   * @param grace how late a time may fire; after that it counts as missed
   */
  passed({ rule, nextAt }: PlannedSchedule, grace: Millis, now: WallMillis): PassedTimes {
    const { until = Number.POSITIVE_INFINITY, missed } = rule
    const passed: WallMillis[] = []
    let next = nextAt
    while (next !== undefined && next <= now && next <= until) {
      passed.push(next)
      next = this.#following(rule, next)
    }
    const isLate = now - (passed.at(-1) ?? now) > grace
    const most = missed === 'all' ? PLAN_LIMIT : missed === 'latest' || !isLate ? 1 : 0
    return { nextAt: next, missed: passed.splice(0, Math.max(0, passed.length - most)), due: passed }
  }

  #first({ rule }: ScheduleRule, now: WallMillis): WallMillis | undefined {
    // A single time does not fire if it had passed long before the schedule was set.
    if ('at' in rule) return rule.at + JUST_PASSED_MICROS / 1000 < now ? undefined : rule.at
    if ('every' in rule) return skipTo(rule.from ?? now + rule.every, rule.every, now)
    return this.#nextCron(rule, now)
  }

  #following({ rule }: ScheduleRule, at: WallMillis): WallMillis | undefined {
    if ('at' in rule) return undefined
    return 'every' in rule ? at + rule.every : this.#nextCron(rule, at)
  }

  #nextCron(
    { cron, timeZone }: { readonly cron: string; readonly timeZone: string },
    after: WallMillis,
  ): WallMillis | undefined {
    const [micros] = this.#planCron(cron, timeZone, Math.round(after * 1000), 1)
    return micros === undefined ? undefined : micros / 1000
  }
}

/** Returns the message of a schedule for one of its times. */
export function firingOf(id: string, { payload, headers }: ScheduleRule, at: WallMillis): OutgoingMessage {
  const firing = `${id}@${Math.round(at * 1000)}`
  return {
    key: id,
    payload,
    headers: { ...headers, [FIRING_HEADER]: firing },
    delay: 0,
    ttl: Number.POSITIVE_INFINITY,
    priority: 0,
    deduplication: { id: firing, mode: 'drop', window: FIRING_WINDOW_MS },
  }
}

/** Reads the time in the header `troupe-firing`, in whole milliseconds. */
export function dueTimeOf(firing: string | undefined): WallMillis | undefined {
  const micros = /@(\d+)$/.exec(firing ?? '')?.[1]
  return micros === undefined ? undefined : Math.floor(Number(micros) / 1000)
}

/** Whether the schedule never fires again. */
export function isOver({ nextAt, rule: { until = Number.POSITIVE_INFINITY } }: PlannedSchedule): boolean {
  return nextAt === undefined || nextAt > until
}

export function isSameRule(one: ScheduleRule, other: ScheduleRule): boolean {
  return spell(one) === spell(other)
}

function goOn(known: PlannedSchedule, now: WallMillis): WallMillis | undefined {
  const { nextAt, rule } = known
  if (nextAt === undefined || !('every' in rule.rule) || !isOver(known)) return nextAt
  return skipTo(nextAt, rule.rule.every, now)
}

/** The first time of an interval that is not before `now`. */
function skipTo(from: WallMillis, every: Millis, now: WallMillis): WallMillis {
  return from + Math.max(0, Math.ceil((now - from) / every)) * every
}

/**
 * Whether both rules of a schedule have the same times. A cron has no times after its `until`; those of an interval
 * continue.
 */
function hasSameTimes(a: ScheduleRule, b: ScheduleRule): boolean {
  return JSON.stringify(a.rule) === JSON.stringify(b.rule) && (!('cron' in a.rule) || a.until === b.until)
}

function spell({ payload, ...rule }: ScheduleRule): string {
  return JSON.stringify([rule, [...payload]])
}
