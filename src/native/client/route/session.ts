/** Numbers the writes of one driver to one shard, so that a write that is sent twice happens once. */

import type { SessionId } from '../../../base/identity.ts'
import { type Random, randomId } from '../../../base/random.ts'

/** How many writes a session may have from the oldest unanswered one on. The shard allows twice as many. */
const SESSION_WINDOW = 2048
/**
 * The smaller limit after a write with an unknown outcome, because the shard must keep the replies to this write and to
 * all later ones.
 */
const UNKNOWN_OUTCOME_WINDOW = 256

/** Invariant: every sequence below `#lowest` is settled, and `#settled` holds those above it. */
export class ClientSession {
  readonly id: SessionId
  readonly #first: number
  #last: number
  #lowest: number
  readonly #settled = new Set<number>()
  /** The lowest sequence that must never be settled; 0 for none. */
  #kept = 0
  /** Whether the shard has answered a command of this session, so that the session exists there. */
  #isKnown = false
  /** Whether the shard has dropped this session, so that new writes need another one. */
  isRetired = false
  /** Whether a copy of a write may still be under way, or a caller may ask for the outcome of one. */
  hasUnknownOutcome = false

  /** @param first the sequence number of its first write: 1, or one that stands for the time when the session begins */
  constructor(random: Random, first = 1) {
    this.id = randomId(random) as SessionId
    this.#first = first
    this.#last = first - 1
    this.#lowest = first
  }

  /** Whether another write would need more stored replies than the shard keeps for a session. */
  get isFull(): boolean {
    return this.#last - this.#lowest >= (this.hasUnknownOutcome ? UNKNOWN_OUTCOME_WINDOW : SESSION_WINDOW)
  }

  /** Whether the shard no longer needs the session once the client closes. */
  get isOver(): boolean {
    return this.#first > 1 && this.#isKnown && !this.hasUnknownOutcome && this.#lowest > this.#last
  }

  /** @param parts how many of the following sequences belong to the parts of the same bundle */
  nextSequence(parts = 0): number {
    this.#last += 1 + parts
    return this.#last - parts
  }

  /**
   * The sequence number below which all writes are settled. In a session that counts from 1, this stays 1 until the
   * machine has answered: 1 tells the machine that an unknown session is new, and not dropped.
   */
  get acknowledged(): number {
    return this.#isKnown || this.#first > 1 ? this.#lowest : 1
  }

  answered(): void {
    this.#isKnown = true
  }

  /** Lets the shard keep the reply to a write that goes on, because a caller may ask for its outcome. */
  keep(sequence: number): void {
    this.hasUnknownOutcome = true
    if (this.#kept === 0 || sequence < this.#kept) this.#kept = sequence
  }

  /** Settles a sequence number: its write will not be sent again, and nobody will ask for the outcome. */
  settle(sequence: number): void {
    if (sequence === this.#kept) return
    if (sequence !== this.#lowest) {
      this.#settled.add(sequence)
      return
    }
    this.#lowest++
    while (this.#settled.size > 0 && this.#settled.delete(this.#lowest)) this.#lowest++
  }
}
