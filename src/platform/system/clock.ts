/** The machine's clock, and a scheduler on Node's event loop. */

import { uptime } from 'node:os'
import { performance } from 'node:perf_hooks'
import { nextTick, platform } from 'node:process'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { callbackify } from 'node:util'
import {
  type Clock,
  LONGEST_TIMER_MS,
  type Millis,
  type Scheduler,
  type Timer,
  type WallMillis,
} from '../../base/time.ts'
import { createDetached, detach } from './async-context.ts'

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
  readonly at: Millis
  /** The task of the timer; undefined after it ran or was cancelled. */
  task: (() => void) | undefined
  readonly #cancelled: () => void

  constructor(at: Millis, task: () => void, cancelled: () => void) {
    this.at = at
    this.task = task
    this.#cancelled = cancelled
  }

  cancel(): void {
    if (this.task === undefined) return
    this.task = undefined
    this.#cancelled()
  }
}

/** Runs any number of timers on one timer of Node: a heap orders them, and only the earliest is armed. */
export class RealScheduler implements Scheduler {
  readonly #clock: ScheduledClock
  readonly #source: TimeSource
  #heap: PendingTimer[] = []
  #cancelled = 0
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
    if (at === Number.POSITIVE_INFINITY) return new PendingTimer(at, task, () => {})
    const due = new PendingTimer(at, task, () => this.#forget())
    push(this.#heap, due)
    this.#arm()
    return due
  }

  defer(task: () => void): void {
    const create = (): unknown => this.#source.setImmediate(task)
    if (this.#source.setImmediate === NODE.setImmediate) createDetached(create)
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
    createDetached(() => [this.#source.setImmediate(once), NODE.setImmediate(once)])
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
    const earliest = this.#heap[0]?.at ?? Number.POSITIVE_INFINITY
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
    this.#armed = createDetached(() => this.#source.setTimeout(() => this.#run(), delay))
    this.#armed.unref()
  }

  #run(): void {
    this.#armedFor = Number.POSITIVE_INFINITY
    this.#clock.reached?.(this.#wakesAt)
    const now = this.#clock.now()
    try {
      for (let next = this.#heap[0]; next !== undefined && next.at <= now; next = this.#heap[0]) {
        pop(this.#heap)
        const { task } = next
        next.task = undefined
        if (task === undefined) this.#cancelled--
        else task()
      }
    } finally {
      this.#arm()
    }
  }

  /** Removes cancelled timers from the heap once they are many and more than half of it, or all. */
  #forget(): void {
    this.#cancelled++
    const { length } = this.#heap
    if (this.#cancelled < length && (this.#cancelled < 64 || this.#cancelled * 2 < length)) return
    const pending = this.#heap.filter((due) => due.task !== undefined)
    this.#heap = []
    this.#cancelled = 0
    for (const due of pending) push(this.#heap, due)
  }
}

function push(heap: PendingTimer[], due: PendingTimer): void {
  let at = heap.length
  heap.push(due)
  while (at > 0) {
    const parent = (at - 1) >> 1
    const above = heap[parent]
    if (above === undefined || above.at <= due.at) break
    heap[at] = above
    at = parent
  }
  heap[at] = due
}

/** Removes the earliest timer from the heap. */
function pop(heap: PendingTimer[]): void {
  const last = heap.pop()
  if (last === undefined || heap.length === 0) return
  let at = 0
  for (;;) {
    let child = 2 * at + 1
    const right = heap[child + 1]
    if (right !== undefined && right.at < (heap[child]?.at ?? 0)) child++
    const below = heap[child]
    if (below === undefined || below.at >= last.at) break
    heap[at] = below
    at = child
  }
  heap[at] = last
}
