import { describe, expect, test } from 'vitest'
import { type CalendarParts, calendarText, isCalendar } from '../../../../src/base/calendar/calendar.ts'
import { CronTimes, planCron } from '../../../../src/base/calendar/cron.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const iso = (times: readonly number[]) => times.map((time) => new Date(time / 1000).toISOString().slice(0, 16))
const next = (spec: string, timeZone: string, after: string, count = 3) =>
  iso(planCron(spec, timeZone, Date.parse(after) * 1000, count))

describe('the times of a calendar', () => {
  test('every other Friday at 9:00 in Berlin stays at 9:00 when the clocks change', () => {
    const spec = 'every 2 weeks on friday at 09:00 from 2026-12-25'
    expect(next(spec, 'Europe/Berlin', '2026-12-01T00:00Z')).toEqual([
      '2026-12-25T08:00',
      '2027-01-08T08:00',
      '2027-01-22T08:00',
    ])
    expect(next(spec, 'Europe/Berlin', '2027-03-19T08:00Z', 2)).toEqual(['2027-04-02T07:00', '2027-04-16T07:00'])
  })

  test('in a calendar, `last day` is the 28th to the 31st, depending on the month', () => {
    expect(next('every month on last day at 18:00', 'UTC', '2028-01-31T18:00Z')).toEqual([
      '2028-02-29T18:00',
      '2028-03-31T18:00',
      '2028-04-30T18:00',
    ])
  })

  test('a calendar skips months without the named day', () => {
    expect(next('every month on 31 at 00:00', 'UTC', '2027-01-31T00:00Z')).toEqual([
      '2027-03-31T00:00',
      '2027-05-31T00:00',
      '2027-07-31T00:00',
    ])
  })

  test('a calendar time that the clocks skip fires right after the gap, and only once', () => {
    expect(next('every day at 02:15, 02:30, 03:00', 'Europe/Berlin', '2026-03-28T12:00Z', 2)).toEqual([
      '2026-03-29T01:00',
      '2026-03-30T00:15',
    ])
  })

  test("the weeks of a calendar begin on Monday, so 'every 2 weeks on monday, friday' names two days of the same week", () => {
    expect(next('every 2 weeks on monday, friday at 12:00 from 2026-12-25', 'UTC', '2026-12-01T00:00Z', 4)).toEqual([
      '2026-12-25T12:00',
      '2027-01-04T12:00',
      '2027-01-08T12:00',
      '2027-01-18T12:00',
    ])
  })
})

/** The first moment at which the clocks of the zone show this local time or a later one, found by looking at them. */
function momentOf(local: string, format: Intl.DateTimeFormat): number {
  const inUtc = Date.parse(`${local.replace(' ', 'T')}Z`)
  let time = inUtc - 15 * HOUR_MS
  while (format.format(time) < local) time += HOUR_MS / 2
  return time
}

/** Calendars, each with another way to say on which dates it fires. */
const CALENDARS: readonly (readonly [string, string, (date: Date) => boolean])[] = [
  [
    'every 2 weeks on friday at 09:00 from 2026-12-25',
    '09:00',
    (date) => (date.getTime() - Date.UTC(2026, 11, 25)) % (14 * DAY_MS) === 0,
  ],
  ['every month on last day at 18:00', '18:00', (date) => new Date(date.getTime() + DAY_MS).getUTCDate() === 1],
  [
    'every 3 months on first monday at 02:30 from 2027-01-01',
    '02:30',
    (date) => date.getUTCMonth() % 3 === 0 && date.getUTCDay() === 1 && date.getUTCDate() <= 7,
  ],
  [
    'every 10 days at 02:30 from 2026-12-26',
    '02:30',
    (date) => (date.getTime() - Date.UTC(2026, 11, 26)) % (10 * DAY_MS) === 0,
  ],
  [
    'every 12 months on last sunday at 02:00 from 2027-03-01',
    '02:00',
    (date) => date.getUTCMonth() === 2 && date.getUTCDay() === 0 && date.getUTCDate() >= 25,
  ],
]

test.each(['UTC', 'Europe/Berlin', 'America/New_York', 'Australia/Lord_Howe', 'America/Santiago', 'Africa/Casablanca'])(
  'for random calendars, the due times are those that a simple search through the local times of twelve years finds: %s',
  (timeZone) => {
    const format = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'short' })
    for (const [spec, at, isNamed] of CALENDARS) {
      const expected: number[] = []
      for (let day = Date.UTC(2027, 0, 5); day < Date.UTC(2039, 0, 1); day += DAY_MS) {
        const date = new Date(day)
        if (isNamed(date)) expected.push(momentOf(`${date.toISOString().slice(0, 10)} ${at}`, format) * 1000)
      }
      expect(expected.length).toBeGreaterThan(10)
      expect(planCron(spec, timeZone, (expected[0] ?? 0) - 1, expected.length)).toEqual(expected)
    }
  },
)

describe('the text of a calendar', () => {
  const parts = (more: Partial<CalendarParts>): CalendarParts => ({
    every: 'week',
    on: ['friday'],
    at: ['09:00'],
    from: undefined,
    ...more,
  })

  test('two calendars with the same parts have the same text, whatever the order of the parts', () => {
    const text = 'every 2 weeks on monday, friday at 09:00, 18:30 from 2026-12-25'
    const given = { every: '2 weeks', on: ['Friday', 'monday'], at: ['18:30', '09:00'], from: '2026-12-25' }
    expect(calendarText(given)).toBe(text)
    expect(isCalendar(text)).toBe(true)
    expect(calendarText(parts({ every: '1 week' }))).toBe('every week on friday at 09:00')
  })

  test.each<[Partial<CalendarParts>, string]>([
    [{ every: '2 hours' }, "`every` must be 1 to 1000 days, weeks or months, such as '2 weeks', got '2 hours'"],
    [{ every: '0 weeks' }, "got '0 weeks'"],
    [{ every: '2 weeks' }, "`from` must be a date such as '2026-12-25' if `every` is '2 weeks', got undefined"],
    [{ on: [] }, "`on` must be a day of the week, such as 'friday', got undefined"],
    [{ on: ['fryday'] }, "got 'fryday'"],
    [{ every: 'day' }, "`on` cannot be combined with `every` in days, got 'friday'"],
    [{ every: 'month', on: ['32'] }, "`on` must be a day from 1 to 31, 'last day'"],
    [{ every: 'month' }, "got 'friday'"],
    [{ at: ['24:00'] }, "`at` must be a time of day from '00:00' to '23:59', got '24:00'"],
    [{ at: [] }, "`at` must be 1 to 48 times of day, such as '09:00', got 0"],
    [{ from: '2027-02-29' }, "such as '2026-12-25', got '2027-02-29'"],
    [{ every: '12 months', on: ['30'], from: '2027-02-01' }, "`on` must be a day that comes at least once, got '30'"],
  ])('an impossible calendar is refused with its value, the rule and a remedy: %j', (more, message) => {
    expect(() => calendarText(parts(more))).toThrow(message)
  })
})

test('the error for an unknown time zone suggests the nearest name', () => {
  const check = () => new CronTimes().check('every day at 09:00', 'Europe/Berln')
  expect(check).toThrow(
    "`timeZone` must be an IANA name such as 'Europe/Berlin', got 'Europe/Berln': did you mean 'Europe/Berlin'?",
  )
})
