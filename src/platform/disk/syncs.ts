/** Decides in which thread each sync waits: in the calling thread while the disk is fast, otherwise in another one. */

import { fdatasync, fdatasyncSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import type { Done } from '../../native/engine/host/port.ts'
import { DiskThreads } from './disk-thread.ts'

/** The thread in which syncs wait. `'engine'` means the calling thread. */
export type SyncPlace = 'engine' | 'thread' | 'adaptive'

/** The length from which on a wait for the disk counts as slow: it costs more than a switch between threads. */
const SLOW_MS = 0.5
/** A wait may take a millisecond longer for so many bytes, so that large batches do not make a fast disk look slow. */
const BYTES_OF_MS = 128 * 1024
/**
 * The disk is slow after so many slow waits, of which each quick one cancels some. On a busy machine, a fast disk has
 * series of slow waits, too: the thread also waits for a processor.
 */
const [SLOW_WAITS, CANCELLED_WAITS] = [32, 4]
/** One wait of this length is enough, because the engine's peers notice it. */
const STALL_MS = 50
/** How long other threads wait for a slow disk before the calling thread tries it again: at least, and in waits. */
const [RETRY_MS, RETRY_WAITS] = [250, 20]
/** How long other threads wait even for a fast disk after reads have met writes. */
const READING_MS = 20
/** The most bytes for whose sync the calling thread waits, however fast the disk was. */
const LITTLE_BYTES = 1024 * 1024

/** Decides whether the calling thread waits for a sync, by how long its last waits took. */
export class Syncs {
  /** For how many milliseconds the calling thread has waited so far. */
  waitedMs = 0
  readonly #place: SyncPlace
  readonly #threads: DiskPool | DiskThreads
  #slowWaits = 0
  /** Until when the calling thread waits for no sync. */
  #freeUntil = 0
  #lastWaitAt = 0

  /**
   * All syncs wait in the calling thread at first.
   *
   * @param ownsProcess whether this process runs nothing else, so that syncs can use libuv's pool, which saves memory
   */
  constructor(place: SyncPlace, ownsProcess = false) {
    this.#place = place
    this.#threads = ownsProcess ? new DiskPool() : new DiskThreads()
  }

  /** Whether nearly all of the last waits were slow. */
  get isSlow(): boolean {
    return this.#slowWaits === SLOW_WAITS
  }

  /** Whether the calling thread may wait until this many bytes are on the device. */
  isQuick(bytes: number): boolean {
    if (this.#place !== 'adaptive') return this.#place === 'engine'
    return bytes <= LITTLE_BYTES && performance.now() >= this.#freeUntil
  }

  /** Keeps the calling thread free for a moment, because reads would wait behind its syncs. It still tries the disk. */
  expectReads(): void {
    const until = Math.min(performance.now() + READING_MS, this.#lastWaitAt + RETRY_MS)
    this.#freeUntil = Math.max(this.#freeUntil, until)
  }

  /** Runs an action that waits for the device in the calling thread, and notes whether it was slow. */
  wait<Result>(action: () => Result, bytes = 0): Result {
    const begun = performance.now()
    try {
      return action()
    } finally {
      const ended = performance.now()
      const length = ended - begun
      this.#lastWaitAt = ended
      this.waitedMs += length
      const isSlow = length > SLOW_MS + bytes / BYTES_OF_MS
      this.#slowWaits = Math.max(0, Math.min(SLOW_WAITS, this.#slowWaits + (isSlow ? 1 : -CANCELLED_WAITS)))
      if (this.isSlow || length > STALL_MS) this.#freeUntil = ended + Math.max(RETRY_MS, RETRY_WAITS * length)
    }
  }

  sync(descriptor: number, bytes: number, done: Done): void {
    if (this.isQuick(bytes)) this.#syncHere(descriptor, bytes, done)
    else this.#threads.sync(descriptor, done)
  }

  close(): void {
    this.#threads.close()
  }

  #syncHere(descriptor: number, bytes: number, done: Done): void {
    let failure: Error | undefined
    try {
      this.wait(() => fdatasyncSync(descriptor), bytes)
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error))
    }
    done(failure)
  }
}

/** Syncs files on libuv's thread pool. For a process that only runs a node, where no long tasks block the pool. */
export class DiskPool {
  #isClosed = false

  sync(descriptor: number, done: Done): void {
    fdatasync(descriptor, (error) => {
      if (!this.#isClosed) done(error ?? undefined)
    })
  }

  /** Stops syncing files; pending callbacks are never called. */
  close(): void {
    this.#isClosed = true
  }
}
