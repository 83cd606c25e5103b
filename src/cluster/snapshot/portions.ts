/** Decides how much of a snapshot a node writes in one turn of the event loop. */

import type { Clock, Millis } from '../../base/time.ts'

const LEAST_BYTES = 32 * 1024
const MOST_BYTES = 512 * 1024
/** The other work of a busy node gets so many times as much time as the snapshot. */
const OTHERS_SHARE = 4

/**
 * A write passes through several turns of each node, and waits for a portion in each of them. So a portion takes only a
 * part of the time that the rest of its turn took. Turns with large writes are long, so the snapshot keeps up with the
 * log. An idle node has short turns, and writes small portions without a pause.
 */
export class Portions {
  readonly #clock: Clock
  #endedAt: Millis
  #until: Millis = 0
  #begunWith = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#endedAt = clock.now()
  }

  /** @param bytes how much of the snapshot is written */
  begin(bytes: number): void {
    const now = this.#clock.now()
    this.#until = now + (now - this.#endedAt) / OTHERS_SHARE
    this.#begunWith = bytes
  }

  /** Whether the present portion has room for more. */
  goesOn(bytes: number): boolean {
    const size = bytes - this.#begunWith
    this.#endedAt = this.#clock.now()
    return size < LEAST_BYTES || (size < MOST_BYTES && this.#endedAt < this.#until)
  }
}
