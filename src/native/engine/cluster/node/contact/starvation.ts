/** Measures how long this node waits for a processor, from the lateness of its heartbeats. */

import type { Millis } from '../../../../../base/time.ts'
import { Durations } from './delay.ts'

/** A process that has run for a larger part of the time is late because of its own work. */
const STARVED_SHARE = 0.2

export class Starvation {
  readonly #waits = new Durations(0)
  readonly #ranMs: (() => Millis) | undefined
  #last = { at: -Infinity, ranMs: 0 }

  /** @param ranMs tells the processor time of the process. Default: work takes no time. */
  constructor(ranMs?: () => Millis) {
    this.#ranMs = ranMs
  }

  /** Notes that a timer has fired `lateMs` late. */
  woke(lateMs: Millis, now: Millis): void {
    const [last, ranMs] = [this.#last, this.#ranMs?.() ?? 0]
    this.#last = { at: now, ranMs }
    this.#waits.add(ranMs - last.ranMs < STARVED_SHARE * (now - last.at) ? Math.max(0, lateMs) : 0, now)
  }

  /** Returns how long a third of the timers of the last seconds have waited at least. */
  waitMs(now: Millis): Millis {
    return this.#waits.typical(now) ?? 0
  }
}
