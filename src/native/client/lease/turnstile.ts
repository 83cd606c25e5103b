/** Spreads a burst of work on locks over turns of the event loop, so that the held locks are renewed in between. */

import type { Scheduler } from '../../../base/time.ts'

/** A call that begins or ends its wait for a lock costs up to a millisecond. */
const TASKS_A_TURN = 32

export class Turnstile {
  readonly #scheduler: Scheduler
  readonly #waiting: (() => void)[] = []
  #passed = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Runs a task now, or in a later turn. Tasks run in the order in which they came. */
  pass(task: () => void): void {
    if (this.#passed === TASKS_A_TURN) {
      this.#waiting.push(task)
      return
    }
    if (this.#passed++ === 0) this.#scheduler.defer(() => this.#nextTurn())
    task()
  }

  #nextTurn(): void {
    this.#passed = 0
    for (const task of this.#waiting.splice(0, TASKS_A_TURN)) this.pass(task)
  }
}
