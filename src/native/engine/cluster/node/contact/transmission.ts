/**
 * Measures how long a link takes to carry a write, which the round trip of a short question does not show. A short and a
 * long question leave together, and their answers tell how far apart they have arrived (a *packet pair*).
 */

import type { Millis } from '../../../../../base/time.ts'

/** The length of the long question. */
export const PROBE_BYTES = 4096
/** The shortest time between two pairs, and the longest wait for their answers. */
const [PAUSE_MS, LOST_MS] = [2000, 30_000]
/** The pairs take at most this part of a link. */
const SHARE = 0.1
/** A link that takes longer is measured without work too, so that its repair is noticed. */
const THIN_MS: Millis = 5

export class Transmission {
  #last: readonly [Millis, Millis] = [0, 0]
  #dueAt: Millis = -Infinity
  /** When the open pair left, and the peer's time in its first answer. */
  #pair: { readonly askedAt: Millis; first?: Millis } | undefined

  /** The shorter of the last two measurements, because a busy peer may lengthen one. */
  get ms(): Millis {
    return Math.min(...this.#last)
  }

  /** Returns whether a long question should follow the one that has just left. */
  begin(now: Millis, hasWork: boolean): boolean {
    if (now < this.#dueAt || !(hasWork || this.#last[1] > THIN_MS)) return false
    this.#pair = { askedAt: now }
    this.#dueAt = now + LOST_MS
    return true
  }

  /** Notes an answer. Returns true if it answers the long question. */
  answered(askedAt: Millis, peerTime: Millis, now: Millis): boolean {
    const pair = this.#pair
    if (pair?.askedAt !== askedAt) return false
    if (pair.first === undefined) {
      pair.first = peerTime
      return false
    }
    this.#pair = undefined
    this.#last = [this.#last[1], Math.max(0, peerTime - pair.first)]
    this.#dueAt = Math.max(now, askedAt + PAUSE_MS, askedAt + this.ms / SHARE)
    return true
  }
}
