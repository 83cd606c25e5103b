/**
 * Calendars name days and times of day, such as `every 2 weeks on friday at 09:00 from 2026-12-25`. A schedule stores its
 * calendar as this text.
 */

import { badArgument, checkChoice, invalidArgument } from '../argument.ts'
import type { TroupeError } from '../error.ts'
import { dateAt, parseTime } from './date.ts'

export interface CalendarParts {
  /** The interval, such as `month` or `2 weeks`. */
  readonly every: string
  readonly on: readonly string[]
  readonly at: readonly string[]
  readonly from: string | undefined
}

type Unit = 'day' | 'week' | 'month'

export interface Calendar {
  readonly unit: Unit
  /** The number of units in an interval: 2 for `2 weeks`. */
  readonly step: number
  readonly on: readonly string[]
  /** Minutes since midnight, ascending. */
  readonly minutes: readonly number[]
  /** The first day on which the calendar may fire, in days since 1970; undefined for no limit. */
  readonly from: number | undefined
}

const TEXT = /^every (.+?)(?: on (.+?))? at ([\d:, ]+?)(?: from (\S+))?$/
const EVERY = /^(?:(\d{1,4}) )?(day|week|month)s?$/
const TIME = /^([01]\d|2[0-3]):([0-5]\d)$/
const DATE = /^(19[7-9]\d|2[01]\d\d)-\d\d-\d\d$/
const WEEKDAYS: readonly string[] = ['monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday']
const ORDINALS: readonly string[] = ['first', 'second', 'third', 'fourth', 'last']
const LAST_DAY = 'last day'
const MOST_STEPS = 1000
const MOST_TIMES = 48
/** The last day of every calendar, in days since 1970: later times in microseconds exceed the safe integers. */
const END = 104_249
const DAY_MS = 86_400_000

export function neverFires(cron: string): TroupeError {
  const remedy = 'no year has such a day; L is the last day of a month, as in 0 18 L * *'
  return badArgument('cron', 'an expression that fires at least once', cron, { remedy })
}

export function isCalendar(spec: string): boolean {
  return TEXT.test(spec)
}

export function readCalendar(text: string): Calendar {
  const [, every = '', on, at = '', from] = TEXT.exec(text) ?? []
  return calendarOf({ every, on: on?.split(/, ?/) ?? [], at: at.split(/, ?/), from })
}

/** Checks the parts, and returns the text of the calendar. Calendars with the same times have the same text. */
export function calendarText(parts: CalendarParts): string {
  const { unit, step, on, minutes } = calendarOf(parts)
  const every = step === 1 ? unit : `${step} ${unit}s`
  const days = on.length === 0 ? '' : ` on ${on.join(', ')}`
  const times = minutes.map((minute) => [Math.floor(minute / 60), minute % 60].map(twoDigits).join(':'))
  return `every ${every}${days} at ${times.join(', ')}${parts.from === undefined ? '' : ` from ${parts.from}`}`
}

function calendarOf({ every, on, at, from }: CalendarParts): Calendar {
  const [, digits = '1', word] = EVERY.exec(every) ?? []
  const unit = (['day', 'week', 'month'] as const).find((known) => known === word)
  const step = Number(digits)
  if (unit === undefined || step < 1 || step > MOST_STEPS) {
    const remedy = "for a year write '12 months', for hours and minutes a duration such as '30m'"
    throw badArgument('every', `1 to ${MOST_STEPS} days, weeks or months, such as '2 weeks'`, every, { remedy })
  }
  if (step > 1 && from === undefined) {
    const rule = `a date such as '2026-12-25' if \`every\` is '${every}'`
    throw badArgument('from', rule, from, { remedy: `it is in the first ${unit} that counts` })
  }
  const calendar = {
    unit,
    step,
    on: namesOf(unit, on),
    minutes: minutesOf(at),
    from: from === undefined ? undefined : dateOf(from),
  }
  if (daysOf(calendar, 0).next().done !== true) return calendar
  const remedy = "these months have no such day: choose another `from`, or 'last day'"
  throw badArgument('on', 'a day that comes at least once', on.join(', '), { remedy })
}

