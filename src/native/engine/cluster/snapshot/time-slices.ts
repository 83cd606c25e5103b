/** Decides how much of a snapshot a node writes in one turn of the event loop. */

import type { Clock, Millis, Scheduler, TimePorts } from '../../../../base/time.ts'

const LEAST_BYTES = 32 * 1024
const MOST_BYTES = 512 * 1024
/** The other work of a busy node gets so many times as much time as the snapshot. */
const OTHERS_SHARE = 4
/** A node is busy for so long after its log has grown, or a client has read. */
const BUSY_MS: Millis = 50
const PAUSE_MS: Millis = 2
/** A busy node writes a snapshot so many times as fast as it must to keep up with its log. */
const HASTE = 2
/** A busy node writes at least so many bytes in a millisecond. */
const BYTES_OF_MS = 8 * 1024

/**
 * A write passes through several turns of each node, and waits for a slice in each of them. So a slice takes only a
 * part of the time that the rest of its turn took. A busy node also pauses once the snapshot keeps up with the log, so
 * that the cost is spread evenly. An idle node has short turns, and writes small slices without a pause.
 */
export class TimeSlices {
  /** How many bytes of snapshots each byte of the log causes. */
  readonly bytesOfLogged: number
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  #begunAt: Millis
  #endedAt: Millis
  #until: Millis = 0
  #begunWith = 0
  #logged = 0
  #byLog = 0
  #byTime = 0
  #busyUntil: Millis = Number.NEGATIVE_INFINITY
  /** The size at which the snapshot has to pause. */
  #allowed = MOST_BYTES

  constructor({ clock, scheduler }: TimePorts, bytesOfLogged = 1) {
    this.bytesOfLogged = bytesOfLogged
    this.#scheduler = scheduler
    this.#clock = clock
    this.#begunAt = this.#endedAt = clock.now()
  }

  /**
   * @param bytes how much of the snapshot is written
   * @param logged the size of the node's log, in which each read counts as a byte. The first slice may pass 0; the
   * second then counts the node as busy.
   */
  begin(bytes: number, logged: number): void {
    const now = this.#clock.now()
    if (logged > this.#logged) this.#busyUntil = now + BUSY_MS
    const earned = this.#earn(this.#logged === 0 ? 0 : Math.max(0, logged - this.#logged), now - this.#begunAt)
    this.#allowed = now < this.#busyUntil ? Math.min(this.#allowed + earned, bytes + MOST_BYTES) : bytes + MOST_BYTES
    this.#until = now + (now - this.#endedAt) / OTHERS_SHARE
    this.#begunAt = now
    this.#begunWith = bytes
    this.#logged = logged
  }

  /** Returns how many more bytes the snapshot may have: the log or the time has earned them, whichever is ahead. */
  #earn(loggedBytes: number, passedMs: Millis): number {
    const before = Math.max(this.#byLog, this.#byTime)
    this.#byLog += HASTE * this.bytesOfLogged * loggedBytes
    this.#byTime += BYTES_OF_MS * passedMs
    const most = Math.max(this.#byLog, this.#byTime)
    // A long lead would stop the snapshot after a burst of writes, until the time had caught up.
    this.#byLog = Math.max(this.#byLog, most - MOST_BYTES)
    this.#byTime = Math.max(this.#byTime, most - MOST_BYTES)
    return most - before
  }

  /** Whether the present slice has room for more. */
  goesOn(bytes: number): boolean {
    this.#endedAt = this.#clock.now()
    return bytes < this.#allowed && (bytes - this.#begunWith < LEAST_BYTES || this.#endedAt < this.#until)
  }

  /** Runs the next slice in the next turn, or after a pause. */
  plan(bytes: number, slice: () => void): void {
    if (bytes < this.#allowed || this.#endedAt >= this.#busyUntil) this.#scheduler.defer(slice)
    else this.#scheduler.at(this.#endedAt + PAUSE_MS, slice)
  }
}
