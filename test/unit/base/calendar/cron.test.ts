import { Cron } from 'croner'
import * as fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { CronTimes, planCron } from '../../../../src/base/calendar/cron.ts'
import { testRuns } from '../../../seeds.ts'

const micros = (text: string) => new Date(text).getTime() * 1000
const next = (spec: string, timeZone: string, after: string, count = 3) =>
  planCron(spec, timeZone, micros(after), count).map((time) => new Date(time / 1000).toISOString().replace('.000', ''))

describe('the next times of a cron', () => {
  test('a cron expression fires by the clock of its time zone', () => {
    expect(next('0 9 * * MON-FRI', 'America/New_York', '2026-07-03T20:00:00Z', 2)).toEqual([
      '2026-07-06T13:00:00Z',
      '2026-07-07T13:00:00Z',
    ])
    expect(next('0 9 * * *', 'Asia/Kathmandu', '2026-07-03T20:00:00Z', 1)).toEqual(['2026-07-04T03:15:00Z'])
    expect(next('0 9 * * *', '', '2026-07-03T20:00:00Z', 1)).toEqual(['2026-07-04T09:00:00Z'])
  })

  test('the next times of a cron expression are all later than the given time, even by only a microsecond', () => {
    const noon = micros('2026-07-03T12:00:00Z')
    const first = (afterMicros: number) => planCron('* * * * * *', 'UTC', afterMicros, 1)
    expect(first(noon - 1)).toEqual([noon])
    expect(first(noon)).toEqual([noon + 1_000_000])
    expect(first(noon + 999_999)).toEqual([noon + 1_000_000])
  })

  test('a cron expression with six fields begins with seconds, and one with seven ends with years', () => {
    expect(next('15,45 30 4 1 1 *', 'UTC', '2026-07-03T12:00:00Z', 2)).toEqual([
      '2027-01-01T04:30:15Z',
      '2027-01-01T04:30:45Z',
    ])
    expect(next('0 0 0 1 1 * 2031', 'UTC', '2026-07-03T12:00:00Z')).toEqual(['2031-01-01T00:00:00Z'])
  })

  test('a fixed time of day fires once on the days when the clocks change', () => {
    expect(next('30 2 * * *', 'Europe/Berlin', '2026-03-28T12:00:00Z', 2)).toEqual([
      '2026-03-29T01:00:00Z',
      '2026-03-30T00:30:00Z',
    ])
    expect(next('30 2 * * *', 'Europe/Berlin', '2026-10-24T12:00:00Z', 2)).toEqual([
      '2026-10-25T00:30:00Z',
      '2026-10-26T01:30:00Z',
    ])
  })

  test('each time in a list or range fires once on the days when the clocks change', () => {
    const [spring, autumn] = ['2026-03-28T22:00:00Z', '2026-10-24T22:00:00Z']
    const berlin = (spec: string, after: string) => next(spec, 'Europe/Berlin', after).map((time) => time.slice(8, 16))
    expect(berlin('30 2,14 * * *', spring)).toEqual(['29T01:00', '29T12:30', '30T00:30'])
    expect(berlin('30 2,14 * * *', autumn)).toEqual(['25T00:30', '25T13:30', '26T01:30'])
    expect(berlin('0 30 1-3 * * *', spring)).toEqual(['29T00:30', '29T01:00', '29T01:30'])
    expect(berlin('0 30 1-3 * * *', autumn)).toEqual(['24T23:30', '25T00:30', '25T02:30'])
    // Times that fall on one moment fire once.
    expect(berlin('0,30 2,3 * * *', spring)).toEqual(['29T01:00', '29T01:30', '30T00:00'])
    // A plan that begins within the repeated hour does not repeat its times.
    expect(berlin('15,45 2 * * *', '2026-10-25T01:05:00Z')).toEqual(['26T01:15', '26T01:45', '27T01:15'])
  })

  test('a list of times fires once where the clocks change at midnight, or by half an hour', () => {
    expect(next('30 0,12 * * *', 'America/Santiago', '2026-09-05T20:00:00Z', 2)).toEqual([
      '2026-09-06T04:00:00Z',
      '2026-09-06T15:30:00Z',
    ])
    expect(next('45 1,2 * * *', 'Australia/Lord_Howe', '2026-04-04T10:00:00Z', 2)).toEqual([
      '2026-04-04T14:45:00Z',
      '2026-04-04T16:15:00Z',
    ])
  })

  test('an hourly cron expression skips the missing hour in spring, and fires twice in the repeated hour in autumn', () => {
    expect(next('30 * * * *', 'Europe/Berlin', '2026-03-29T00:15:00Z')).toEqual([
      '2026-03-29T00:30:00Z',
      '2026-03-29T01:30:00Z',
      '2026-03-29T02:30:00Z',
    ])
    expect(next('30 * * * *', 'Europe/Berlin', '2026-10-25T00:15:00Z')).toEqual([
      '2026-10-25T00:30:00Z',
      '2026-10-25T01:30:00Z',
      '2026-10-25T02:30:00Z',
    ])
  })

  const HOURS = Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0'))
  test.each([
    '15,45 0-23 * * *',
    '15,45 0-23/1 * * *',
    '15,45 0-11,12-23 * * *',
    '15,45 0-22/2,1-23/2 * * *',
    `15,45 ${HOURS.join(',')} * * *`,
    '0 15,45 0-23 * * *',
    '0 15,45 0-23 * * * 2026',
    `every day at ${HOURS.map((hour) => `${hour}:15, ${hour}:45`).join(', ')}`,
  ])('a schedule that lists all hours keeps its pace when the clocks change: %s', (spec) => {
    for (const [timeZone, after] of [
      ['Europe/Berlin', '2026-03-28T23:15:00Z'],
      ['Europe/Berlin', '2026-10-24T23:15:00Z'],
      ['Europe/Berlin', '2026-10-25T01:15:00Z'],
      ['America/Santiago', '2026-04-05T01:45:00Z'],
      ['America/Santiago', '2026-09-06T02:45:00Z'],
    ] as const) {
      const halfHours = Array.from({ length: 6 }, (_, at) => micros(after) + (at + 1) * 1_800_000_000)
      expect(planCron(spec, timeZone, micros(after), 6)).toEqual(halfHours)
    }
  })

  test.each([
    '30 0-22 * * *',
    `every day at ${HOURS.map((hour) => (hour === '23' ? '23:00' : `${hour}:30`)).join(', ')}`,
  ])('a schedule whose hours differ fires once in the repeated hour: %s', (spec) => {
    expect(next(spec, 'Europe/Berlin', '2026-10-25T00:00:00Z', 2)).toEqual([
      '2026-10-25T00:30:00Z',
      '2026-10-25T02:30:00Z',
    ])
  })

  test('a cron expression for a day that never comes has no next times', () => {
    expect(next('0 0 30 2 *', 'Europe/Berlin', '2026-01-01T00:00:00Z')).toEqual([])
    expect(next('0 0 0 1 1 * 2020', 'UTC', '2026-01-01T00:00:00Z')).toEqual([])
  })

  test('the next times of a cron expression end in 2255, where microseconds exceed the safe integers', () => {
    const rare = next('0 0 29 2 +1', 'UTC', '2026-01-01T00:00:00Z', 48)
    expect(rare[0]).toBe('2044-02-29T00:00:00Z')
    expect(rare.length).toBeLessThan(10)
    expect(next('0 0 0 1 1 * 2400', 'UTC', '2026-01-01T00:00:00Z')).toEqual([])
  })

  testRuns(
    'the next times of a cron expression are the same whether they are computed one by one or all at once',
    50,
    async (numRuns) => {
      const specs = fc.constantFrom('*/7 * * * *', '30 2 * * *', '0 0 29 2 *', '*/13 */5 2 * * *', '0 0 L * *')
      const zones = fc.constantFrom('UTC', 'Europe/Berlin', 'America/St_Johns', 'Pacific/Apia')
      const seconds = fc.integer({ min: 0, max: 4_000_000_000 })
      await fc.assert(
        fc.property(specs, zones, seconds, (spec, timeZone, start) => {
          const afterMicros = start * 1_000_000
          const together = planCron(spec, timeZone, afterMicros, 6)
          let at = afterMicros
          for (const expected of together) {
            const [found = 0] = planCron(spec, timeZone, at, 1)
            expect(found).toBe(expected)
            expect(found).toBeGreaterThan(at)
            at = found
          }
        }),
        { numRuns },
      )
    },
  )
})

