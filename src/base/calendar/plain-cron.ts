/**
 * Computes the next times of simple cron expressions about a hundred times faster than the calendar library: it counts
 * days, and caches the offsets of time zones.
 */

import { civilOf } from './civil.ts'

const DAY_SECONDS = 86_400
const SECOND_MICROS = 1_000_000
/** How many days are searched for the next times. Expressions that fire less often are left to the calendar library. */
const MOST_DAYS = 800
/** The number of cached offsets from UTC. There is one for each day and time zone. */
const KNOWN_LIMIT = 16_384
const PART = /^(?:\*|(\d{1,2})(?:-(\d{1,2}))?)(?:\/(\d{1,2}))?$/
const OFFSET = /GMT(?:([+-])(\d{2}):(\d{2}))?$/

const MONTHS = ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC']
const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT']
const NICKNAMES: ReadonlyMap<string, string> = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
])

interface PlainCron {
  readonly minutes: readonly number[]
  readonly hours: readonly number[]
  readonly days: readonly number[]
  readonly months: readonly number[]
  readonly weekdays: readonly number[]
}

export class PlainCrons {
  readonly #formats = new Map<string, Intl.DateTimeFormat>()
  readonly #offsets = new Map<string, number | undefined>()

  /**
   * The next times after `after` in microseconds, ascending, at most `most`. There are fewer, or none, where only the
   * calendar library knows them: for other expressions, for rare days, and from a change of the zone's clocks on.
   */
  next(cron: string, timeZone: string, after: number, most: number): readonly number[] {
    const plain = readPlain(cron)
    const times: number[] = []
    if (plain === undefined) return times
    const today = Math.floor(after / SECOND_MICROS / DAY_SECONDS) - 1
    for (let day = today; day < today + MOST_DAYS && times.length < most; day++) {
      if (!isDayOf(plain, day)) continue
      if (this.#timeOf(day, 0, timeZone) === undefined) break
      for (const hour of plain.hours) {
        for (const minute of plain.minutes) {
          const time = this.#timeOf(day, hour * 60 + minute, timeZone) ?? 0
          if (time > after && times.length < most) times.push(time)
        }
      }
    }
    return times
  }

  /** The latest whole second that the clocks of a zone have shown by a moment. Both are in microseconds since 1970. */
  reachedAt(moment: number, timeZone: string): number {
    const isReached = (second: number): boolean => this.momentOf(second * SECOND_MICROS, timeZone) <= moment
    let low = Math.floor(moment / SECOND_MICROS) + (this.#ask(timeZone, moment / 1000) ?? 0)
    // If the clocks were set back, search for the time that they had reached before.
    let high = low + (isReached(low + 1) ? DAY_SECONDS : 1)
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (isReached(middle)) low = middle
      else high = middle
    }
    return low * SECOND_MICROS
  }

  /** The first moment at which the clocks of a zone show this time, or jump over it. Both are in microseconds. */
  momentOf(shown: number, timeZone: string): number {
    const second = Math.floor(shown / SECOND_MICROS)
    const day = Math.floor(second / DAY_SECONDS)
    const [before = 0, after = 0] = [this.#offsetOf(timeZone, day - 2), this.#offsetOf(timeZone, day + 1)]
    const isBefore = (moment: number): boolean => this.#ask(timeZone, moment * 1000) === before
    if (before === after || isBefore(second - before)) return (second - before) * SECOND_MICROS
    let [low, high] = [second - after, second - before]
    if (!isBefore(low)) return low * SECOND_MICROS
    // The clocks skip this time. Search for the moment of their jump.
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (isBefore(middle)) low = middle
      else high = middle
    }
    return high * SECOND_MICROS
  }

  /** When the clocks of a zone show this minute of a day; undefined for a day near a change of these clocks. */
  #timeOf(day: number, minute: number, timeZone: string): number | undefined {
    const offset = this.#offsetOf(timeZone, day)
    const isSteady = [day - 1, day + 1].every((other) => this.#offsetOf(timeZone, other) === offset)
    return offset === undefined || !isSteady ? undefined : (day * DAY_SECONDS + minute * 60 - offset) * SECOND_MICROS
  }

  /** Seconds by which the zone's clocks are ahead of UTC at noon; undefined for an invalid zone. */
  #offsetOf(timeZone: string, day: number): number | undefined {
    const key = `${day} ${timeZone}`
    if (this.#offsets.has(key)) return this.#offsets.get(key)
    if (this.#offsets.size >= KNOWN_LIMIT) this.#offsets.clear()
    const offset = this.#ask(timeZone, (day + 0.5) * DAY_SECONDS * 1000)
    this.#offsets.set(key, offset)
    return offset
  }

  #ask(timeZone: string, time: number): number | undefined {
    try {
      const zone = timeZone || 'UTC'
      const format =
        this.#formats.get(zone) ?? new Intl.DateTimeFormat('en', { timeZone: zone, timeZoneName: 'longOffset' })
      if (this.#formats.size < KNOWN_LIMIT) this.#formats.set(zone, format)
      const [text, sign, hours = '0', minutes = '0'] = OFFSET.exec(format.format(time)) ?? []
      const seconds = Number(hours) * 3600 + Number(minutes) * 60
      return text === undefined ? undefined : sign === '-' ? -seconds : seconds
    } catch {
      // The time zone is invalid. The calendar library reports what is wrong with it.
      return undefined
    }
  }
}

function readPlain(cron: string): PlainCron | undefined {
  const fields = (NICKNAMES.get(cron) ?? cron).trim().split(/\s+/)
  const [minute = '', hour = '', day = '', month = '', weekday = ''] = fields
  // With both a day of the month and a day of the week, cron fires on either.
  if (fields.length !== 5 || (day !== '*' && weekday !== '*')) return undefined
  const minutes = readField(minute, 0, 59)
  const hours = readField(hour, 0, 23)
  const days = readField(day, 1, 31)
  const months = readField(numbered(month, MONTHS, 1), 1, 12)
  const weekdays = readField(numbered(weekday, WEEKDAYS, 0), 0, 6)
  if (minutes === undefined || hours === undefined || days === undefined) return undefined
  return months === undefined || weekdays === undefined ? undefined : { minutes, hours, days, months, weekdays }
}

/** Replaces the names of months and weekdays in a cron field by their numbers. */
function numbered(field: string, names: readonly string[], first: number): string {
  return field.replace(/[a-z]+/gi, (name) => {
    const at = names.indexOf(name.toUpperCase())
    return at < 0 ? name : String(at + first)
  })
}

/** The values of a cron field, ascending; undefined if the field is left to the calendar library. */
export function readField(field: string, low: number, high: number): readonly number[] | undefined {
  const values = new Set<number>()
  for (const part of field.split(',')) {
    const [text, from, to, step] = PART.exec(part) ?? []
    if (text === undefined || (from !== undefined && to === undefined && step !== undefined)) return undefined
    const first = Number(from ?? low)
    const last = Number(to ?? from ?? high)
    const by = Number(step ?? 1)
    if (first < low || last > high || first > last || by === 0 || by > last - first + 1) return undefined
    for (let value = first; value <= last; value += by) values.add(value)
  }
  return [...values].sort((a, b) => a - b)
}

function isDayOf({ days, months, weekdays }: PlainCron, day: number): boolean {
  const { month, dayOfMonth } = civilOf(day)
  return months.includes(month) && days.includes(dayOfMonth) && weekdays.includes((day + 4) % 7)
}
