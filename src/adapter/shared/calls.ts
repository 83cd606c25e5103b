/** Ends the calls of a driver: when their signal aborts, when their timeout passes, and when the driver closes. */

import { setMaxListeners } from 'node:events'
import { performance } from 'node:perf_hooks'
import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { atDeadline, timeLeft } from '../../call/deadlines.ts'
import { type PendingCall, PendingCalls } from '../../call/pending-calls.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import { BACKGROUND_TIME, REAL_TIME } from './time.ts'

interface Watched extends PendingCall {
  readonly late: string
  readonly end: (reason: unknown) => void
}

export class Calls {
  readonly #watched = new PendingCalls<Watched>(BACKGROUND_TIME, (call, isLate) =>
    call.end(isLate ? new TroupeError('TIMEOUT', call.late) : call.signal?.reason),
  )
  readonly #closing = new AbortController()
  readonly #late: string

  /** @param late the message of the error when a timeout has passed, unless the call has its own */
  constructor(late = 'the engine did not answer within the `timeout` of the call: check it, or allow more time') {
    this.#late = late
    // Each call that is under way listens to this signal, so Node must not warn of many listeners.
    setMaxListeners(0, this.#closing.signal)
  }

  /** Aborts when the driver closes. */
  get closing(): AbortSignal {
    return this.#closing.signal
  }

  throwIfClosed(): void {
    this.#closing.signal.throwIfAborted()
  }

  /** Runs a call. Its signal aborts when that of the caller does, when the timeout passes, and when the driver closes. */
  async run<Result>(
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
    call: (signal: AbortSignal) => Promise<Result>,
    late: string = this.#late,
  ): Promise<Result> {
    const end = this.follow(signal)
    const expire = (): void => end.abort(new TroupeError('TIMEOUT', late))
    const timer = Number.isFinite(timeout) ? atDeadline(REAL_TIME, performance.now() + timeout, expire) : undefined
    try {
      return await call(end.signal)
    } finally {
      timer?.cancel()
      end.release()
    }
  }

  /**
   * Waits for work that takes no signal. Rejects where `run` would abort its signal, and is much cheaper.
   *
   * @param gaveUp called if the wait ends before the work
   */
  async wait<Result>(
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
    work: () => Promise<Result>,
    late: string,
    gaveUp?: (reason: unknown) => void,
  ): Promise<Result> {
    signal?.throwIfAborted()
    this.throwIfClosed()
    let call: Watched | undefined
    try {
      return await new Promise<Result>((resolve, reject) => {
        const end = (reason: unknown): void => {
          reject(reason)
          gaveUp?.(reason)
        }
        call = { signal, late, end, deadline: 0, deadlineList: undefined, earlier: undefined, later: undefined }
        this.#watched.add(call, timeout)
        work().then(resolve, reject)
      })
    } finally {
      if (call !== undefined) this.#watched.remove(call)
    }
  }

  /** Returns a signal that aborts when `signal` does, or when the driver closes. Throws if that has happened. */
  follow(signal: AbortSignal | undefined): JoinedSignal {
    signal?.throwIfAborted()
    this.throwIfClosed()
    const joined = new JoinedSignal([signal, this.#closing.signal])
    // One call can make many requests at once, such as one for each topic.
    setMaxListeners(0, joined.signal)
    return joined
  }

  close(): void {
    this.#closing.abort(closed())
    for (const call of this.#watched.clear()) call.end(this.closing.reason)
  }
}

/** Returns a function that gives the options of a call with the rest of its timeout. */
export function countdown(options: CallOptions): () => CallOptions {
  const end = performance.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
  return () => ({ ...options, timeout: timeLeft(end, performance.now()) })
}
