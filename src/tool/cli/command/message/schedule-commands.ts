/** `troupe schedules` and `troupe schedule …`: list, set, trigger, pause and remove schedules. */

import type { ScheduleState, ScheduleTime } from '../../../../api/message/schedule/schedule.ts'
import { defined } from '../../../../base/argument.ts'
import { calendarText } from '../../../../base/calendar/calendar.ts'
import { nextFirings } from '../../../../platform/next-firings.ts'
import { queueNamed } from '../../../operation/dataset.ts'
import {
  BACKFILL_SCHEDULE,
  LIST_SCHEDULES,
  PAUSE_SCHEDULE,
  REMOVE_SCHEDULE,
  RESUME_SCHEDULE,
  type ScheduleName,
  SET_SCHEDULE,
  TRIGGER_SCHEDULE,
} from '../../../operation/schedules.ts'
import { CLIENT_FLAGS, callOptions, withClient } from '../../client/client-command.ts'
import { commandOf, ON_CLUSTER } from '../../client/operation-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { failed, listing, type Result } from '../../line/result.ts'
import { givenValue, VALUE_FLAGS } from '../../line/value.ts'
import { elapsed, show } from '../../terminal/text.ts'

/** How long ago the only time of a schedule may be. A schedule with an older time would never fire. */
const PAST_MS = 60_000
/** Matches an interval of the calendar, such as `2 weeks`; `1d` is always 24 hours. */
const CALENDAR = /^(\d+ )?(day|week|month)s?$/

