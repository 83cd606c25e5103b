/** The options of `troupe schedule` that say when a schedule fires. */

import type { ScheduleTime } from '../../../../api/message/schedule/schedule.ts'
import { calendarText } from '../../../../base/calendar/calendar.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { defined } from '../../line/command-line.ts'

/** How long ago the only time of a schedule may be. A schedule with an older time would never fire. */
const PAST_MS = 60_000
/** Matches an interval of the calendar, such as `2 weeks`; `1d` is always 24 hours. */
const CALENDAR = /^(\d+ )?(day|week|month)s?$/

export const TIME_FLAGS: Flags = {
  cron: {
    value: 'CRON',
    help: 'minute, hour, day of the month, month, day of the week; optionally with seconds first',
  },
  every: { value: 'INTERVAL', help: `a duration such as 30s or 1h, or day, week, month, '2 weeks' with --at` },
  on: { value: 'DAYS', help: `with --every week: friday; with month: 15, 'last day' or 'first monday'` },
  at: { value: 'TIME', help: 'once, such as 2031-12-24T18:00Z; with --every day, week or month a time such as 09:00' },
  from: { value: 'DATE', help: `the first day that counts; --every '2 weeks' needs it` },
  'time-zone': { value: 'ZONE', help: 'the time zone of --cron or of days, such as Europe/Berlin; default UTC' },
}

/** Whether the command line says when a schedule fires. */
export function hasTime(line: CommandLine): boolean {
  return ['cron', 'every', 'at', 'on', 'from'].some((flag) => line.has(flag))
}

export function timeOf(line: CommandLine): ScheduleTime {
  const timeZone = line.text('time-zone')
  const zone = defined({ timeZone })
  const interval = line.text('every')?.toLowerCase()
  if (interval !== undefined && CALENDAR.test(interval)) {
    const [on = [], at = []] = [line.list('on'), line.list('at')]
    return { cron: calendarText({ every: interval, on, at, from: line.text('from') }), ...zone }
  }
  if (line.has('on') || line.has('from')) throw line.wrong(`--on and --from need --every day, week or month`)
  const given = ['cron', 'every', 'at'].filter((flag) => line.has(flag))
  if (given.length !== 1) throw line.wrong('a schedule needs exactly one of --cron, --every and --at')
  const cron = line.text('cron')
  if (cron !== undefined) return { cron, ...zone }
  if (timeZone !== undefined) throw line.wrong('--time-zone needs --cron, or --every day, week or month')
  const every = line.milliseconds('every')
  if (every !== undefined) return { every }
  const at = line.time('at') ?? 0
  if (at < Date.now() - PAST_MS) throw line.wrong(`--at must be in the future, got ${timeText(at)}`)
  return { at }
}

export function timeText(time: number | undefined): string {
  return time === undefined ? '-' : new Date(time).toISOString()
}
