/** Computes the times of a schedule's rule, and refuses schedules without any. */

import { invalidArgument } from '../../../base/argument.ts'
import { planCron } from '../../../base/calendar/cron.ts'
import { dateAt } from '../../../base/calendar/date.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { ScheduleRule } from '../../../contract/contract.ts'
import { JUST_PASSED_MICROS } from '../../../contract/model/rules.ts'

type Rule = ScheduleRule['rule']

/** Computes the times of a schedule's rule after `after`. */
export function timesOf(rule: Rule, after: WallMillis, count: number): readonly WallMillis[] {
  if ('at' in rule) return rule.at > after ? [rule.at].slice(0, count) : []
  if ('cron' in rule) {
    if (count === 0) return []
    return planCron(rule.cron, rule.timeZone, Math.max(0, after) * 1000, count).map((micros) => micros / 1000)
  }
  const { every, from = after + every } = rule
  const first = from > after ? from : from + (Math.floor((after - from) / every) + 1) * every
  return Array.from({ length: count }, (_, at) => first + at * every)
}

/** Returns the error for a new schedule that could never fire; undefined if it can. */
export function refusalOf(rule: Rule, until: WallMillis | undefined, now: WallMillis): Error | undefined {
  if ('at' in rule && rule.at < now - JUST_PASSED_MICROS / 1000)
    return invalidArgument(
      `\`at\` must not be in the past, got ${timeText(rule.at)}: the schedule would never fire. Give a later time, in milliseconds since 1970`,
    )
  if (until === undefined) return undefined
  const [first] = 'at' in rule ? [rule.at] : timesOf(rule, now - 1, 1)
  if (first === undefined || first <= until) return undefined
  return invalidArgument(
    `\`until\` must not be before the schedule's first time, ${timeText(first)}, got ${timeText(until)}: the schedule would never fire. Give a later time, in milliseconds since 1970`,
  )
}

/** Whether two rules have the same times. Engines round numbers, and store a time before 1970 as its beginning. */
export function isSameTime(one: Rule, other: Rule): boolean {
  const spell = (rule: Rule): string => {
    if ('cron' in rule) return `${rule.cron} ${rule.timeZone}`
    return 'at' in rule ? `${Math.max(0, Math.round(rule.at))}` : `every ${Math.round(rule.every)}`
  }
  return spell(one) === spell(other)
}

function timeText(time: WallMillis): string {
  return `${Math.round(time)} (${dateAt(time).toISOString()})`
}
