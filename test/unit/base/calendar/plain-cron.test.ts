import fc from 'fast-check'
import { expect, test } from 'vitest'
import { planCron } from '../../../../src/base/calendar/cron.ts'
import { PlainCrons } from '../../../../src/base/calendar/plain-cron.ts'
import { testRuns } from '../../../seeds.ts'

/** A random field of an expression: any value, one value, a range, steps, or a list of two parts. */
function field(low: number, high: number): fc.Arbitrary<string> {
  const value = fc.integer({ min: low, max: high })
  const range = fc.tuple(value, value).map(([a, b]) => `${Math.min(a, b)}-${Math.max(a, b)}`)
  const step = fc.integer({ min: 1, max: 5 })
  const part = fc.oneof(
    value.map(String),
    range,
    step.map((by) => `*/${by}`),
  )
  return fc.oneof(fc.constant('*'), part, fc.tuple(part, part).map(String))
}

const plain = new PlainCrons()

testRuns('the times of a simple cron expression are those that the calendar library computes', 150, (numRuns) => {
  const day = fc.oneof(
    field(1, 31).map((text) => [text, '*']),
    field(0, 6).map((text) => ['*', text]),
  )
  const zone = fc.constantFrom('UTC', 'Europe/Berlin', 'America/New_York', 'Asia/Kolkata', 'Australia/Lord_Howe')
  const after = fc.integer({ min: 1_600_000_000, max: 1_900_000_000 })
  fc.assert(
    fc.property(field(0, 59), field(0, 23), day, fc.tuple(field(1, 12), zone, after), (minute, hour, on, rest) => {
      const [month, timeZone, second] = rest
      const cron = `${minute} ${hour} ${on[0]} ${month} ${on[1]}`
      const times = plain.next(cron, timeZone, second * 1_000_000 + 7, 6)
      expect(times).toEqual(planCron(cron, timeZone, second * 1_000_000 + 7, times.length))
    }),
    { numRuns },
  )
})

test.each(['0 9 * * MON-FRI', '0 9 * JAN,jul sun', '@hourly', '@daily', '@weekly', '@monthly'])(
  'the times of a cron expression with names are those that the calendar library computes: %s',
  (cron) => {
    const after = 1_800_000_000_000_007
    const times = plain.next(cron, 'Asia/Kolkata', after, 20)
    expect(times).toHaveLength(20)
    expect(times).toEqual(planCron(cron, 'Asia/Kolkata', after, 20))
  },
)

test.each([
  ['Europe/Berlin', '2027-03-20'],
  ['America/New_York', '2027-10-30'],
  ['Australia/Lord_Howe', '2027-03-27'],
])('the fast code for cron expressions stops before the clocks of %s change', (timeZone, day) => {
  const after = Date.parse(day) * 1000
  const times = plain.next('30 1 * * *', timeZone, after, 20)
  expect(times.length).toBeGreaterThan(3)
  expect(times.length).toBeLessThan(9)
  expect(times).toEqual(planCron('30 1 * * *', timeZone, after, times.length))
})

test('the fast code for cron expressions leaves unusual and invalid ones, and invalid time zones, to the calendar library', () => {
  for (const cron of [
    '@yearly',
    '0 9 * * FRI-MON',
    '0 0 3 * * *',
    '0 3 L * *',
    '0 3 1 * 1',
    '5/10 * * * *',
    '61 * * * *',
    'x',
  ]) {
    expect(plain.next(cron, 'UTC', 0, 5)).toEqual([])
  }
  expect(plain.next('0 3 * * *', 'Nowhere', 0, 5)).toEqual([])
  expect(plain.next('0 3 * * *', '', 0, 5)).toHaveLength(5)
})
