/**
 * Lets an engine with little load answer sooner. It runs deferred tasks right after the input that caused them, and
 * saves the callback at the end of the turn of the event loop.
 *
 * That is only right if no other input waits, because a turn writes all its input to the disk together. So it happens
 * only for input that has woken the thread, and only while each wake-up brings little input.
 */

import { performance } from 'node:perf_hooks'
import type { Millis, Scheduler, Timer } from '../../base/time.ts'

/** The most input of a calm wake-up: the number of chunks, and their bytes. */
const CALM_CHUNKS = 4
const CALM_BYTES = 2048
/** After so many calm wake-ups in a row, the load counts as little. */
const CALM_WAKES = 16

/** Learns when a socket's chunk is handled. */
export interface InputObserver {
  arrived(bytes: number): void
  handled(): void
}

export class EagerScheduler implements Scheduler, InputObserver {
  readonly #scheduler: Scheduler
  readonly #idleMs: () => Millis
  /** The thread's total idle time when the last chunk arrived. */
  #idleBefore: Millis = 0
  /** The input since the last wake-up. */
  #chunks = 0
  #bytes = 0
  #calmWakes = 0
  /** The tasks that run when the present chunk is handled; undefined if tasks wait for the end of the turn. */
  #tasks: (() => void)[] | undefined

  /** @param idleMs the total time for which this thread has waited for input */
  constructor(scheduler: Scheduler, idleMs = (): Millis => performance.nodeTiming.idleTime) {
    this.#scheduler = scheduler
    this.#idleMs = idleMs
  }

  at(at: Millis, task: () => void): Timer {
    return this.#scheduler.at(at, task)
  }

  defer(task: () => void): void {
    if (this.#tasks === undefined) this.#scheduler.defer(task)
    else this.#tasks.push(task)
  }

  arrived(bytes: number): void {
    const idleMs = this.#idleMs()
    if (idleMs !== this.#idleBefore) {
      this.#idleBefore = idleMs
      this.#chunks = this.#bytes = 0
      this.#calmWakes = Math.min(this.#calmWakes + 1, CALM_WAKES)
    }
    this.#chunks++
    this.#bytes += bytes
    if (this.#chunks > CALM_CHUNKS || this.#bytes > CALM_BYTES) this.#calmWakes = 0
    if (this.#chunks === 1 && this.#calmWakes === CALM_WAKES) this.#tasks ??= []
  }

  handled(): void {
    const tasks = this.#tasks
    if (tasks === undefined) return
    // A task that defers another one wants to let input in, so that one waits for the end of the turn.
    this.#tasks = undefined
    for (const task of tasks) task()
  }
}
