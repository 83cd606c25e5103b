/** Keeps why workers get no messages, for `troupe.health`. */

import { setNewest } from '../../base/collection/set-newest.ts'
import type { Clock, Millis } from '../../base/time.ts'

/** The most queues whose problem is kept. */
const MOST_QUEUES = 100

interface Problem {
  readonly reason: string
  /** When a denial counts as over unless it recurs. Undefined for a worker that has ended. */
  readonly until: Millis | undefined
}

export class WorkerProblems {
  readonly #clock: Clock
  readonly #byQueue = new Map<string, Problem>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  note(queue: string, reason: string, until?: Millis): void {
    setNewest(this.#byQueue, queue, { reason, until }, MOST_QUEUES)
  }

  clear(queue: string): void {
    this.#byQueue.delete(queue)
  }

  present(): { readonly ended: readonly string[]; readonly denied: readonly string[] } {
    const [all, now] = [[...this.#byQueue.values()], this.#clock.now()]
    return {
      ended: all.flatMap(({ reason, until }) => (until === undefined ? reason : [])),
      denied: all.flatMap(({ reason, until }) => (until !== undefined && now < until ? reason : [])),
    }
  }
}
