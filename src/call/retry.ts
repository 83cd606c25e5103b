/** Repeats a call after transient failures, with growing pauses. The caller only says which errors are transient. */

import { type Pauses, pauseLength, withJitter } from '../base/backoff.ts'
import { isTroupeError } from '../base/error.ts'
import type { Random } from '../base/random.ts'
import type { Millis, TimePorts } from '../base/time.ts'
import { pauseUnlessAborted } from './pause.ts'

export interface RetryPorts extends TimePorts {
  readonly random: Pick<Random, 'next'>
}

export interface RetryPolicy extends Pauses {
  /** Whether another attempt may follow this error. Return false for a write that may have taken effect. */
  readonly isTransient: (error: unknown) => boolean
}

/** The pauses of work that a caller waits for. They stay short, so that it goes on soon after a failover. */
export const SHORT_PAUSES: Pauses = { firstMs: 50, longestMs: 200 }
/** The pauses of work in the background. */
export const LONG_PAUSES: Pauses = { firstMs: 250, longestMs: 1000 }
/** The policy for a call that does no harm if it takes effect twice. */
export const IDEMPOTENT: RetryPolicy = { ...SHORT_PAUSES, isTransient }

/**
 * Calls `attempt` until it succeeds, its error is not transient, or the signal aborts. The first attempt begins at
 * once, and none begins after the abort. An abort never hides `OUTCOME_UNKNOWN`.
 */
export async function retry<Result>(
  ports: RetryPorts,
  policy: RetryPolicy,
  signal: AbortSignal | undefined,
  attempt: () => Promise<Result>,
): Promise<Result> {
  let last: unknown
  for (let failures = 0; !signal?.aborted; failures++) {
    try {
      return await attempt()
    } catch (error) {
      if (signal?.aborted && !isTroupeError(error, 'OUTCOME_UNKNOWN')) break
      if (signal?.aborted || !policy.isTransient(error)) throw error
      last = error
    }
    await pauseUnlessAborted(ports, retryDelay(ports, failures, policy), signal)
  }
  throw reasonOf(signal?.reason, last)
}

/** The pause after a failure that follows so many earlier ones, with jitter. It suits loops that `retry` cannot run. */
export function retryDelay(
  { random }: Pick<RetryPorts, 'random'>,
  earlier: number,
  pauses: Pauses = SHORT_PAUSES,
): Millis {
  return withJitter(pauseLength(pauses, earlier), random)
}

/** Returns the error of a call that gives up. The last failure takes the place of a timeout, because it says more. */
export function reasonOf(reason: unknown, lastFailure: unknown): unknown {
  return lastFailure !== undefined && isTroupeError(reason, 'TIMEOUT') ? lastFailure : reason
}

/** Whether a call had no effect, and may succeed later without any other change. */
export function isRetryable(error: unknown): boolean {
  return isTroupeError(error) && error.retryable
}

/** Whether the engine was unreachable, overloaded or silent. The `outcome` says if the call may have had its effect. */
export function isOutage(error: unknown): boolean {
  return isTroupeError(error, 'NO_QUORUM', 'UNREACHABLE', 'OVERLOADED', 'TIMEOUT', 'OUTCOME_UNKNOWN')
}

/** Like `isRetryable`, but the call may have had its effect. Besides outages, this covers refusals such as `FULL`. */
export function isTransient(error: unknown): boolean {
  return isTroupeError(error) && (error.retryable || error.outcome === 'unknown')
}
