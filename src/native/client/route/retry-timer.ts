/** Runs the next attempt of a task after a pause that grows with each failure. */

import { Backoff, type Pauses } from '../../../base/backoff.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import type { RetryPorts } from '../../../call/retry.ts'

/** The pauses before a shard is asked again. */
export const PAUSES: Pauses = { firstMs: 10, longestMs: 200 }

/** The pauses of a message that waits for room in its queue. */
export const ROOM_PAUSES: Pauses = { firstMs: 5, longestMs: 500 }
/** How long before its timeout such a message is sent a last time. */
export const LAST_TRY_MS: Millis = 50

export class RetryTimer extends Backoff {
  readonly #ports: TimePorts
  #timer: Timer | undefined

  constructor(ports: RetryPorts, pauses: Pauses = PAUSES) {
    super(pauses, ports.random)
    this.#ports = ports
  }

  get isPausing(): boolean {
    return this.#timer !== undefined
  }

  /** Calls `attempt` after a pause. Has no effect while a pause is running. */
  retry(attempt: () => void): void {
    const { clock, scheduler } = this.#ports
    this.#timer ??= scheduler.at(clock.now() + this.next(), () => {
      this.#timer = undefined
      attempt()
    })
  }

  /** Cancels the pause, and the attempt that would follow it. */
  cancel(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
