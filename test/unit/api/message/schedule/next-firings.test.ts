import { expect, test } from 'vitest'
import { firingsOf, nextFiringsOf } from '../../../../../src/api/message/schedule/next-firings.ts'
import type { ScheduleTime } from '../../../../../src/api/message/schedule/schedule.ts'

const NOW = Date.UTC(2027, 0, 1)
const HOUR = 3_600_000

test.each<[ScheduleTime, readonly number[]]>([
  [{ every: HOUR }, [1, 2, 3]],
  [{ every: HOUR, from: NOW - 100 * HOUR - 1 }, [1 - 1 / HOUR, 2 - 1 / HOUR, 3 - 1 / HOUR]],
  [{ every: HOUR, from: NOW + 5 * HOUR }, [5, 6, 7]],
  [{ cron: '0 */2 * * *' }, [2, 4, 6]],
  [{ every: 'day', at: ['12:00', '18:00'] }, [12, 18, 36]],
  [{ at: NOW + 7 * HOUR }, [7]],
  [{ at: NOW - 1 }, []],
])('the next times of %j are known without a cluster', (time, hours) => {
  const times = firingsOf(time, { count: 3 }, NOW)
  expect(times).toEqual(hours.map((hour) => NOW + hour * HOUR))
})

test('the next times of a schedule end with its `until`, and begin after the given time', () => {
  const options = { after: NOW + 10 * HOUR, until: NOW + 12 * HOUR }
  expect(firingsOf({ cron: '0 * * * *' }, options, NOW)).toEqual([NOW + 11 * HOUR, NOW + 12 * HOUR])
})

test.each<[ScheduleTime, string]>([
  [{ cron: '0 0 30 2 *' }, "`cron` must be an expression that fires at least once, got '0 0 30 2 *'"],
  [{ cron: '0 0 * * *', timeZone: 'Europe/Berln' }, "did you mean 'Europe/Berlin'?"],
  [{ every: 'month', on: 'last day', at: '9:00' }, "`at` must be a time of day from '00:00' to '23:59', got '9:00'"],
])('a time that never comes is refused before a schedule is set: %j', (time, message) => {
  expect(() => firingsOf(time, {}, NOW)).toThrow(message)
})

test('the next times of an existing schedule begin with the time that is already planned', () => {
  const rule = { every: HOUR, from: 5 }
  expect(nextFiringsOf({ rule, nextAt: NOW, until: NOW + HOUR }, 5)).toEqual([NOW, NOW + HOUR])
  expect(nextFiringsOf({ rule, nextAt: undefined, until: undefined }, 5)).toEqual([])
})
