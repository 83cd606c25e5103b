/** Ends the calls of a driver: when their signal aborts, when their timeout passes, and when the driver closes. */

import { setMaxListeners } from 'node:events'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, LONGEST_TIMER_MS } from '../../base/time.ts'
import { Aborts, JoinedSignal } from '../../call/aborts.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import { type PendingCall, PendingCalls } from './pending-calls.ts'

interface Watched extends PendingCall {
  readonly late: string
  readonly end: (reason: unknown) => void
}

export class Calls {
  readonly #watched = new PendingCalls<Watched>({
    late: (call) => this.#giveUp(call, new TroupeError('TIMEOUT', call.late)),
    aborted: (call) => this.#giveUp(call, call.signal?.reason),
  })
  readonly #aborts = new Aborts<() => void>((aborted) => aborted())
  readonly #closing = new AbortController()

  constructor() {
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

  /**
   * Runs a call. Its signal aborts when that of the caller does, when the timeout passes, and when the driver closes.
   *
   * @param late the message of the error when the timeout has passed
   */
  async run<Result>(
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
    call: (signal: AbortSignal) => Promise<Result>,
    late: string,
  ): Promise<Result> {
    const end = this.follow(signal)
    const expire = (): void => end.abort(new TroupeError('TIMEOUT', late))
    const timer = Number.isFinite(timeout) ? setTimeout(expire, Math.min(timeout, LONGEST_TIMER_MS)) : undefined
    try {
      return await call(end.signal)
    } finally {
      clearTimeout(timer)
      end.release()
    }
  }

  /**
   * Calls `end` where `run` would abort its signal, and is much cheaper. Returns a function to call when the call is
   * over. Throws if the call must not begin.
   */
  watch(
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
    end: (reason: unknown) => void,
    late: string,
  ): () => void {
    signal?.throwIfAborted()
    this.throwIfClosed()
    const call = { dueAt: performance.now() + timeout, signal, late, end }
    this.#watched.add(call)
    return () => void this.#watched.delete(call)
  }

  /**
   * Waits for work that takes no signal. Rejects where `run` would abort its signal, and is much cheaper.
   *
   * @param gaveUp called if the wait ends before the work
   */
  async wait<Result>(
    options: CallOptions,
    work: () => Promise<Result>,
    late: string,
    gaveUp?: (reason: unknown) => void,
  ): Promise<Result> {
    let leave = (): void => undefined
    try {
      return await new Promise<Result>((resolve, reject) => {
        const giveUp = (reason: unknown): void => {
          reject(reason)
          gaveUp?.(reason)
        }
        leave = this.watch(options, giveUp, late)
        work().then(resolve, reject)
      })
    } finally {
      leave()
    }
  }

  /** Returns a signal that aborts when `signal` does, or when the driver closes. Throws if that has happened. */
  follow(signal: AbortSignal | undefined): JoinedSignal {
    signal?.throwIfAborted()
    this.throwIfClosed()
    const joined = new JoinedSignal(this.#aborts, [signal, this.#closing.signal])
    // One call can make many requests at once, such as one for each topic.
    setMaxListeners(0, joined.signal)
    return joined
  }

  close(): void {
    this.#closing.abort(closed())
    for (const call of this.#watched) this.#giveUp(call, this.closing.reason)
    this.#watched.stop()
  }

  #giveUp(call: Watched, reason: unknown): void {
    if (this.#watched.delete(call)) call.end(reason)
  }
}

/** Waits for a promise, but not longer than until the signal aborts. */
export async function orAborted<Result>(promised: Promise<Result>, signal: AbortSignal): Promise<Result> {
  // Handle a later rejection here: if the signal aborts first, nobody else does.
  promised.catch(() => {})
  signal.throwIfAborted()
  let abort = (): void => {}
  const aborted = new Promise<never>((_, reject) => {
    abort = () => reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
  })
  try {
    return await Promise.race([aborted, promised])
  } finally {
    signal.removeEventListener('abort', abort)
  }
}
