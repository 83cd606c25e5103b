import { Cron, CronPattern } from 'croner'
import { badArgument, nearestName } from '../argument.ts'
import { setNewest } from '../collection/set-newest.ts'
import { messageOf } from '../error.ts'
import { KEY_LIMIT_BYTES } from '../limit.ts'
import { type Calendar, daysOf, isCalendar, neverFires, readCalendar } from './calendar.ts'
import { dateAt } from './date.ts'
import { ZoneClocks } from './zone-clocks.ts'

const SECOND_MICROS = 1_000_000
const DAY_SECONDS = 86_400
const DAY_MICROS = DAY_SECONDS * SECOND_MICROS

/** The number of cron expressions whose next times are cached. */
const KNOWN_LIMIT = 4096

/** The names that `Intl` accepts and IANA lacks: offsets, System V, and Java's abbreviations. `BST` is Bangladesh. */
const FOREIGN_ZONE = /^(?:$|[+\-−]|SystemV\/|(?!CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)[a-z]{3}$)/i
const ZONE_RULE = "an IANA name such as 'Europe/Berlin'"

/** Refuses a new rule that would fire at other times than its author meant. Stored rules skip this check. */
export function checkedCron(cron: string, timeZone: string): { readonly cron: string; readonly timeZone: string } {
  if (typeof cron !== 'string') throw badArgument('cron', "a string such as '0 3 * * *'", cron)
  if (cron.length > KEY_LIMIT_BYTES || new TextEncoder().encode(cron).length > KEY_LIMIT_BYTES)
    throw badArgument('cron', `at most ${KEY_LIMIT_BYTES} bytes long`, cron, { remedy: 'use ranges and steps' })
  if (typeof timeZone !== 'string' || FOREIGN_ZONE.test(timeZone)) throw badArgument('timeZone', ZONE_RULE, timeZone)
  // AWS requires a `?` for one of its two days. With seconds first, these fields are the hour and the month.
  const fields = cron.trim().split(/\s+/)
  if (fields.length !== 6 || (fields[2] !== '?' && fields[4] !== '?')) return { cron, timeZone }
  throw badArgument('cron', 'five fields, or six with seconds first', cron, {
    remedy: "leave out the year of AWS's form, and write its weekdays as names, because Sunday is 0 here",
  })
}

interface KnownTimes {
  readonly after: number
  readonly times: readonly number[]
  /** Whether the expression never fires after the cached times. */
  readonly isAll: boolean
}

/**
 * Caches the next times of cron expressions. Thousands of schedules often share a few expressions, and each takes
 * milliseconds to compute.
 */
export class CronTimes {
  readonly #known = new Map<string, KnownTimes>()

