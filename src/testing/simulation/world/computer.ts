/** The virtual computer of a node or application. Its clocks may be wrong, and it can be paused or lose its power. */

import type { Clock, Millis, Scheduler, Timer, WallMillis } from '../../../base/time.ts'
import { EPOCH, type EventOwner, type EventQueue } from './event-queue.ts'

export class Computer implements Clock, Scheduler, EventOwner {
  readonly name: string
  /** Whether the code on this computer uses promises. The cluster then lets them settle after each event. */
  hasPromises = false
  pauses = 0
  /** How much longer each frame takes between an application on this computer and a node. */
  lagMs: Millis = 0
  readonly #queue: EventQueue
  /** The speed of the computer's clock: 1 is exact. */
  readonly #rate: number
  #wallOffset: Millis = 0
  #slept: Millis = 0
  /** The tasks that became due during a pause of the computer; undefined while it runs. */
  #held: (() => void)[] | undefined
  #isOff = false
  #isPaused = false
  /** How many calls of `block` have not ended. */
  #blocks = 0
  /** The input that was sent to a blocked event loop. Node runs its timers first when the block ends. */
  readonly #input = new WeakSet<() => void>()
  readonly #threads: Computer[] = []
  #busyUntil: Millis = 0

  constructor(queue: EventQueue, name: string, rate = 1) {
    this.name = name
    this.#queue = queue
    this.#rate = rate
  }

  get isOff(): boolean {
    return this.#isOff
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** The exact virtual time on this computer. It is ahead of the event queue while a task blocks the only thread. */
  get trueNow(): Millis {
    return Math.max(this.#queue.now(), this.#busyUntil)
  }

  get threads(): readonly Computer[] {
    return this.#threads
  }

  get busyUntil(): Millis {
    return this.#busyUntil
  }

  now(): Millis {
    return this.trueNow * this.#rate
  }

  wallTime(): WallMillis {
    const now = this.trueNow
    return EPOCH + now + now * (this.#rate - 1) + this.#wallOffset
  }

  at(at: Millis, task: () => void): Timer {
    let due = at / this.#rate
    // Correct the rounding, which must not let a timer fire before its time.
    while (due * this.#rate < at) due *= 1 + Number.EPSILON
    return this.#queue.schedule(due, task, this)
  }

  defer(task: () => void): void {
    this.#queue.scheduleDeferred(task, this)
  }

  /** Runs a task on this computer at an exact virtual time. */
  atTrue(at: Millis, task: () => void): Timer {
    if (this.#blocks > 0) this.#input.add(task)
    return this.#queue.schedule(at, task, this)
  }

  /** Blocks the thread in the current task, as a device does. The rest of this task and all other tasks run later. */
  spin(forMs: Millis): void {
    this.#busyUntil = this.trueNow + forMs
  }

  slept(): Millis {
    return this.#slept
  }

  /** Lets the computer wake from a sleep, during which its monotonic clock stood still. No virtual time passes. */
  sleep(forMs: Millis): void {
    this.#slept += forMs
    this.stepWall(forMs)
  }

  /** Sets the wall clock, not the monotonic one. */
  stepWall(by: Millis): void {
    this.#wallOffset += by
  }

  /**
   * Pauses the computer: it runs no tasks until `resume`, as with SIGSTOP, a suspended virtual machine or a long
   * garbage collection.
   */
  pause(): void {
    if (this.isPaused) return
    this.#isPaused = true
    this.#held ??= []
    this.pauses++
    for (const thread of this.#threads) thread.pause()
  }

  /** Runs all tasks that became due during the pause, in order. */
  resume(): void {
    this.#isPaused = false
    for (const thread of this.#threads) thread.resume()
    this.#release()
  }

  /** Blocks the event loop, as a long computation does. Other threads continue. Resolves when the event loop runs again. */
  block(forMs: Millis): Promise<void> {
    return new Promise((resolve) => {
      this.#blocks++
      this.#held ??= []
      // The computation ends before the tasks that have waited for it.
      this.#held.unshift(resolve)
      this.#queue.at(this.#queue.now() + forMs, () => {
        this.#blocks--
        this.#release()
      })
    })
  }

  /** Starts another thread, which is paused and turned off together with this one. */
  startThread(name: string): Computer {
    const thread = new Computer(this.#queue, `${this.name}-${name}`, this.#rate)
    thread.hasPromises = this.hasPromises
    thread.lagMs = this.lagMs
    this.#threads.push(thread)
    return thread
  }

  #release(): void {
    if (this.#isPaused || this.#blocks > 0) return
    const held = this.#held ?? []
    this.#held = undefined
    for (const task of held) if (!this.#input.has(task)) this.defer(task)
    for (const task of held) if (this.#input.has(task)) this.defer(task)
  }

  /** Turns the computer off, so that it runs no tasks any more. */
  powerOff(): void {
    this.#isOff = true
    this.#isPaused = false
    for (const thread of this.#threads) thread.powerOff()
    this.#held = undefined
  }

  admits(task: () => void): boolean {
    if (this.#isOff) return false
    this.#held?.push(task)
    return this.#held === undefined
  }
}
