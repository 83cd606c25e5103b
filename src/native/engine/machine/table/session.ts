/** Keeps the results of a client's recent commands, so that a command that is sent again does not run again. */

import { assert, required } from '../../../../base/assert.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type Outcome, STATUS } from '../../../format/command/command.ts'

/** How long a session may send nothing before it expires. */
export const SESSION_IDLE_MICROS: LeaderMicros = 3_600_000_000
/** How far the newest command of a session may be ahead of its oldest unanswered one. */
export const SESSION_WINDOW = 4096
/**
 * The precision of `touched`, the time by which sessions expire. So a busy session need not be moved for each command.
 */
export const TOUCH_MICROS: LeaderMicros = 1_000_000
const FEWEST_SLOTS = 8
/** How many extra bytes of replies a session keeps. Beyond that, the oldest replies lose theirs. */
const EXTRA_BYTES: number = 4 * 1024 * 1024

/**
 * The replies to a client's commands from the oldest unanswered one on, in a ring buffer indexed by sequence.
 *
 * Invariant: a slot has a reply only for sequences in [acknowledged, acknowledged + slots).
 */
export class ShardSession {
  readonly id: number
  touched: LeaderMicros
  #acknowledged: number
  #statuses: Uint8Array = new Uint8Array(FEWEST_SLOTS)
  #revisions: Float64Array = new Float64Array(FEWEST_SLOTS)
  /** Undefined until a reply has extra bytes. */
  #extras: (Uint8Array | undefined)[] | undefined = undefined
  #extraBytes = 0

  constructor(id: number, touched: LeaderMicros, acknowledged = 1) {
    this.id = id
    this.touched = touched
    this.#acknowledged = acknowledged
  }

  /** The oldest sequence whose reply the session still keeps. */
  get acknowledged(): number {
    return this.#acknowledged
  }

  /**
   * A number above the sequences of all commands that have run. It does not depend on the length of the ring, which
   * snapshots do not contain.
   */
  get end(): number {
    return this.#acknowledged + SESSION_WINDOW
  }

  acknowledge(sequence: number): void {
    const from = this.#acknowledged
    if (sequence <= from) return
    const slots = this.#statuses.length
    for (let at = from; this.#extraBytes > 0 && at < sequence; at++) this.#keepExtra(at, undefined)
    if (sequence - from >= slots) this.#statuses.fill(0)
    else for (let at = from; at < sequence; at++) this.#statuses[at & (slots - 1)] = 0
    this.#acknowledged = sequence
  }

  /** Whether a command with this sequence is new. Otherwise `outcome` has the answer. */
  admits(sequence: number, outcome: Outcome): boolean {
    const distance = sequence - this.#acknowledged
    outcome.revision = 0
    if (distance < 0 || distance >= SESSION_WINDOW) {
      outcome.status = distance < 0 ? STATUS.expired : STATUS.overloaded
      return false
    }
    if (distance >= this.#statuses.length) return true
    const slot = sequence & (this.#statuses.length - 1)
    const status = required(this.#statuses[slot], 'a status')
    if (status === 0) return true
    outcome.status = status
    outcome.revision = required(this.#revisions[slot], 'a revision')
    outcome.extra = this.#extras?.[slot]
    return false
  }

  /** The status of the reply that the session keeps for this sequence; 0 for none. */
  statusOf(sequence: number): number {
    const distance = sequence - this.#acknowledged
    const slots = this.#statuses.length
    return distance < 0 || distance >= slots ? 0 : required(this.#statuses[sequence & (slots - 1)], 'a status')
  }

  settle(sequence: number, outcome: Outcome): void {
    const distance = sequence - this.#acknowledged
    assert(distance >= 0 && distance < SESSION_WINDOW, 'a settled command is within the window')
    if (distance >= this.#statuses.length) this.#grow(distance)
    const slot = sequence & (this.#statuses.length - 1)
    this.#statuses[slot] = outcome.status
    this.#revisions[slot] = outcome.revision
    if (outcome.extra === undefined) return
    this.#keepExtra(sequence, outcome.extra)
    for (let at = this.#acknowledged; this.#extraBytes > EXTRA_BYTES; at++) this.#keepExtra(at, undefined)
  }

  #keepExtra(sequence: number, extra: Uint8Array | undefined): void {
    const slot = sequence & (this.#statuses.length - 1)
    this.#extras ??= Array.from(this.#statuses, () => undefined)
    this.#extraBytes += (extra?.length ?? 0) - (this.#extras[slot]?.length ?? 0)
    this.#extras[slot] = extra
  }

  /** Adds the replies that another shard has kept for the same session. */
  merge(other: ShardSession): void {
    this.touched = Math.max(this.touched, other.touched)
    this.acknowledge(other.acknowledged)
    other.forEach((sequence, outcome) => {
      if (sequence >= this.#acknowledged) this.settle(sequence, outcome)
    })
  }

  /** Calls `visit` for each kept reply, oldest first. */
  forEach(visit: (sequence: number, outcome: Outcome) => void): void {
    const slots = this.#statuses.length
    for (let sequence = this.#acknowledged; sequence < this.#acknowledged + slots; sequence++) {
      const slot = sequence & (slots - 1)
      const status = required(this.#statuses[slot], 'a status')
      if (status !== 0)
        visit(sequence, {
          status,
          revision: required(this.#revisions[slot], 'a revision'),
          extra: this.#extras?.[slot],
        })
    }
  }

  #grow(distance: number): void {
    let slots = this.#statuses.length
    while (slots <= distance) slots *= 2
    const kept: [number, Outcome][] = []
    this.forEach((sequence, outcome) => {
      kept.push([sequence, outcome])
    })
    this.#statuses = new Uint8Array(slots)
    this.#revisions = new Float64Array(slots)
    this.#extras = undefined
    this.#extraBytes = 0
    for (const [sequence, outcome] of kept) this.settle(sequence, outcome)
  }
}
