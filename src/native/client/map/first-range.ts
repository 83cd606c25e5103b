/** Asks the cluster for its first range shard, with one request for all operations that wait for it. */

import { isTroupeError } from '../../../base/error.ts'
import { askForChange } from '../route/nodes.ts'
import type { Operation } from '../route/operation.ts'
import { Backoff } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'

/** The waiting operations have timeouts of their own. */
const ENDLESS = { timeout: Number.POSITIVE_INFINITY }

export class FirstRange {
  readonly #router: Router
  readonly #waiting = new Set<Operation<unknown>>()
  #isAsking = false

  constructor(router: Router) {
    this.#router = router
  }

  /** Asks until the shard exists or the operation has ended. Rejects the operation if the cluster refuses. */
  askFor(operation: Operation<unknown>, answer: Promise<unknown>): void {
    this.#waiting.add(operation)
    const leave = (): void => void this.#waiting.delete(operation)
    answer.then(leave, leave)
    if (!this.#isAsking) void this.#keepAsking()
  }

  get #isNeeded(): boolean {
    return this.#waiting.size > 0 && this.#router.lanes.ranges.length === 0
  }

  async #keepAsking(): Promise<void> {
    this.#isAsking = true
    while (this.#isNeeded) {
      await this.#ask()
      if (this.#isNeeded) await new Promise<void>((resolve) => new Backoff(this.#router.options).retry(resolve))
    }
    this.#isAsking = false
  }

  async #ask(): Promise<void> {
    const router = this.#router
    try {
      if (!router.lanes.isKnown) await router.whenReady(ENDLESS)
      if (this.#isNeeded) await askForChange(router, { type: 'ranges' }, ENDLESS)
    } catch (error) {
      // The waiting operations may have taken all admission slots.
      if (!this.#isNeeded || isTroupeError(error, 'OVERLOADED')) return
      for (const operation of this.#waiting) router.reject(operation, error)
      this.#waiting.clear()
    }
  }
}
