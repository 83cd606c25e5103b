/** Wakes a loop that looks for changes. A notification can get lost, so the loop also looks after a pause. */

import { type Pauses, pauseLength } from '../../base/backoff.ts'
import type { Millis } from '../../base/time.ts'
import { onAbort } from '../../call/aborts.ts'
import { REAL_TIME } from './time.ts'

const EACH_SECOND: Pauses = { firstMs: 1000, longestMs: 1000 }

export class Wakeup {
  readonly #pauses: () => Pauses
  #isWoken = false
  /** The number of waits since the last notification. */
  #idleWaits = 0
  #endWait: (() => void) | undefined

  /** @param pauses returns the pauses between looks, which grow as long as nothing happens */
  constructor(pauses: () => Pauses = () => EACH_SECOND) {
    this.#pauses = pauses
  }

  /** Ends the wait of the loop. If the loop works at present, its next wait ends at once. */
  wake(): void {
    this.#idleWaits = 0
    this.nudge()
  }

  /** Like `wake`, but the next pauses do not become short again. */
  nudge(): void {
    this.#isWoken = true
    this.#endWait?.()
  }

  /** Forgets a `wake` that came while the loop worked. */
  clear(): void {
    this.#isWoken = false
  }

  /** Resolves at the next `wake`, when the signal aborts, when it is time to look again, or after `most` milliseconds. */
  async wait(signal: AbortSignal, most: Millis = Number.POSITIVE_INFINITY): Promise<void> {
    await this.#sleep(signal, Math.min(most, pauseLength(this.#pauses(), this.#idleWaits++)))
  }

  /**
   * Like `wait`, for a loop that another one looks for: it stops looking by itself when its pauses have grown fully.
   * Resolves with whether it was woken.
   */
  rest(signal: AbortSignal, most: Millis = Number.POSITIVE_INFINITY): Promise<boolean> {
    const pauses = this.#pauses()
    const length = pauseLength(pauses, this.#idleWaits++)
    return this.#sleep(signal, length < pauses.longestMs ? Math.min(most, length) : most)
  }

  async #sleep(signal: AbortSignal, length: Millis): Promise<boolean> {
    if (!this.#isWoken && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const end = (): void => {
          this.#endWait = undefined
          timer.cancel()
          leave()
          resolve()
        }
        const timer = REAL_TIME.scheduler.at(REAL_TIME.clock.now() + length, end)
        const leave = onAbort(signal, end)
        this.#endWait = end
      })
    }
    const isWoken = this.#isWoken
    this.#isWoken = false
    return isWoken
  }
}