function namesOf(unit: Unit, on: readonly string[]): readonly string[] {
  const names = Array.from(new Set(on.map((name) => name.toLowerCase())))
  if (unit === 'day') {
    if (names.length === 0) return names
    throw invalidArgument(
      `\`on\` cannot be combined with \`every\` in days, got '${names.join(', ')}': leave \`on\` out`,
    )
  }
  if (unit === 'week') {
    if (names.length === 0) throw badArgument('on', "a day of the week, such as 'friday'", undefined)
    for (const name of names) checkChoice('on', name, WEEKDAYS)
    return WEEKDAYS.filter((name) => names.includes(name))
  }
  for (const name of names.length === 0 ? [''] : names) {
    const isDay = /^[1-9]\d?$/.test(name) && Number(name) <= 31
    if (isDay || name === LAST_DAY || ordinalOf(name) !== undefined) continue
    throw badArgument('on', "a day from 1 to 31, 'last day', or a weekday such as 'first monday'", name || undefined)
  }
  return names.sort((a, b) => a.length - b.length || (a < b ? -1 : 1))
}

function minutesOf(at: readonly string[]): readonly number[] {
  const minutes = at.map((time) => {
    const [, hour, minute] = TIME.exec(time) ?? []
    if (hour !== undefined) return Number(hour) * 60 + Number(minute)
    throw badArgument('at', "a time of day from '00:00' to '23:59'", time)
  })
  if (minutes.length > 0 && minutes.length <= MOST_TIMES) return [...new Set(minutes)].sort((a, b) => a - b)
  throw badArgument('at', `1 to ${MOST_TIMES} times of day, such as '09:00'`, minutes.length)
}

function dateOf(text: string): number {
  const time = DATE.test(text) ? parseTime(text) : undefined
  if (time !== undefined) return time / DAY_MS
  throw badArgument('from', "a date from 1970 to 2199, such as '2026-12-25'", text)
}

/** Yields the days of a calendar from `since` to the year 2255, ascending. They are counted from 1970. */
export function* daysOf({ unit, step, on, from = 0 }: Calendar, since: number): Generator<number, void> {
  const least = Math.max(from, since)
  const first = periodOf(unit, from)
  const passed = Math.floor((periodOf(unit, least) - first) / step)
  for (let period = first + passed * step; startOf(unit, period) < END; period += step) {
    const days = unit === 'day' ? [period] : on.map((name) => dayIn(unit, period, name))
    // Several names, such as `30` and `last day`, may mean the same day.
    for (const day of new Set(days.sort((a, b) => a - b))) if (day >= least) yield day
  }
}

/** The number of the day, week or month since 1970. Weeks begin on Monday. */
function periodOf(unit: Unit, day: number): number {
  if (unit === 'day') return day
  if (unit === 'week') return Math.floor((day + 3) / 7)
  const date = dateAt(day * DAY_MS)
  return (date.getUTCFullYear() - 1970) * 12 + date.getUTCMonth()
}

function startOf(unit: Unit, period: number): number {
  if (unit === 'day') return period
  return unit === 'week' ? period * 7 - 3 : dateAt(0).setUTCMonth(period) / DAY_MS
}

/** The day that has this name, such as `friday`, in a week or month; -1 in a month without it. */
function dayIn(unit: Unit, period: number, name: string): number {
  const start = startOf(unit, period)
  if (unit === 'week') return start + WEEKDAYS.indexOf(name)
  const end = startOf(unit, period + 1)
  if (name === LAST_DAY) return end - 1
  const ordinal = ordinalOf(name)
  if (ordinal === undefined) return start + Number(name) <= end ? start + Number(name) - 1 : -1
  const { nth, weekday } = ordinal
  // 1970 began on a Thursday, the fourth day of a week.
  const found = start + ((weekday - ((start + 3) % 7) + 7) % 7)
  return nth < 4 ? found + nth * 7 : found + (found + 28 < end ? 28 : 21)
}

/** The numbers of the two words in a name such as `first monday`. */
function ordinalOf(name: string): { readonly nth: number; readonly weekday: number } | undefined {
  const [first = '', second = '', ...more] = name.split(' ')
  const nth = ORDINALS.indexOf(first)
  const weekday = WEEKDAYS.indexOf(second)
  return nth < 0 || weekday < 0 || more.length > 0 ? undefined : { nth, weekday }
}

function twoDigits(number: number): string {
  return String(number).padStart(2, '0')
}
