/** Sets, pauses, lists and deletes schedules. */

import { badArgument, checkChoice, invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { calendarText } from '../../../base/calendar/calendar.ts'
import { checkedCron } from '../../../base/calendar/cron.ts'
import { checkedDuration, type Duration, millisOf } from '../../../base/duration.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions, ScheduleRule, ScheduleStatus } from '../../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { checkBound } from '../../data/key.ts'
import { whenValid } from '../../data/schema.ts'
import { afterwards } from '../../data/waiting.ts'
import { ownHeaders } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'
import type { QueueDefinition } from '../queue.ts'
import { isSameTime, refusalOf } from './firing-times.ts'

/** A day of the week. */
export type Weekday = 'monday' | 'tuesday' | 'wednesday' | 'thursday' | 'friday' | 'saturday' | 'sunday'

/**
 * The time of a schedule as a calendar: days and times of day in a time zone, also across changes of its clocks: every
 * other Friday at 9:00 in Berlin is `{ every: '2 weeks', on: 'friday', at: '09:00', timeZone: 'Europe/Berlin', from:
 * '2026-12-25' }`.
 */
export interface CalendarTime {
  /** The interval between two times, in days, weeks or months. */
  readonly every: 'day' | 'week' | 'month' | `${number} days` | `${number} weeks` | `${number} months`
  /**
   * The days on which the schedule fires. For weeks: days such as `'friday'`. For months: days from 1 to 31, `'last
   * day'`, or weekdays such as `'first monday'`. A month without such a day is skipped.
   */
  readonly on?: CalendarDay | readonly CalendarDay[]
  /** The times of day, from `'00:00'` to `'23:59'`. */
  readonly at: string | readonly string[]
  /** The time zone, as an IANA name. Default `'UTC'`. */
  readonly timeZone?: string
  /**
   * The first date on which the schedule may fire. An interval of several units needs it, as a date in the first of
   * them.
   */
  readonly from?: string
}

/** A day of a week or month. */
export type CalendarDay =
  Weekday | number | 'last day' | `${'first' | 'second' | 'third' | 'fourth' | 'last'} ${Weekday}`

/** When a schedule is due. */
export type ScheduleTime =
  | CalendarTime
  /**
   * The schedule fires by a cron expression of five fields, or six with seconds first, in an IANA time zone such as
   * `'Europe/Berlin'`. Default `'UTC'`.
   */
  | { readonly cron: string; readonly timeZone?: string }
  /** The schedule fires repeatedly, at this interval and without drift; first at `from`, or one interval from now. */
  | { readonly every: Duration; readonly from?: WallMillis }
  /** The schedule fires once, at this time in milliseconds since 1970. A new schedule must not be in the past. */
  | { readonly at: WallMillis }

/** Options of a schedule. */
export interface ScheduleOptions<Input> extends CallOptions<Duration> {
  /** The value of each message that the schedule sends. */
  readonly value: Input
  /** Strings that travel with each message. */
  readonly headers?: Readonly<Record<string, string>>
  /**
   * Which times still get a message if they pass while the schedule is paused or no leader runs. `'latest'` (the
   * default): the latest. `'all'`: each of the latest 64. `'skip'`: the latest, if it passed without a leader and at
   * most ten minutes ago.
   */
  readonly missed?: 'skip' | 'latest' | 'all'
  /**
   * The reaction of the schedule to a time that comes before its last message is done: while that message waits, is
   * being processed, or is to be retried.
   *
   * - `'queue'` (the default): the next message is sent, and waits while the last one is being processed. It does not wait
   *   for the retry of a failed one.
   * - `'ordered'`: the next message is sent, and waits until the last one is done or a dead letter.
   * - `'skip'`: no message is sent, and `skippedCount` counts the time.
   * - `'replace'`: the last message is cancelled, and the `signal` of its handler aborts.
   */
  readonly overlap?: 'queue' | 'ordered' | 'skip' | 'replace'
  /** The time after which the schedule does not fire any more, in milliseconds since 1970. Default: never. */
  readonly until?: WallMillis
}

/** A schedule and its state. */
export interface ScheduleState extends Omit<ScheduleStatus, 'payload'> {
  /**
   * The number of times at which no message was sent, because the message before was not done. See the option
   * `overlap`.
   */
  readonly skippedCount: number
  /** The value of each message that the schedule sends. */
  readonly value: unknown
}

/** The longest interval of a schedule. All replicas accept it. */
const LONGEST_INTERVAL_MS: Millis = 1e12
const OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'value', 'headers', 'missed', 'overlap', 'until'])
const TIME_OPTIONS: ReadonlySet<string> = new Set(['cron', 'timeZone', 'every', 'on', 'from', 'at'])
export const MISSED = ['skip', 'latest', 'all'] as const
export const OVERLAPS = ['queue', 'ordered', 'skip', 'replace'] as const