  /** Like {@link planCron}, but uses cached times: may return fewer times than `most`, down to `fewest`. */
  next(
    { cron, timeZone }: { readonly cron: string; readonly timeZone: string },
    after: number,
    { fewest, most }: { readonly fewest: number; readonly most: number },
  ): readonly number[] {
    const key = `${timeZone} ${cron}`
    const known = this.#known.get(key)
    if (known !== undefined && known.after <= after) {
      const later = known.times.filter((time) => time > after)
      if (later.length >= fewest || known.isAll) return later.slice(0, most)
    }
    const times = planCron(cron, timeZone, after, most)
    setNewest(this.#known, key, { after, times, isAll: times.length < most }, KNOWN_LIMIT)
    return times
  }

  /** Whether at least `fewest` times later than `after` are cached. */
  has(
    { cron, timeZone }: { readonly cron: string; readonly timeZone: string },
    after: number,
    fewest: number,
  ): boolean {
    const known = this.#known.get(`${timeZone} ${cron}`)
    return known !== undefined && known.after <= after && (known.isAll || (known.times.at(-fewest) ?? 0) > after)
  }

  /** Throws `INVALID_ARGUMENT` for an invalid expression or time zone, and for an expression that never fires. */
  check(cron: string, timeZone: string): void {
    if (this.next({ cron, timeZone }, 0, { fewest: 1, most: 1 }).length > 0) return
    throw neverFires(cron)
  }
}

/**
 * The next times after `afterMicros` in microseconds, ascending, at most `count`. There are fewer, or none, if the
 * expression fires no more often before 2255, where microseconds exceed the safe integers.
 *
 * `spec` has five fields (minute, hour, day of month, month, day of week), six with seconds before them, or seven with
 * years after them; or it is a calendar such as `every 2 weeks on friday at 09:00 from 2026-12-25`. `timeZone` is an IANA
 * name, or `''` for UTC. Throws `INVALID_ARGUMENT` if either is invalid.
 *
 * When the clocks change, a time of day that is skipped fires right after the gap, and one that comes twice fires the
 * first time. An expression with a wildcard in its time of day is an interval, as in Vixie cron: it keeps its pace. So
 * is an expression or calendar that lists all hours.
 */
export function planCron(spec: string, timeZone: string, afterMicros: number, count: number): readonly number[] {
  if (isCalendar(spec)) return planCalendar(spec, timeZone, afterMicros, count)
  // Refuse a date, which the library croner accepts as a single firing: schedules have an option of their own for that.
  if (!/^\S+(\s+\S+){4,6}$|^@[a-z]+$/i.test(spec.trim())) {
    throw badArgument('cron', "an expression of five fields, such as '0 3 * * *' for 3:00 each day", spec)
  }
  const clocks = clocksOf(timeZone)
  return namesTimes(spec)
    ? planNamedTimes(spec, clocks, afterMicros, count)
    : planFields(spec, timeZone, afterMicros, count)
}

/** Whether the fields for the time of day have no wildcard, and leave out an hour. */
function namesTimes(spec: string): boolean {
  const fields = spec.trim().split(/\s+/)
  const time = fields.slice(0, fields.length === 5 ? 2 : 3)
  // The pattern has a 1 or a 0 for each hour.
  return (
    time.every((field) => !/[*?@]/.test(field)) && byCroner(spec, () => new CronPattern(spec.trim())).hour.includes(0)
  )
}

/** Lists the times that the zone's clocks show, as if they never changed, and gives each of them one moment. */
function planNamedTimes(spec: string, clocks: ZoneClocks, afterMicros: number, count: number): readonly number[] {
  const times = new Set<number>()
  let from = Math.max(0, clocks.reachedAt(afterMicros))
  while (times.size < count) {
    const wanted = count - times.size
    const shown = planFields(spec, 'UTC', from, wanted)
    let moment = afterMicros
    for (const time of shown) {
      moment = clocks.momentOf(time)
      if (moment > afterMicros) times.add(moment)
    }
    if (shown.length < wanted) break
    // All times of a skipped hour have the same moment.
    from = Math.max(shown.at(-1) ?? from, clocks.reachedAt(moment))
  }
  return [...times].filter(Number.isSafeInteger)
}

function planCalendar(spec: string, timeZone: string, afterMicros: number, count: number): readonly number[] {
  const calendar = readCalendar(spec)
  const clocks = clocksOf(timeZone)
  // Use a set, because two times of a calendar become one if the clocks skip both.
  const times = new Set<number>()
  const hourly = hourlyCron(calendar)
  // Begin a day earlier, because it may still be the day before in the calendar's time zone.
  for (const day of daysOf(calendar, Math.floor(afterMicros / DAY_MICROS) - 1)) {
    if (times.size >= count) break
    const momentOf = (minute: number): number => clocks.momentOf((day * DAY_SECONDS + minute * 60) * SECOND_MICROS)
    const [start, end] = [momentOf(0), momentOf(24 * 60)]
    const ofDay =
      hourly === undefined || end - start === DAY_MICROS
        ? calendar.minutes.map(momentOf)
        : planFields(hourly, timeZone, start - 1, 2 * calendar.minutes.length).filter((time) => time < end)
    for (const time of ofDay) if (time > afterMicros) times.add(time)
  }
  return [...times].filter(Number.isSafeInteger).slice(0, count)
}

/** The cron expression for a calendar's times of day, if they are the same in all hours. */
function hourlyCron({ minutes }: Calendar): string | undefined {
  const ofHour = new Set(minutes.map((minute) => minute % 60))
  return minutes.length === 24 * ofHour.size ? `${[...ofHour].join(',')} * * * *` : undefined
}

function planFields(spec: string, timeZone: string, afterMicros: number, count: number): readonly number[] {
  // With an offset, croner need not ask `Intl` for each time.
  const zone = timeZone === '' || timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone }
  const times = byCroner(spec, () =>
    new Cron(spec.trim(), { ...zone, paused: true }).nextRuns(count, isoText(afterMicros)),
  )
  return times.map((time) => time.getTime() * 1000).filter(Number.isSafeInteger)
}

function byCroner<Result>(spec: string, ask: () => Result): Result {
  try {
    return ask()
  } catch (cause) {
    const reason = messageOf(cause)
    throw badArgument('cron', 'a valid cron expression', spec, { remedy: reason, cause })
  }
}

function clocksOf(timeZone: string): ZoneClocks {
  try {
    return new ZoneClocks(timeZone)
  } catch (cause) {
    const near = nearestName(timeZone, Intl.supportedValuesOf('timeZone'))
    const remedy = near === undefined ? {} : { remedy: `did you mean '${near}'?` }
    throw badArgument('timeZone', ZONE_RULE, timeZone, { cause, ...remedy })
  }
}

/** A time in microseconds as ISO 8601 text in UTC, rounded down to the second. */
function isoText(micros: number): string {
  return dateAt(Math.floor(micros / SECOND_MICROS) * 1000).toISOString()
}
