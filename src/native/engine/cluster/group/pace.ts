/** Limits how fast a node copies old data for the moves of shards. */

import type { Clock, Millis } from '../../../../base/time.ts'
import type { MoveLimits } from '../../../../contract/model/moves.ts'
import type { CopyPace } from '../../protocol/raft/config.ts'

/** The rules for moves that an operator has set. The meta group stores them. */
export interface MoveRules extends MoveLimits {
  readonly isPaused: boolean
  /** The moves of keys up to this number are cancelled. */
  readonly cancelled: number
}

export const NO_MOVE_RULES: MoveRules = { isPaused: false, cancelled: 0 }

/** For how long unused bytes add up. Senders look for room with each heartbeat or review, and so more often. */
const BURST_MS: Millis = 250

/** A token bucket that all moves of a node share. A sender may overdraw it once, and then all wait for longer. */
export class MovePace implements CopyPace {
  rules: MoveRules = NO_MOVE_RULES
  readonly #clock: Clock
  /** The time at which the limit has paid for all bytes that were sent. */
  #paidAt: Millis = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isOpen(): boolean {
    const { isPaused, bytesPerSecond } = this.rules
    return !isPaused && (bytesPerSecond === undefined || this.#paidAt <= this.#clock.now())
  }

  spend(bytes: number): void {
    const { bytesPerSecond } = this.rules
    if (bytesPerSecond === undefined) return
    this.#paidAt = Math.max(this.#paidAt, this.#clock.now() - BURST_MS) + (1000 * bytes) / bytesPerSecond
  }
}
