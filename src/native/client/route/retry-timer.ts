/** Waits before an operation is tried again: exponentially longer, and with jitter. */

import type { Random } from '../../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'

const FIRST_PAUSE_MS: Millis = 10
const LONGEST_PAUSE_MS: Millis = 200
/** Nobody tells a program that a shard has reopened its keys, so the pauses during a move grow slowly. */
export const MOVE_GROWTH = 1.2

export interface BackoffPorts extends TimePorts {
  readonly random: Random
}

export class Backoff {
  readonly #ports: BackoffPorts
  #timer: Timer | undefined
  readonly #growth: number
  #pauseMs = FIRST_PAUSE_MS

  /** @param growth how many times as long as the one before each pause is */
  constructor(ports: BackoffPorts, growth = 2) {
    this.#ports = ports
    this.#growth = growth
  }

  /** Calls `attempt` after a pause. Has no effect while a pause is running. */
  retry(attempt: () => void): void {
    if (this.#timer !== undefined) return
    const { clock, scheduler, random } = this.#ports
    const longest = this.#pauseMs
    this.#pauseMs = Math.min(LONGEST_PAUSE_MS, longest * this.#growth)
    this.#timer = scheduler.at(clock.now() + longest * (0.5 + random.next() / 2), () => {
      this.#timer = undefined
      attempt()
    })
  }

  /** Notes that an attempt has succeeded, so that the next pause is short again. */
  reset(): void {
    this.#pauseMs = FIRST_PAUSE_MS
  }

  /** Cancels the pause, and the attempt that would follow it. */
  cancel(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
