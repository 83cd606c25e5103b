/** Runs events in virtual time, in order: time jumps to the next event, so an idle hour passes at once. */

import { Heap } from '../../../base/collection/heap.ts'
import type { Clock, Millis, Scheduler, Timer, WallMillis } from '../../../base/time.ts'

/** The calendar time at virtual time 0: the beginning of 2030. */
export const EPOCH: WallMillis = 1_893_456_000_000

/** The owner of events, which decides whether they run when they are due; see `Computer`. */
export interface EventOwner {
  /** Returns false if a due event must not run now. The owner may run it later. */
  admits(task: () => void): boolean
  /** The time until which the owner is busy, so that earlier events wait. */
  readonly busyUntil: Millis
}

class Event implements Timer {
  at: Millis
  readonly owner: EventOwner | undefined
  task: (() => void) | undefined

  constructor(at: Millis, task: () => void, owner: EventOwner | undefined) {
    this.at = at
    this.task = task
    this.owner = owner
  }

  cancel(): void {
    this.task = undefined
  }
}

/** Events run in the order of their time. At the same time they run in the order of scheduling, deferred ones last. */
export class EventQueue implements Clock, Scheduler {
  /** The owner of the last event that ran; undefined if it had none. */
  lastOwner: EventOwner | undefined
  /** The number of events that have run. */
  steps = 0
  #now: Millis = 0
  readonly #heap = new Heap<Event>()
  #deferred: Event[] = []
  #deferredAt = 0

  now(): Millis {
    return this.#now
  }

  wallTime(): WallMillis {
    return EPOCH + this.#now
  }

  at(at: Millis, task: () => void): Timer {
    return this.schedule(at, task, undefined)
  }

  defer(task: () => void): void {
    this.scheduleDeferred(task, undefined)
  }

  /** Schedules an event. An event in the past runs now, and one at Infinity never. */
  schedule(at: Millis, task: () => void, owner: EventOwner | undefined): Timer {
    const event = new Event(Math.max(at, this.#now), task, owner)
    if (event.at < Number.POSITIVE_INFINITY) this.#heap.add(event, event.at)
    return event
  }

  scheduleDeferred(task: () => void, owner: EventOwner | undefined): void {
    this.#deferred.push(new Event(this.#now, task, owner))
  }

  /** Runs the next event that is due up to `until`. If there is none, advances time to `until` and returns false. */
  step(until: Millis): boolean {
    for (let event = this.#take(until); event !== undefined; event = this.#take(until)) {
      const { task, owner } = event
      if (task === undefined) continue
      this.#now = event.at
      if (owner !== undefined && owner.busyUntil > this.#now) {
        event.at = owner.busyUntil
        this.#heap.add(event, event.at)
        continue
      }
      event.task = undefined
      if (owner !== undefined && !owner.admits(task)) continue
      this.lastOwner = owner
      this.steps++
      task()
      return true
    }
    if (until < Number.POSITIVE_INFINITY) this.#now = Math.max(this.#now, until)
    return false
  }

  #take(until: Millis): Event | undefined {
    if (this.#heap.lowest <= this.#now) return this.#heap.take()
    const deferred = this.#deferred[this.#deferredAt]
    if (deferred !== undefined) {
      if (++this.#deferredAt === this.#deferred.length) {
        this.#deferred = []
        this.#deferredAt = 0
      }
      return deferred
    }
    return this.#heap.lowest <= until ? this.#heap.take() : undefined
  }
}