const TIME_FLAGS: Flags = {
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

const list = commandOf(LIST_SCHEDULES, ON_CLUSTER, {
  name: 'schedules',
  parameters: [],
  examples: [['troupe schedules', 'one line per schedule']],
  notes: [
    `MISSED counts the times that passed without a message, because no leader ran or the schedule was paused. SKIPPED counts
those at which the last message was not done.`,
  ],
  run: async ({ perform }) => {
    const found = await perform()
    const heads = ['QUEUE', 'ID', 'WHEN', 'NEXT', 'LAST FIRING', 'MISSED', 'SKIPPED', 'VALUE']
    return listing(found, 'there are no schedules', [heads, ...found.map((each) => [...rowOf(each), show(each.value)])])
  },
})

const set = commandOf(SET_SCHEDULE, ON_CLUSTER, {
  name: 'schedule set',
  parameters: ['QUEUE', 'ID', 'VALUE'],
  names: { headers: 'header' },
  flags: { ...TIME_FLAGS, ...VALUE_FLAGS },
  check: timeOf,
  examples: [
    [`troupe schedule set reports nightly full --cron '0 3 * * *' --time-zone Europe/Berlin`, 'every day at 03:00'],
    ['troupe schedule set reports beat short --every 1m', 'every minute'],
    [`troupe schedule set reports books all --every month --on 'last day' --at 18:00`, 'on the last day of each month'],
  ],
  notes: [
    `The queue gets one message at each time, and its header troupe-firing names the firing. Setting the same schedule
again changes nothing; another schedule with the same id replaces it. A time is missed if it passes while the schedule
is paused or no leader runs.`,
  ],
  run: async ({ perform, subject: client, input: { queue, id }, line, terminal }) => {
    await perform({ time: timeOf(line), value: await givenValue(line, 2, terminal) })
    const all = await client.schedules.list(callOptions(line))
    const nextAt = all.find((each) => each.queue === queue && each.id === id)?.nextAt
    return { json: { queue, id, nextAt }, text: `next at ${timeText(nextAt)}` }
  },
})

const next: Command = {
  name: 'schedule next',
  summary: 'show the next times of a schedule, also before it is set',
  parameters: ['[QUEUE]', '[ID]'],
  flags: { ...TIME_FLAGS, count: { value: 'NUMBER', help: 'how many times; default 5' }, ...CLIENT_FLAGS },
  examples: [
    ['troupe schedule next reports nightly', 'of a schedule that exists'],
    [`troupe schedule next --every '2 weeks' --on friday --at 09:00 --from 2026-12-25`, 'before it is set'],
  ],
  notes: [
    'With QUEUE and ID, --time-zone is the zone in which the times are shown. Without them, no cluster is needed.',
  ],
  run: (line, terminal) => {
    const [queue, id] = [line.parameter(0), line.parameter(1)]
    if (queue !== '' && (id === '' || hasTime(line)))
      throw line.wrong('give QUEUE and ID, or only the options for times')
    const count = line.count('count', 1) ?? 5
    const zone = line.text('time-zone')
    const textOf = (time: number): string => (zone === undefined ? timeText(time) : timeIn(time, zone))
    const resultOf = (times: readonly number[]): Result => ({
      json: { next: times },
      text: times.length === 0 ? 'the schedule does not fire: it is paused or has ended' : () => times.map(textOf),
    })
    if (queue === '') return resultOf(nextFirings(timeOf(line), { count }))
    return withClient(line, terminal, async (client) => {
      const times = await client.schedules.nextFirings(queueNamed(queue), id, { ...callOptions(line), count })
      return times === undefined ? absent({ queue, id }) : resultOf(times)
    })
  },
}

/** Shows a time in UTC, and as the clocks of a time zone show it. */
function timeIn(time: number, timeZone: string): string {
  const format = { timeZone, weekday: 'short', day: 'numeric', month: 'short', year: 'numeric' } as const
  const local = new Intl.DateTimeFormat('en-GB', { ...format, hour: '2-digit', minute: '2-digit' }).format(time)
  return `${timeText(time)}  ${local} ${timeZone}`
}

const ABSENT = 'If there is no such schedule, the exit code is 1.'

const trigger = commandOf(TRIGGER_SCHEDULE, ON_CLUSTER, {
  name: 'schedule trigger',
  parameters: ['QUEUE', 'ID'],
  examples: [['troupe schedule trigger reports nightly', 'prints the id of the message']],
  notes: [`The next times of the schedule stay as they are. ${ABSENT}`],
  run: async ({ perform, input }) => {
    const sent = await perform()
    return sent === undefined ? absent(input) : { json: { queue: input.queue, ...sent }, text: sent.id }
  },
})

const backfill = commandOf(BACKFILL_SCHEDULE, ON_CLUSTER, {
  name: 'schedule backfill',
  parameters: ['QUEUE', 'ID'],
  examples: [['troupe schedule backfill reports nightly --from 2031-12-24', 'a message for each night since']],
  notes: [
    `The range can have at most 1,000 times. A time is skipped if its message was sent in the last hour. ${ABSENT}`,
  ],
  run: async ({ perform, input: { queue, id } }) => {
    const times = await perform()
    if (times === undefined) return absent({ queue, id })
    return { json: { queue, id, times }, text: [...times.map(timeText), `${times.length} sent`] }
  },
})

const pause = commandOf(PAUSE_SCHEDULE, ON_CLUSTER, {
  name: 'schedule pause',
  parameters: ['QUEUE', 'ID'],
  examples: [['troupe schedule pause reports nightly', 'messages that were sent stay in the queue']],
  notes: [`Setting the schedule again does not resume it. ${ABSENT}`],
  run: async ({ perform, input }) =>
    (await perform()) ? { json: { ...input, isPaused: true }, text: 'paused' } : absent(input),
})

const resume = commandOf(RESUME_SCHEDULE, ON_CLUSTER, {
  name: 'schedule resume',
  parameters: ['QUEUE', 'ID'],
  examples: [['troupe schedule resume reports nightly', 'after a pause']],
  notes: [`Times that passed meanwhile are missed: the option --missed of 'schedule set' applies. ${ABSENT}`],
  run: async ({ perform, input }) =>
    (await perform()) ? { json: { ...input, isPaused: false }, text: 'resumed' } : absent(input),
})

const remove = commandOf(REMOVE_SCHEDULE, ON_CLUSTER, {
  name: 'schedule remove',
  parameters: ['QUEUE', 'ID'],
  examples: [['troupe schedule remove reports nightly', 'messages that were sent stay in the queue']],
  notes: [ABSENT],
  run: async ({ perform, input }) => ((await perform()) ? { json: { removed: 1 }, text: '1 removed' } : absent(input)),
})

export const SCHEDULE_COMMANDS: readonly Command[] = [list, set, next, trigger, backfill, pause, resume, remove]

function absent({ queue, id }: ScheduleName): Result {
  return failed(`there is no schedule '${id}' for ${queue}; run 'troupe schedules' to list them`)
}

function rowOf(schedule: ScheduleState): string[] {
  const { queue, id, rule, nextAt, lastFiring, missedCount, skippedCount, isPaused } = schedule
  const next = isPaused ? 'paused' : timeText(nextAt)
  return [queue, id, ruleText(rule), next, lastFiring ?? '-', String(missedCount), String(skippedCount)]
}

function ruleText(rule: ScheduleState['rule']): string {
  if ('cron' in rule) return `${rule.cron} (${rule.timeZone})`
  return 'every' in rule ? `every ${elapsed(rule.every)}` : timeText(rule.at)
}

/** Whether the command line says when a schedule fires. */
function hasTime(line: CommandLine): boolean {
  return ['cron', 'every', 'at', 'on', 'from'].some((flag) => line.has(flag))
}

function timeOf(line: CommandLine): ScheduleTime {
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

function timeText(time: number | undefined): string {
  return time === undefined ? '-' : new Date(time).toISOString()
}
