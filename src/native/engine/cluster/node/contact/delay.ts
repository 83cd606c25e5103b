/** Estimates how long the frames of a peer are under way, from the answers to questions for its time. */

import type { Millis } from '../../../../../base/time.ts'

/** How many unanswered questions are remembered. The oldest one counts, so later ones may be left out. */
const MOST_OPEN = 16

export class Delay {
  /** When this node asked the questions that have no answer yet, the oldest first. */
  #open: Millis[] = []
  #roundTripMs: Millis = 0

  asked(at: Millis): void {
    if (this.#open.length < MOST_OPEN) this.#open.push(at)
  }

  answered(askedAt: Millis, now: Millis): void {
    this.#open = this.#open.filter((at) => at > askedAt)
    this.#roundTripMs = now - askedAt
  }

  /**
   * Returns when the peer sent a frame that arrived at `arrivedAt`. The whole round trip counts, because nobody knows
   * which direction was the slow one. An answer comes after all earlier frames, so while one is missing, the frame may be
   * as old as its question.
   */
  sentAt(arrivedAt: Millis): Millis {
    return Math.min(arrivedAt - this.#roundTripMs, this.#open[0] ?? arrivedAt)
  }
}
