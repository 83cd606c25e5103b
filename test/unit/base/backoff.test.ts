import { expect, test } from 'vitest'
import { Backoff, pauseLength } from '../../../src/base/backoff.ts'
import { SeededRandom } from '../../../src/base/random.ts'

const PAUSES = { firstMs: 10, longestMs: 100 }

test('pauses double up to the longest, however many attempts fail', () => {
  expect([0, 1, 2, 3, 4, 5000].map((earlier) => pauseLength(PAUSES, earlier))).toEqual([10, 20, 40, 80, 100, 100])
  expect(pauseLength({ ...PAUSES, growth: 1.5 }, 2)).toBe(22.5)
})

test('pauses that begin with 0 stay 0, however many attempts fail', () => {
  expect(pauseLength({ ...PAUSES, firstMs: 0 }, 5000)).toBe(0)
})

test('the jitter shortens a pause by at most half, and a success makes the next pause short', () => {
  const backoff = new Backoff(PAUSES, { next: () => 0 })
  expect([backoff.next(), backoff.next(), backoff.next()]).toEqual([5, 10, 20])
  backoff.reset()
  expect(backoff.next()).toBe(5)
})

test('programs that fail together pause for different times', () => {
  const pauses = Array.from({ length: 100 }, (_, seed) => new Backoff(PAUSES, new SeededRandom(seed)).next())
  expect(new Set(pauses).size).toBe(100)
  expect(Math.min(...pauses)).toBeGreaterThanOrEqual(5)
  expect(Math.max(...pauses)).toBeLessThan(10)
})
