/** The machine's clock, and a scheduler on Node's event loop. */

import { uptime } from 'node:os'
import { performance } from 'node:perf_hooks'
import { nextTick, platform } from 'node:process'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { callbackify } from 'node:util'
import { Heap, type HeapEntry } from '../../base/collection/heap.ts'
import {
  type Clock,
  LONGEST_TIMER_MS,
  type Millis,
  type Scheduler,
  type Timer,
  type WallMillis,
} from '../../base/time.ts'
import { detach } from './async-context.ts'

/** The functions that time comes from: those of Node, or the globals, which a test may have replaced by fake timers. */
export type TimeSource = Pick<typeof globalThis, 'clearTimeout' | 'setImmediate' | 'setTimeout'> & {
  readonly performance: Pick<typeof performance, 'now'>
  readonly Date: Pick<DateConstructor, 'now'>
}

/**
 * Node's own functions for time, which fake timers do not affect: an engine keeps time while a test stops the clock.
 */
const NODE: TimeSource = Object.freeze({ clearTimeout, setImmediate, setTimeout, performance, Date })

/** A sum of times has a rounding error, which must not delay a timer by a whole millisecond. */
const ROUNDING_MS: Millis = 0.001
/** Fake timers that a test installs later do not replace this copy. */
const NEXT_TICK = nextTick

/**
 * Calls `task` when no promise is left that can settle by itself: Node runs a tick that a microtask has queued only after
 * all microtasks. Jest may have faked `nextTick` before this import, but not the one that Node's own modules call.
 */
export const afterPromises: (task: () => void) => void = Object.hasOwn(NEXT_TICK, 'clock')
  ? callbackify(() => Promise.resolve())
  : (task) => void Promise.resolve().then(() => NEXT_TICK(task))

export class RealClock implements Clock {
  readonly #source: TimeSource

  constructor(source: TimeSource = NODE) {
    this.#source = source
  }

  now(): Millis {
    return this.#source.performance.now()
  }

  wallTime(): WallMillis {
    return this.#source.Date.now()
  }

  /** On Linux, the uptime includes sleep, and the monotonic clock does not. */
  slept(): Millis {
    try {
      return platform === 'linux' ? uptime() * 1000 - NODE.performance.now() : 0
    } catch {
      // A sandbox may hide the uptime.
      return 0
    }
  }
}

/** A clock that a scheduler informs when a timer has fired. */
export interface ScheduledClock extends Clock {
  reached?(at: Millis): void
}

class PendingTimer implements Timer {
  readonly #heap: Heap<PendingTimer>
  readonly #entry: HeapEntry<PendingTimer>
  /** Undefined after the timer ran or was cancelled, so that its holder does not keep the task in memory. */
  #task: (() => void) | undefined

  constructor(heap: Heap<PendingTimer>, at: Millis, task: () => void) {
    this.#heap = heap
    this.#entry = heap.add(this, at)
    this.#task = task
  }

  run(): void {
    const task = this.#task
    this.cancel()
    task?.()
  }

  cancel(): void {
    if (this.#task !== undefined) this.#heap.remove(this.#entry)
    this.#task = undefined
  }
}

/** Runs any number of timers on one timer of Node: a heap orders them, and only the earliest is armed. */
export class RealScheduler implements Scheduler {
  readonly #clock: ScheduledClock
  readonly #source: TimeSource
  readonly #heap = new Heap<PendingTimer>()
  #armed: NodeJS.Timeout | undefined = undefined
  #armedFor: Millis = Number.POSITIVE_INFINITY
  /** The `setTimeout` that armed the timer: a test may replace it meanwhile. */
  #armedBy: TimeSource['setTimeout'] | undefined = undefined
  #wakesAt: Millis = 0

  constructor(clock: ScheduledClock, source: TimeSource = NODE) {
    this.#clock = clock
    this.#source = source
  }

  at(at: Millis, task: () => void): Timer {
    // A timer for infinity never fires, so it needs no place in the heap.
    if (at === Number.POSITIVE_INFINITY) return { cancel: () => {} }
    const due = new PendingTimer(this.#heap, at, task)
    this.#arm()
    return due
  }

  defer(task: () => void): void {
    const create = (): unknown => this.#source.setImmediate(task)
    if (this.#source.setImmediate === NODE.setImmediate) detach(create)
    else this.#deferFaked(task)
  }

  /** The turn ends when the test advances its fake timers, or else when the real turn ends. */
  #deferFaked(task: () => void): void {
    let isDue = true
    const once = (): void => {
      if (!isDue) return
      isDue = false
      task()
    }
    detach(() => [this.#source.setImmediate(once), NODE.setImmediate(once)])
  }

  afterPromises(task: () => void): void {
    afterPromises(task)
  }

  detach<Result>(task: () => Result): Result {
    return detach(task)
  }

  get isFaked(): boolean {
    return this.#source.setTimeout !== NODE.setTimeout
  }

  #arm(): void {
    const earliest = this.#heap.lowest
    const { setTimeout: arm } = this.#source
    if (earliest >= this.#armedFor && this.#armedBy === arm) return
    this.#source.clearTimeout(this.#armed)
    this.#armedFor = earliest
    this.#armedBy = arm
    if (earliest === Number.POSITIVE_INFINITY) return
    // Arm the timer again if it fired too early: Node drops fractions of a millisecond.
    const now = this.#clock.now()
    const delay = Math.min(Math.max(0, Math.ceil(earliest - now - ROUNDING_MS)), LONGEST_TIMER_MS)
    this.#wakesAt = Math.max(now + delay, Math.min(earliest, now + delay + ROUNDING_MS))
    this.#armed = detach(() => this.#source.setTimeout(() => this.#run(), delay))
    this.#armed.unref()
  }

  #run(): void {
    this.#armedFor = Number.POSITIVE_INFINITY
    this.#clock.reached?.(this.#wakesAt)
    const now = this.#clock.now()
    try {
      while (this.#heap.lowest <= now) this.#heap.peek()?.run()
    } finally {
      this.#arm()
    }
  }
}
