/** Calls a group's leader when something is due, such as a delayed message or a schedule. */

import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { LeaderTime } from './leader-time.ts'

/** The least time between two batches for due items. */
const LEAST_PAUSE_MS: Millis = 1
/** The longest wait of one timer. Longer waits are split, because timers cannot wait for weeks. */
const LONGEST_PAUSE_MS: Millis = 3_600_000

export interface TimerPorts extends TimePorts {
  readonly time: LeaderTime
}

export class DueTimer {
  readonly #ports: TimerPorts
  readonly #due: () => void
  readonly #fired = (): void => this.#check()
  #timer: Timer | undefined
  #dueAt: LeaderMicros = Number.POSITIVE_INFINITY

  constructor(ports: TimerPorts, due: () => void) {
    this.#ports = ports
    this.#due = due
  }

  /** Calls back once when leader time reaches `dueAt`, which replaces an earlier time. Infinity means never. */
  set(dueAt: LeaderMicros): void {
    if (dueAt === this.#dueAt && (this.#timer !== undefined || dueAt === Number.POSITIVE_INFINITY)) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#dueAt = dueAt
    if (dueAt === Number.POSITIVE_INFINITY) return
    const { clock, scheduler, time } = this.#ports
    const pause = Math.min(LONGEST_PAUSE_MS, Math.max(LEAST_PAUSE_MS, time.when(dueAt) - clock.now()))
    this.#timer = scheduler.at(clock.now() + pause, this.#fired)
  }

  /** Calls the leader now. The next due time must be set again. */
  fire(): void {
    this.set(Number.POSITIVE_INFINITY)
    this.#due()
  }

  /** Sets the timer again if it fired early, because leader time was corrected or a long wait was split. */
  #check(): void {
    const { clock, time } = this.#ports
    this.#timer = undefined
    if (time.when(this.#dueAt) > clock.now()) this.set(this.#dueAt)
    else this.#due()
  }
}
