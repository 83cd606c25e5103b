/** Measures how long reads of cold values wait for the disk, and lets other threads do the waiting while that is long. */

import type { Clock, Millis, Scheduler } from '../../../../base/time.ts'
import type { DiskFile } from '../port.ts'

/** A preload costs about this much processor time, so a faster read stays in the node's thread. */
const CHEAP_MS: Millis = 0.02
/** A read from the operating system's cache copies at least so many bytes in a millisecond. */
const BYTES_OF_MS = 1_000_000
/** One read counts with at most this delay, because the process may have been descheduled during it. */
const LONGEST_MS: Millis = 1
/** Preloads begin once reads have taken this much longer than cheap ones. Twice as much is remembered. */
const SLOW_MS: Millis = 2
/** How long the reads of one turn of the event loop may wait for the disk. The node serves nobody meanwhile. */
const WAIT_BUDGET_MS: Millis = 10
/** One of so many reads is not preloaded, and shows whether reads are still slow. */
const SAMPLE_EVERY = 32
/** Further reads wait in the node's thread, which slows their senders down. */
const MOST_UNDER_WAY = 4096
/** So many preloads run at a time with the default size of libuv's pool. */
const THREADS = 3

export interface PreloadPorts {
  readonly clock: Pick<Clock, 'now'>
  readonly scheduler: Pick<Scheduler, 'defer'>
}

/**
 * A *preload* reads bytes in another thread and drops them. The operating system has them in its cache then, so the
 * node's own read is quick. That read checks them as usual, so no preload can cause a wrong answer.
 */
export class Preloads {
  readonly #ports: PreloadPorts
  /** How much longer than cheap ones the recent reads have taken together. */
  #delayMs: Millis = 0
  /** The same for the reads of this turn of the event loop. */
  #turnMs: Millis = 0
  #asked = 0
  #underWay = 0
  #busyMs: Millis = 0
  #countedAt: Millis = 0
  /** Whether the present reads follow a preload, and so say nothing about the cache. */
  #isFollowing = false
  /** Takes the bytes of all preloads. */
  #scratch = new Uint8Array(0)

  constructor(ports: PreloadPorts) {
    this.#ports = ports
  }

  get overdueMs(): Millis {
    return Math.max(0, this.#turnMs - WAIT_BUDGET_MS)
  }

  /** See `ColdStore.preloadedMs`. */
  get busyMs(): Millis {
    this.#count(0)
    return this.#busyMs
  }

  get isSlow(): boolean {
    return this.#delayMs > SLOW_MS
  }

  /** Reads in the node's thread, and notes how long that takes. */
  read(file: Pick<DiskFile, 'read'>, position: number, length: number, into?: Uint8Array): Uint8Array {
    const { clock } = this.#ports
    const begun = clock.now()
    const bytes = file.read(position, length, into)
    this.#note(Math.max(0, clock.now() - begun - length / BYTES_OF_MS) - CHEAP_MS)
    return bytes
  }

  #note(delayMs: Millis): void {
    if (!this.#isFollowing)
      this.#delayMs = Math.min(Math.max(0, this.#delayMs + Math.min(delayMs, LONGEST_MS)), 2 * SLOW_MS)
    if (delayMs <= 0) return
    if (this.#turnMs === 0) this.#ports.scheduler.defer(this.#endTurn)
    this.#turnMs += delayMs
  }

  readonly #endTurn = (): void => {
    this.#turnMs = 0
  }

  /** Begins a preload, and calls `done` after it. Returns false if the caller should read at once instead. */
  add(file: Pick<DiskFile, 'fetch'>, position: number, length: number, done: () => void): boolean {
    if (++this.#asked % SAMPLE_EVERY === 0 || this.#underWay === MOST_UNDER_WAY) return false
    if (this.#scratch.length < length) this.#scratch = new Uint8Array(2 * length)
    this.#count(1)
    file.fetch(position, this.#scratch.subarray(0, length), () => {
      this.#count(-1)
      this.#isFollowing = true
      try {
        done()
      } finally {
        this.#isFollowing = false
      }
    })
    return true
  }

  #count(change: number): void {
    const now = this.#ports.clock.now()
    this.#busyMs += (now - this.#countedAt) * Math.min(1, this.#underWay / THREADS)
    this.#countedAt = now
    this.#underWay += change
  }
}
