import { expect, test } from 'vitest'
import { parseTime } from '../../../../src/base/calendar/date.ts'

test.each([
  ['2031-12-24', '2031-12-24T00:00:00.000Z'],
  ['2031-12-24 18:00', '2031-12-24T18:00:00.000Z'],
  ['2031-12-24T18:00:30Z', '2031-12-24T18:00:30.000Z'],
  ['2031-12-24t18:00:30.1239z', '2031-12-24T18:00:30.123Z'],
  ['2031-12-24T18:00+01:00', '2031-12-24T17:00:00.000Z'],
  ['2031-12-24 18:00:00 -0530', '2031-12-24T23:30:00.000Z'],
  ['2031-12-24 18:00:00+02', '2031-12-24T16:00:00.000Z'],
  ['2032-02-29', '2032-02-29T00:00:00.000Z'],
  ['+012031-12-24T18:00:00.000Z', '+012031-12-24T18:00:00.000Z'],
])('the command line reads the time %s as %s', (text, utc) => {
  const time = parseTime(text)
  expect(time === undefined ? undefined : new Date(time).toISOString()).toBe(utc)
})

test.each([
  '2031-02-30',
  '2031-02-29 09:00',
  '2031-13-01',
  '2031-12-24T25:00Z',
  '2031-12-24T24:00Z',
  '2031-12-24T18:60Z',
  '2031-12-24T18:00+15:00',
  '24.12.2031',
  '12/24/2031',
  '2031-12-24T',
  'tomorrow',
  '',
])("the command line refuses '%s' as a time", (text) => {
  expect(parseTime(text)).toBeUndefined()
})
