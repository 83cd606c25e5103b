import { expect, test } from 'vitest'
import { TroupeError } from '../../../src/base/error.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import { isOutage, isRetryable, retry, retryDelay } from '../../../src/call/retry.ts'
import { VirtualTime } from '../native/client/world.ts'

const POLICY = { firstMs: 20, longestMs: 80, isTransient: isRetryable }
const UNREACHABLE = new TroupeError('UNREACHABLE', 'no server')
const TIMEOUT = new TroupeError('TIMEOUT', 'late')

/** Retries an attempt, and notes when each one begins. */
function start(attempt: (count: number) => Promise<string>, draw = 1) {
  const time = new VirtualTime()
  const end = new AbortController()
  const times: number[] = []
  const ports = { clock: time, scheduler: time, random: { next: () => draw } }
  const result = retry(ports, POLICY, end.signal, () => attempt(times.push(time.now()))).catch((error) => error)
  return { time, end, times, result }
}

test.each([
  [1, [0, 20, 60, 140, 220]],
  [0, [0, 10, 30, 70, 110]],
])('pauses double up to their limit, and a random draw of %d scales them', async (draw, expected) => {
  const { time, times, result } = start(async (count) => (count < 5 ? Promise.reject(UNREACHABLE) : 'done'), draw)
  expect(await time.until(result)).toBe('done')
  expect(times).toEqual(expected)
})

test('an error that is not transient ends the call after one attempt', async () => {
  const unclear = new TroupeError('OUTCOME_UNKNOWN', 'no answer')
  const { time, times, result } = start(() => Promise.reject(unclear))
  expect([await time.until(result), times]).toEqual([unclear, [0]])
})

test.each([
  ['a timeout reports the last failure', TIMEOUT, UNREACHABLE],
  ['another abort reports its reason', 'stop', 'stop'],
])('%s, and no attempt follows it', async (_, reason, expected) => {
  const { time, end, times, result } = start(() => Promise.reject(UNREACHABLE))
  await time.advance(30)
  end.abort(reason)
  expect(await time.until(result)).toBe(expected)
  expect(times).toEqual([0, 20])
})

test('a timeout does not hide that the last attempt may have taken effect', async () => {
  const unclear = new TroupeError('OUTCOME_UNKNOWN', 'no answer')
  const { time, end, result } = start(async (count) => {
    if (count === 1) throw UNREACHABLE
    end.abort(TIMEOUT)
    throw unclear
  })
  expect(await time.until(result)).toBe(unclear)
})

test('programs pause for different times, which a seed repeats, and never for more than 200 ms', () => {
  const delaysOf = (seed: number): number[] => {
    const random = new SeededRandom(seed)
    return [0, 1, 2, 3, 5000].map((failures) => retryDelay({ random }, failures))
  }
  expect(delaysOf(1)).toEqual(delaysOf(1))
  expect(new Set([...delaysOf(1), ...delaysOf(2)]).size).toBe(10)
  expect(Math.max(...delaysOf(1))).toBeLessThanOrEqual(200)
})

test('a full queue or a held lock is no outage', () => {
  const codes = ['NO_QUORUM', 'FULL', 'LOCKED', 'OUTCOME_UNKNOWN'] as const
  expect(codes.filter((code) => isOutage(new TroupeError(code, '')))).toEqual(['NO_QUORUM', 'OUTCOME_UNKNOWN'])
})
