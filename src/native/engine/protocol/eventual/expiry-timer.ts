/** Wakes a replica when its keys expire, and paces the work if many do. */

import { type Stamp, timeOfStamp } from '../../../../base/causality/hybrid-clock.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import type { EventualReplica } from './replica.ts'

/** The shortest pause between two steps. */
const PAUSE_MS: Millis = 2

export interface ExpiryPorts extends TimePorts {
  /** The time that the clocks of all other replicas have passed; see `Exchange.passedOnAll`. */
  passedOnOthers(): Stamp
  /** Runs a step, which changes the replica. */
  run(step: () => void): void
}

export class ExpiryTimer {
  readonly #replica: EventualReplica
  readonly #ports: ExpiryPorts
  #timer: Timer | undefined
  #at: Millis = Number.POSITIVE_INFINITY

  constructor(replica: EventualReplica, ports: ExpiryPorts) {
    this.#replica = replica
    this.#ports = ports
  }

  /** Sets the timer for the next deadline. Call this after changes of the replica, and of `passedOnOthers`. */
  review(): void {
    const { expiries } = this.#replica
    if (expiries.size === 0) return
    const { clock, scheduler } = this.#ports
    const { nextPassing, nextRemoval } = expiries
    const isRemovable = nextRemoval < nextPassing && nextRemoval <= this.#ports.passedOnOthers()
    const leftMs = timeOfStamp(isRemovable ? nextRemoval : nextPassing) + 1 - clock.wallTime()
    const at = clock.now() + Math.max(PAUSE_MS, leftMs)
    if (at + PAUSE_MS >= this.#at) return
    this.#timer?.cancel()
    this.#at = at
    this.#timer = scheduler.at(at, () => this.#ports.run(() => this.#step()))
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #step(): void {
    this.#at = Number.POSITIVE_INFINITY
    this.#replica.expire(this.#ports.clock.now(), this.#ports.passedOnOthers())
    this.review()
  }
}
