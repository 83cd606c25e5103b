/** Repeats a call after transient failures, with growing pauses. The caller only says which errors are transient. */

import { Backoff, type Pauses } from '../base/backoff.ts'
import { isTroupeError } from '../base/error.ts'
import type { Random } from '../base/random.ts'
import type { TimePorts } from '../base/time.ts'
import { pauseUnlessAborted } from './pause.ts'

export interface RetryPorts extends TimePorts {
  readonly random: Pick<Random, 'next'>
}

export interface RetryPolicy extends Pauses {
  /** Whether another attempt may follow this error. Return false for a write that may have taken effect. */
  readonly isTransient: (error: unknown) => boolean
}

/**
 * Calls `attempt` until it succeeds, its error is not transient, or the signal aborts. The first attempt begins at
 * once, and none begins after the abort. An abort never hides `OUTCOME_UNKNOWN`.
 */
export async function retry<Result>(
  ports: RetryPorts,
  policy: RetryPolicy,
  signal: AbortSignal,
  attempt: () => Promise<Result>,
): Promise<Result> {
  let backoff: Backoff | undefined
  let last: unknown
  while (!signal.aborted) {
    try {
      return await attempt()
    } catch (error) {
      if (signal.aborted && !isTroupeError(error, 'OUTCOME_UNKNOWN')) break
      if (signal.aborted || !policy.isTransient(error)) throw error
      last = error
    }
    backoff ??= new Backoff(policy, ports.random)
    await pauseUnlessAborted(ports, backoff.next(), signal)
  }
  throw reasonOf(signal.reason, last)
}

/** Returns the error of a call that gives up. The last failure takes the place of a timeout, because it says more. */
export function reasonOf(reason: unknown, lastFailure: unknown): unknown {
  return lastFailure !== undefined && isTroupeError(reason, 'TIMEOUT') ? lastFailure : reason
}

/** Whether a call had no effect, and may succeed later without any other change. */
export function isRetryable(error: unknown): boolean {
  return isTroupeError(error) && error.retryable
}
