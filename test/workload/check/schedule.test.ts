import { describe, expect, test } from 'vitest'
import { EPOCH } from '../../../src/testing/simulation/world/event-queue.ts'
import {
  checkSchedules,
  type FiringRecord,
  type PauseRecord,
  type ScheduleEvent,
  type SchedulePromise,
} from './schedule.ts'

const PROMISE: SchedulePromise = { schedule: 's', everyMs: 1000, isAligned: false, isComplete: true }
const SECOND = 1_000_000

const firing = (time: number, id: string, sentAt: number = time): FiringRecord => ({
  type: 'firing',
  schedule: 's',
  id,
  time,
  sentAt,
})

const PAUSE: PauseRecord = { type: 'pause', schedule: 's', from: 1000, until: 5000 }
const DONE: ScheduleEvent = { type: 'done', schedule: 's', time: 5, from: 3000 }
/** The calendar time at which a program has seen so many milliseconds. */
const after = (ms: number): number => (EPOCH + ms) * 1000

const check = (history: readonly ScheduleEvent[], promise: Partial<SchedulePromise> = {}): string =>
  checkSchedules(history, [{ ...PROMISE, ...promise }]).join('\n')

describe('checkSchedules accepts', () => {
  test('checkSchedules accepts one message for each time, even if it is delivered twice', () => {
    expect(check([firing(5, 'a'), firing(5, 'a'), firing(5 + SECOND, 'b')])).toBe('')
  })

  test('checkSchedules accepts skipped times if the schedule need not be complete', () => {
    expect(check([firing(5, 'a'), firing(5 + 3 * SECOND, 'b')], { isComplete: false })).toBe('')
  })

  test('checkSchedules accepts a time that passed less than a second before the schedule was resumed', () => {
    expect(check([PAUSE, firing(after(4500), 'a')])).toBe('')
  })
})

test('checkSchedules excuses one new grid for each correction of the calendar, and a `sentAt` that it has moved', () => {
  const judge = (history: readonly ScheduleEvent[]): string => checkSchedules(history, [PROMISE], [-3]).join('\n')
  expect(judge([firing(5, 'a', 2), firing(6, 'b')])).toBe('')
  expect(judge([firing(5, 'a'), firing(6, 'b'), firing(7, 'c')])).toMatch(/for 7, which is none of its times/)
  expect(judge([firing(5, 'a', 1)])).toMatch(/fired at 1 for 5/)
})

describe('checkSchedules reports', () => {
  const cases: readonly (readonly [string, RegExp, ScheduleEvent[], Partial<SchedulePromise>])[] = [
    ['a time that fires twice', /fired twice/, [firing(5, 'a'), firing(5, 'b')], {}],
    ['a message for two times', /delivered for 5 and/, [firing(5, 'a'), firing(5 + SECOND, 'a')], {}],
    ['a skipped time', /did not fire between/, [firing(5, 'a'), firing(5 + 2 * SECOND, 'b')], {}],
    ['a firing between its times', /none of its times/, [firing(5, 'a'), firing(6, 'b')], {}],
    ['a cron that fires between its times', /none of its times/, [firing(5, 'a')], { isAligned: true }],
    ['a firing before its time', /fired at 4 for 5/, [firing(5, 'a', 4)], {}],
    ['a second firing of a single time', /none of its times/, [firing(5, 'a'), firing(6, 'b')], { everyMs: Infinity }],
    ['a firing for a time during a pause', /was paused from/, [PAUSE, firing(after(3000), 'a')], {}],
    [
      'a message that is sent while the last one is not done',
      /for 5 was not done/,
      [firing(5, 'a'), firing(5 + SECOND, 'b', (EPOCH + 2000) * 1000), DONE],
      { isExclusive: true },
    ],
    ['a schedule that never fires', /never fired/, [], {}],
  ]
  test.each(cases)('after a simulation, the checker of schedules reports %s', (_, reason, history, promise) => {
    expect(check(history, promise)).toMatch(reason)
  })
})