export async function setSchedule<Value, Input>(
  parts: MessageParts,
  definition: QueueDefinition<Value, Input>,
  { id, time }: { readonly id: string; readonly time: ScheduleTime },
  options: ScheduleOptions<Input>,
): Promise<void> {
  const checked = checkedCall('troupe.schedule', options, OPTIONS)
  const { value, headers: given, missed = 'latest', overlap = 'queue', until, ...call } = checked
  checkId(id)
  const headers = ownHeaders(given)
  checkChoice('missed', missed, MISSED)
  checkChoice('overlap', overlap, OVERLAPS)
  if (until !== undefined) checkDate('until', until)
  const rule = ruleOf(time)
  const { name, rules, schema } = definition
  const { schedules } = parts.driver
  const codec = parts.codec.for(definition)
  const encode = (valid: unknown): Uint8Array => codec.encode(valid)
  const promised = Promise.resolve(whenValid({ schema, codec }, value, `the value of schedule '${id}'`, encode))
  await afterwards({ promised, what: `the schema of '${name}'` }, call, parts, async (payload, left) => {
    const refusal = refusalOf(rule, until, parts.clock.wallTime())
    // A program sets its schedules at each start, also those that have ended since.
    const isKnown = (known: ScheduleStatus): boolean =>
      known.queue === name && known.id === id && isSameTime(known.rule, rule)
    if (refusal !== undefined && !(await schedules.schedules(left)).some(isKnown)) throw refusal
    return schedules.schedule({ name, rules }, id, { rule, until, missed, overlap, payload, headers }, left)
  })
}

export async function removeSchedule(
  { driver }: MessageParts,
  queue: { readonly name: string },
  id: string,
  given: CallOptions<Duration>,
): Promise<boolean> {
  const options = checkedCall('troupe.schedules.remove', given, CALL_OPTIONS)
  checkNames(queue, id)
  return driver.schedules.unschedule(queue.name, id, options)
}

export async function pauseSchedule(
  { driver }: MessageParts,
  { queue, id }: { readonly queue: { readonly name: string }; readonly id: string },
  isPaused: boolean,
  given: CallOptions<Duration>,
): Promise<boolean> {
  const call = isPaused ? 'troupe.schedules.pause' : 'troupe.schedules.resume'
  const options = checkedCall(call, given, CALL_OPTIONS)
  checkNames(queue, id)
  return driver.schedules.pauseSchedule({ queue: queue.name, id }, isPaused, options)
}

export async function listSchedules(
  { driver, codec }: MessageParts,
  given: CallOptions<Duration>,
): Promise<readonly ScheduleState[]> {
  const options = checkedCall('troupe.schedules.list', given, CALL_OPTIONS)
  const found = await driver.schedules.schedules(options)
  const all = found.map(({ payload, skippedCount = 0, ...state }) => {
    return { ...state, skippedCount, value: codec.decode(payload) }
  })
  return all.sort((a, b) => compare(a.queue, b.queue) || compare(a.id, b.id))
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

export function ruleOf(time: ScheduleTime): ScheduleRule['rule'] {
  refuseUnknownOptions('the time of a schedule', time, TIME_OPTIONS)
  if (isCalendar(time)) return calendarRule(time)
  if ('on' in time)
    throw badArgument(
      'every',
      "a text such as 'week' or '2 weeks' if `on` is set",
      'every' in time ? time.every : undefined,
    )
  const kinds = ['cron', 'every', 'at'].filter((kind) => kind in time)
  if (kinds.length !== 1) {
    const given = kinds.length === 0 ? 'none of them' : kinds.join(' and ')
    throw invalidArgument(`the time of a schedule must have exactly one of cron, every and at, got ${given}`)
  }
  if ('cron' in time) {
    const { cron, timeZone = 'UTC' } = time
    return checkedCron(cron, timeZone)
  }
  if ('every' in time) {
    const every = checkedDuration('every', time.every, 1, LONGEST_INTERVAL_MS)
    if (time.from === undefined) return { every }
    checkDate('from', time.from)
    return { every, from: time.from }
  }
  checkDate('at', time.at)
  return time
}

function isCalendar(time: ScheduleTime): time is CalendarTime {
  return 'every' in time && typeof time.every === 'string' && Number.isNaN(millisOf(time.every))
}

/** Turns a calendar into the text in which a driver gets it. */
function calendarRule({ every, on = [], at, from, timeZone = 'UTC' }: CalendarTime): ScheduleRule['rule'] {
  const cron = calendarText({ every, on: [on].flat().map(String), at: [at].flat().map(String), from })
  return checkedCron(cron, timeZone)
}

/** Checks the queue and the id by which a caller names a schedule. */
export function checkNames(queue: { readonly name: string }, id: string): void {
  checkNamed(queue)
  checkId(id)
}

function checkNamed(queue: { readonly name: string }): void {
  if (typeof queue?.name !== 'string') throw badArgument('queue', 'the result of defineQueue(), or { name }', queue)
}

function checkId(id: string): void {
  if (typeof id !== 'string' || id === '' || id.length > 256)
    throw badArgument('the id of a schedule', 'a string of 1 to 256 characters', id)
  checkBound('the id of a schedule', id)
}
