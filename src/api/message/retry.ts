/** Retry policies decide when a failed message is tried again. */

import { badArgument, LONGEST_MS, refuseUnknownOptions } from '../../base/argument.ts'
import { pauseLength } from '../../base/backoff.ts'
import { RETRY_HEADER } from '../../base/binary/headers.ts'
import { checkedDuration, type Duration, millisOf } from '../../base/duration.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type { Delivery } from '../../contract/contract.ts'
import { backoffOf } from '../../contract/convention/attempts.ts'
import { endOfCall, isPromise, within } from '../data/waiting.ts'

/**
 * A retry policy: a function that decides what follows a failed attempt. It returns the time until the next
 * one, or `'reject'` to turn the message into a dead letter at once. `attempt` is 1 after the first failure.
 *
 * Your own policy can treat some errors itself and pass the others to a policy of Troupe, such as `exponentialDelay`. A
 * policy may be asynchronous, and then has 10 s to answer. If it throws or returns anything else, the delay is 1 s after
 * the first failure, and doubles with each further one up to an hour.
 *
 * @example
 * const backoff = exponentialDelay({ first: '1s', most: '1m' })
 * defineQueue('mail', { retry: (error, attempt, random) => (error instanceof BadAddress ? 'reject' : backoff(error, attempt, random)) })
 */
export type RetryPolicy<Time = Millis> = (error: unknown, attempt: number, random: Random) => Time | 'reject'

/** Options of all retry policies. */
export interface JitterOptions {
  /**
   * The share of each delay that is random, from 0 (the default) to 1. With 0.2 a delay has 80 to 100 % of its length.
   */
  readonly jitter?: number
}

/** Options of {@link linearDelay}. */
export interface LinearDelayOptions extends JitterOptions {
  /** The longest delay. Default: an hour. */
  readonly most?: Duration
}

/** Options of {@link exponentialDelay}. */
export interface ExponentialDelayOptions extends LinearDelayOptions {
  /** The first delay. Default `'1s'`. */
  readonly first?: Duration
  /** The factor by which each delay is longer than the previous one. Default 2. */
  readonly factor?: number
}

const JITTER_OPTIONS: ReadonlySet<string> = new Set(['jitter'])
const BACKOFF_OPTIONS: ReadonlySet<string> = new Set(['first', 'factor', 'most', 'jitter'])
const HOUR_MS: Millis = 3_600_000

/**
 * A retry policy that waits for the same time before each attempt.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed delay or option
 * @example
 * defineQueue('mail', { retry: fixedDelay('5s') })
 */
export function fixedDelay(delay: Duration, options: JitterOptions = {}): RetryPolicy {
  const delayMs = checkedDuration('delay', delay)
  return policy(() => delayMs, options)
}

/**
 * A retry policy that waits `step` longer before each further attempt.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed delay or option
 * @example
 * defineQueue('mail', { retry: linearDelay('5s', { most: '1m' }) })
 */
export function linearDelay(step: Duration, { most = HOUR_MS, ...options }: LinearDelayOptions = {}): RetryPolicy {
  const stepMs = checkedDuration('step', step)
  const mostMs = checkedDuration('most', most)
  return policy((attempt) => Math.min(mostMs, stepMs * attempt), options)
}

/**
 * A retry policy that multiplies the delay by a factor after each failure: by default 1, 2, 4 … seconds.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed delay or option
 * @example
 * defineQueue('mail', { retry: exponentialDelay({ first: '500ms', most: '10m', jitter: 0.2 }) })
 */
export function exponentialDelay({
  first = 1000,
  factor = 2,
  most = HOUR_MS,
  ...options
}: ExponentialDelayOptions = {}): RetryPolicy {
  const firstMs = checkedDuration('first', first)
  const mostMs = checkedDuration('most', most)
  if (!(typeof factor === 'number' && factor >= 1)) throw badArgument('factor', 'a number of at least 1', factor)
  return policy((attempt) => pauseLength({ firstMs, longestMs: mostMs, growth: factor }, attempt - 1), options)
}

/** Makes a policy answer in milliseconds, because applications compute with the answers of a definition's `retry`. */
export function inMillis(policyOf: RetryPolicy<Duration>): RetryPolicy {
  return (error, attempt, random) => {
    const answer = policyOf(error, attempt, random)
    return typeof answer !== 'string' || answer === 'reject' ? answer : millisOf(answer)
  }
}

/**
 * Asks a retry policy. If the policy fails or does not answer, a default delay applies, so that the message is tried
 * again.
 */
export async function decide(
  policyOf: RetryPolicy<Duration>,
  error: unknown,
  attempt: number,
  parts: TimePorts & { readonly random: Random },
): Promise<Millis | 'reject'> {
  try {
    const answer: unknown = policyOf(error, attempt, parts.random)
    const decision = isPromise(answer) ? await within(answer, 'the retry policy', endOfCall(parts, {}), parts) : answer
    if (decision === 'reject') return decision
    const delay = millisOf(decision)
    if (!Number.isNaN(delay)) return Math.min(LONGEST_MS, Math.max(0, delay))
  } catch {
    // The code below treats a policy that fails like one with an invalid answer.
  }
  return pauseLength({ firstMs: 1000, longestMs: HOUR_MS }, attempt - 1)
}

/** Decides about a failed message. Its own backoff replaces the delay of the policy. */
export async function decideFor(
  { attempt, headers }: Pick<Delivery, 'attempt' | 'headers'>,
  policyOf: RetryPolicy,
  error: unknown,
  parts: TimePorts & { readonly random: Random },
): Promise<Millis | 'reject'> {
  const decision = await decide(policyOf, error, attempt, parts)
  const header = headers[RETRY_HEADER]
  if (decision === 'reject' || header === undefined) return decision
  return backoffOf(header, attempt, parts.random.next()) ?? decision
}

/** Checks the backoff of a message, and writes it as the value of `RETRY_HEADER`. */
export function backoffHeader(retry: Duration | ExponentialDelayOptions): string {
  if (typeof retry === 'number' || typeof retry === 'string') {
    const retryMs = checkedDuration('retry', retry)
    return backoffHeader({ first: retryMs, factor: 1, most: retryMs })
  }
  if (typeof retry !== 'object' || retry === null)
    throw badArgument('retry', 'a duration or `{ first, factor, most, jitter }`, which travel with the message', retry)
  refuseUnknownOptions('retry', retry, BACKOFF_OPTIONS)
  // The policy checks the numbers.
  exponentialDelay(retry)
  const { first = 1000, factor = 2, most = HOUR_MS, jitter = 0 } = retry
  return `${Math.ceil(millisOf(first))} ${Math.min(factor, LONGEST_MS)} ${Math.ceil(millisOf(most))} ${Number(jitter.toFixed(3))}`
}

/**
 * Makes a retry policy.
 *
 * @param options the remaining options, which may contain unknown ones
 */
function policy(delayOf: (attempt: number) => Millis, options: JitterOptions): RetryPolicy {
  refuseUnknownOptions('a retry policy', options, JITTER_OPTIONS)
  const { jitter = 0 } = options
  if (!(typeof jitter === 'number' && jitter >= 0 && jitter <= 1))
    throw badArgument('jitter', 'a number from 0 to 1', jitter)
  return (_error, attempt, random) => {
    const delay = delayOf(attempt)
    return jitter === 0 ? delay : delay * (1 - jitter * random.next())
  }
}
