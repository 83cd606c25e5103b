/** Knows when a call of the application must end, however many requests it takes. */

import { setTimeout as sleep } from 'node:timers/promises'
import { DEFAULT_TIMEOUT_MS, LONGEST_TIMER_MS, type Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'

export class Deadline implements CallOptions {
  declare readonly signal?: AbortSignal
  /** The error of a write that was sent and not answered. It may have happened, whatever fails later. */
  lost: Error | undefined
  readonly #at: Millis

  constructor({ signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions) {
    if (signal !== undefined) this.signal = signal
    this.#at = performance.now() + timeout
  }

  /** The time that is left for the call in milliseconds, as a timer takes it. */
  get timeout(): Millis {
    return Math.min(Math.max(this.#at - performance.now(), 0), LONGEST_TIMER_MS)
  }

  get isOver(): boolean {
    return this.signal?.aborted === true || performance.now() >= this.#at
  }
}

/** Waits for `duration`, or until the signal aborts. */
export async function pause(duration: Millis, signal: AbortSignal): Promise<void> {
  await sleep(duration, undefined, { signal }).catch(() => {})
}
