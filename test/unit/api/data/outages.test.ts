import { expect, test } from 'vitest'
import { retryOutages } from '../../../../src/api/data/waiting.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { CallOptions } from '../../../../src/contract/contract.ts'
import { VirtualTime } from '../../native/client/world.ts'

/** Starts a call that fails with an error until a time, and then resolves with the time. */
function start(until: number, options: CallOptions = {}, error = new TroupeError('NO_QUORUM', 'no leader')) {
  const time = new VirtualTime()
  const ports = { clock: time, scheduler: time, random: new SeededRandom(until) }
  const result = retryOutages(ports, options, async () => (time.now() < until ? Promise.reject(error) : time.now()))
  return { time, result: result.catch(({ code }) => code) }
}

test.each([10, 700, 5000])('a call goes on within 200 ms after an outage of %i ms', async (until) => {
  const { time, result } = start(until)
  expect(await time.until(result)).toBeLessThanOrEqual(until + 200)
})

test('a write that may have taken effect is not repeated', async () => {
  const { time, result } = start(10, {}, new TroupeError('OUTCOME_UNKNOWN', 'no answer'))
  expect(await time.until(result)).toBe('OUTCOME_UNKNOWN')
})

test('a wait that its signal ends during an outage reports the reason of the signal', async () => {
  const end = new AbortController()
  const { time, result } = start(5000, { signal: end.signal })
  await time.advance(300)
  end.abort(new TroupeError('TIMEOUT', 'the latch did not open'))
  expect(await time.until(result)).toBe('TIMEOUT')
})