describe('the check of a cron expression', () => {
  test.each([
    ['', 'UTC'],
    ['every day', 'UTC'],
    ['61 * * * *', 'UTC'],
    ['* * * *', 'UTC'],
    ['2026-01-01T00:00:00', 'UTC'],
    ['* * * * *', 'Mars/Olympus'],
    ['0 0 30 2 *', 'UTC'],
    ['0 0 0 1 1 * 2400', 'UTC'],
  ])('an invalid cron expression or time zone is refused: %j in %s', (spec, timeZone) => {
    expect(() => new CronTimes().check(spec, timeZone)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  })

  test('nicknames such as @daily are valid cron expressions', () => {
    expect(() => new CronTimes().check('@daily', 'Europe/Berlin')).not.toThrow()
    expect(next('@daily', 'UTC', '2026-07-03T12:00:00Z', 1)).toEqual(['2026-07-04T00:00:00Z'])
  })
})

test('cached times of a cron expression are equal to newly computed ones', () => {
  const times = new CronTimes()
  const daily = { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }
  for (const day of [0, 1, 20, 30, 0, 400]) {
    const after = (1_790_000_000 + day * 86_400) * 1_000_000
    const next = times.next(daily, after, { fewest: 20, most: 48 })
    expect(next.length).toBeGreaterThanOrEqual(20)
    expect(next).toEqual(planCron(daily.cron, daily.timeZone, after, next.length))
  }
  const once = { cron: '0 0 0 1 1 * 2030', timeZone: 'UTC' }
  expect(times.next(once, 0, { fewest: 20, most: 48 })).toHaveLength(1)
  expect(times.next(once, 2_000_000_000_000_000, { fewest: 20, most: 48 })).toEqual([])
})

test.each([
  ['skipped', '2027-03-28T00:59:59Z', ['2027-03-28T01:00:00Z', '2027-03-28T01:00:01Z']],
  ['repeated', '2027-10-31T00:59:59Z', ['2027-10-31T02:00:00Z', '2027-10-31T02:00:01Z']],
  ['running again', '2027-10-31T01:00:01Z', ['2027-10-31T02:00:00Z', '2027-10-31T02:00:01Z']],
])('a plan does not visit each second of an hour that is %s', (_, after, times) => {
  const search = vi.spyOn(Cron.prototype, 'nextRuns')
  onTestFinished(() => search.mockRestore())
  const plan = planCron('0-59 0-59 0-22 * * *', 'Europe/Berlin', Date.parse(after) * 1000, 2)
  expect(plan).toEqual(times.map((time) => Date.parse(time) * 1000))
  expect([1, 2]).toContain(search.mock.calls.length)
})
