/** Waits on behalf of a call, until it times out or is aborted, and repeats calls during an outage. */

import { type Outcome, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type TimePorts } from '../../base/time.ts'
import { JoinedSignal, onAbort } from '../../call/aborts.ts'
import { atDeadline, timeLeft } from '../../call/deadlines.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { isOutage, isRetryable, type RetryPorts, retry, SHORT_PAUSES } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'

/** The signal and the deadline of a call, which can end it early. */
export interface CallEnd {
  readonly signal?: AbortSignal | undefined
  readonly deadline?: Millis
  /** The outcome that a `TIMEOUT` reports; default `'failed'`. */
  readonly outcome?: Outcome
}

export function endOfCall(
  { clock }: Pick<TimePorts, 'clock'>,
  { signal, timeout }: CallOptions,
): CallEnd & { readonly deadline: Millis } {
  return { signal, deadline: clock.now() + (timeout ?? DEFAULT_TIMEOUT_MS) }
}

/**
 * Settles as `promised` does, or rejects with `TIMEOUT` or the signal's reason when the call ends first. The work behind
 * `promised` goes on.
 *
 * @param what the subject of the error message, such as `the retry policy`
 */
export function within<Result>(
  promised: PromiseLike<Result>,
  what: string,
  { signal, deadline, outcome = 'failed' }: CallEnd,
  parts: TimePorts,
): Promise<Result> {
  if (signal === undefined && deadline === Number.POSITIVE_INFINITY) return Promise.resolve(promised)
  return new Promise((resolve, reject) => {
    const end = <Value>(settle: (value: Value) => void, value: Value): void => {
      timer?.cancel()
      leave?.()
      settle(value)
    }
    const fail = (error: unknown): void => end(reject, error)
    const late = (): void => {
      const message = `${what} did not finish within the \`timeout\` of the call: allow more time`
      fail(new TroupeError('TIMEOUT', message, { outcome }))
    }
    const timer = deadline === undefined ? undefined : atDeadline(parts, deadline, late)
    const leave = signal && onAbort(signal, () => fail(signal.reason))
    if (signal?.aborted === true) fail(signal.reason)
    Promise.resolve(promised).then((result) => end(resolve, result), fail)
  })
}

/** Waits for `promised`, then calls `use` with its value and with the remaining time as `timeout`. */
export async function afterwards<Value, Options extends CallOptions, Result>(
  { promised, what }: { readonly promised: PromiseLike<Value>; readonly what: string },
  options: Options,
  parts: TimePorts,
  use: (value: Value, options: Options) => Promise<Result>,
): Promise<Result> {
  const end = endOfCall(parts, options)
  const value = await within(promised, what, end, parts)
  return use(value, { ...options, timeout: timeLeft(end.deadline, parts.clock.now()) })
}

/**
 * Repeats `call` while it fails because of an outage or an overload, until `timeout` has passed or the signal aborts.
 * `call` receives the remaining time. Without a `timeout` it is repeated without end.
 */
export function retryOutages<Result>(
  parts: RetryPorts,
  { signal, timeout = Number.POSITIVE_INFINITY }: CallOptions,
  call: (options: CallOptions) => Promise<Result>,
): Promise<Result> {
  const deadline = parts.clock.now() + timeout
  const signalled = signal === undefined ? {} : { signal }
  const isTransient = (error: unknown): boolean =>
    isOutage(error) && isRetryable(error) && parts.clock.now() + SHORT_PAUSES.longestMs < deadline
  const attempt = (): Promise<Result> => call({ ...signalled, timeout: Math.max(1, deadline - parts.clock.now()) })
  return retry(parts, { ...SHORT_PAUSES, isTransient }, signal, attempt).catch((error: unknown) => {
    // A wait that its caller has ended reports the reason, and not an earlier outage.
    throw signal?.aborted === true && isRetryable(error) ? signal.reason : error
  })
}

/** Settles as `promised` does, but resolves with undefined after `duration`, or when `signal` aborts. */
export async function waitAtMost<Result>(
  parts: TimePorts,
  duration: Millis,
  promised: Promise<Result>,
  signal?: AbortSignal,
): Promise<Result | undefined> {
  const over = new JoinedSignal([signal])
  try {
    return await Promise.race([promised, pauseUnlessAborted(parts, duration, over.signal).then(() => undefined)])
  } finally {
    // Without a reason, the signal would build an error.
    over.abort(null)
    over.release()
  }
}

export function isPromise<Value>(value: Value | PromiseLike<Value>): value is PromiseLike<Value> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function'
}
