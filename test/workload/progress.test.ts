import { expect, test } from 'vitest'
import { judgeProgress, type TimedCall } from './progress.ts'

const UNTIL = 1000

function calls(program: string, ...times: number[]): TimedCall[] {
  return times.map((ms) => ({ program, kind: 'write', began: 100, ended: 100 + ms, error: undefined }))
}

const USUAL = calls('a', 9, 10, 11)

test('calls may take three times their usual time, and no longer', () => {
  expect(judgeProgress(USUAL, calls('a', 30, 30, 30), UNTIL)).toEqual([])
  expect(judgeProgress(USUAL, calls('a', 10, 31, 31), UNTIL)).toEqual(['write takes 31.0 ms instead of 10.0'])
})

test('fast programs do not hide a slow one', () => {
  expect(judgeProgress(USUAL, [...calls('a', 10, 10, 10), ...calls('b', 40)], UNTIL)).toEqual([
    'the fastest write of b takes 40.0 ms instead of 10.0',
  ])
})

test.each([{ error: 'TIMEOUT' }, { ended: undefined }, { ended: UNTIL + 1 }])(
  'a single call fails with %o',
  (fault) => {
    const judged = [...calls('a', 10, 10), ...calls('a', 10).map((call) => ({ ...call, ...fault }))]
    expect(judgeProgress(USUAL, judged, UNTIL)[0]).toBe('1 calls have failed')
  },
)

test('a kind of call that nobody has made is a fault', () => {
  expect(judgeProgress(USUAL, [], UNTIL)).toHaveLength(1)
})
