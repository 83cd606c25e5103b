/** Lets scans and transactions wait while a conversion fills a hash map. Calls on one key wait in the `SendQueue`. */

import { Backoff } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import { pause } from '../../../call/pause.ts'
import type { RetryPorts } from '../../../call/retry.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { PAUSES } from '../route/retry-timer.ts'

/** Repeats the whole call, so that a transaction holds no keys of other maps while it waits. */
export async function whenFilled<Options extends CallOptions, Result>(
  ports: RetryPorts,
  options: Options,
  call: (options: Options) => Promise<Result>,
): Promise<Result> {
  const { signal, timeout = DEFAULT_TIMEOUT_MS } = options
  const deadline = ports.clock.now() + timeout
  let backoff: Backoff | undefined
  for (let left = timeout; ;) {
    try {
      return await call(backoff === undefined ? options : { ...options, timeout: left })
    } catch (error) {
      if (!isTroupeError(error, 'OVERLOADED') || error.details.isFilling !== true) throw error
      backoff ??= new Backoff(PAUSES, ports.random)
      await pause(ports, Math.min(backoff.next(), deadline - ports.clock.now()), signal)
      left = timeLeft(deadline, ports.clock.now())
      // A commit that has no time for its answer would end with an unknown outcome.
      if (left < PAUSES.longestMs) throw new TroupeError('TIMEOUT', error.message)
    }
  }
}
