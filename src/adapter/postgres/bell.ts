/** Wakes a loop that looks for changes. */

import { clearTimeout, setTimeout } from 'node:timers'
import type { Millis } from '../../base/time.ts'

/** How long a loop waits before it looks for changes without a ring. The wait doubles as long as nothing happens. */
export interface Patience {
  readonly shortest: Millis
  readonly longest: Millis
}

export class Bell {
  readonly #patience: () => Patience
  #isRung = false
  #pause: Millis = 0
  #wake: (() => void) | undefined

  constructor(patience: () => Patience) {
    this.#patience = patience
  }

  /** Ends the wait of the loop. A ring while the loop works is not lost: the next wait then ends at once. */
  ring(): void {
    this.#isRung = true
    this.#pause = 0
    this.#wake?.()
  }

  /** Resolves at the next ring, when the signal aborts, when it is time to look again, or after `most` milliseconds. */
  async wait(signal: AbortSignal, most: Millis = Number.POSITIVE_INFINITY): Promise<void> {
    const { shortest, longest } = this.#patience()
    this.#pause = Math.min(longest, Math.max(shortest, this.#pause * 2))
    if (!this.#isRung && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          clearTimeout(timer)
          signal.removeEventListener('abort', wake)
          resolve()
        }
        const timer = setTimeout(wake, Math.min(this.#pause, most))
        signal.addEventListener('abort', wake, { once: true })
        this.#wake = wake
      })
      this.#wake = undefined
    }
    this.#isRung = false
  }
}
