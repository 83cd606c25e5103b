/**
 * Ends waiting calls when their timeout passes or their signal aborts. One timer serves all calls, and none needs an
 * `AbortController`, which costs more than a whole call of a fast broker.
 */

import { performance } from 'node:perf_hooks'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { TurnoverSet } from '../../base/collection/turnover.ts'
import { LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import { Aborts } from '../../call/aborts.ts'
import { graceAfter } from '../../call/deadlines.ts'

export interface PendingCall {
  /** When the call is late, by `performance.now()`. */
  readonly dueAt: Millis
  readonly signal?: AbortSignal | undefined
}

/** Both functions must delete the call. */
export interface PendingHandler<Call> {
  late(call: Call): void
  /** Needed only for calls with a signal. */
  aborted?(call: Call): void
  /** Whether a late call gets no time for its reply. A lease must end on time, because others may take it. */
  readonly isExact?: true
}

export class PendingCalls<Call extends PendingCall> {
  readonly #calls = new TurnoverSet<Call>()
  readonly #handler: PendingHandler<Call>
  readonly #aborts: Aborts<Call>
  #timer: NodeJS.Timeout | undefined
  #timerAt: Millis = Number.POSITIVE_INFINITY

  constructor(handler: PendingHandler<Call>) {
    this.#handler = handler
    this.#aborts = new Aborts((call) => handler.aborted?.(call))
  }

  get size(): number {
    return this.#calls.size
  }

  has(call: Call): boolean {
    return this.#calls.has(call)
  }

  /** Adds a call. Add it again when its `dueAt` has changed. */
  add(call: Call): void {
    this.#calls.add(call)
    if (call.signal !== undefined) this.#aborts.add(call, call.signal)
    this.#wakeAt(call.dueAt)
  }

  /** Returns false if the call was deleted before. */
  delete(call: Call): boolean {
    if (!this.#calls.delete(call)) return false
    if (call.signal !== undefined) this.#aborts.remove(call, call.signal)
    return true
  }

  /** Yields the calls, oldest first. */
  [Symbol.iterator](): Iterator<Call> {
    return this.#calls[Symbol.iterator]()
  }

  /** Cancels the timer, which would keep the owner in memory. The next `add` sets it again. */
  stop(): void {
    clearTimeout(this.#timer)
    this.#timerAt = Number.POSITIVE_INFINITY
  }

  #wakeAt(at: Millis): void {
    if (at >= this.#timerAt) return
    clearTimeout(this.#timer)
    this.#timerAt = at
    const left = Math.max(0, at - performance.now())
    this.#timer = setTimeout(() => this.#readFirst(), Math.min(left, LONGEST_TIMER_MS)).unref()
  }

  /** Reads waiting replies before calls expire, because timers run before input after a blocked event loop. */
  #readFirst(): void {
    const now = performance.now()
    const expire = (): void => void setImmediate(() => this.#expire(now))
    if (this.#handler.isExact) this.#expire(now)
    else this.#timer = setTimeout(expire, graceAfter(this.#timerAt, now)).unref()
  }

  #expire(now: Millis): void {
    this.#timerAt = Number.POSITIVE_INFINITY
    let next = Number.POSITIVE_INFINITY
    for (const call of this.#calls) {
      if (call.dueAt > now) next = Math.min(next, call.dueAt)
      else this.#handler.late(call)
    }
    this.#wakeAt(next)
  }
}
