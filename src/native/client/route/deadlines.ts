/** Ends operations whose timeout is over, with one timer for all of them. */

import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import type { Operation } from './operation.ts'

/** Operations with the same timeout, in the order of their deadlines, which is the order of their arrival. */
interface TimeoutList {
  first: Operation<unknown> | undefined
  last: Operation<unknown> | undefined
}

/**
 * One doubly linked list for each timeout in use. Adding and removing cost a few assignments, because nearly all
 * operations finish long before their deadline.
 */
export class Deadlines {
  readonly #ports: TimePorts
  readonly #expired: (operation: Operation<unknown>) => void
  readonly #lists = new Map<Millis, TimeoutList>()
  readonly #fire = (readAt: Millis): void => this.#expire(readAt)
  #timer: Timer | undefined
  #firesAt: Millis = Number.POSITIVE_INFINITY

  constructor(ports: TimePorts, expired: (operation: Operation<unknown>) => void) {
    this.#ports = ports
    this.#expired = expired
  }

  /**
   * Adds an operation, which ends after `timeout`, rounded up to whole milliseconds, because each timeout has a list of
   * its own.
   */
  add(operation: Operation<unknown>, timeout: Millis): void {
    const whole = Math.ceil(timeout)
    const list = this.#list(whole)
    operation.timeout = whole
    const now = this.#ports.clock.now()
    operation.deadline = now + whole
    if (whole === Number.POSITIVE_INFINITY) operation.endlessSince = now
    operation.previous = list.last
    if (list.last === undefined) list.first = operation
    else list.last.next = operation
    list.last = operation
    if (operation.deadline < this.#firesAt) this.#arm(operation.deadline)
  }

  remove(operation: Operation<unknown>): void {
    const list = this.#list(operation.timeout)
    const { previous, next } = operation
    if (previous === undefined) list.first = next
    else previous.next = next
    if (next === undefined) list.last = previous
    else next.previous = previous
    operation.previous = undefined
    operation.next = undefined
  }

  operations(): Operation<unknown>[] {
    const all: Operation<unknown>[] = []
    for (const { first } of this.#lists.values()) {
      for (let operation = first; operation !== undefined; operation = operation.next) all.push(operation)
    }
    return all
  }

  stop(): void {
    this.#timer?.cancel()
    this.#firesAt = Number.NEGATIVE_INFINITY
  }

  #list(timeout: Millis): TimeoutList {
    const known = this.#lists.get(timeout)
    if (known !== undefined) return known
    const list: TimeoutList = { first: undefined, last: undefined }
    this.#lists.set(timeout, list)
    return list
  }

  #arm(at: Millis): void {
    this.#timer?.cancel()
    this.#firesAt = at
    this.#timer = atDeadline(this.#ports, at, this.#fire)
  }

  /** Ends late operations, and sets the next timer. Usually the operation for which this timer was set has ended. */
  #expire(readAt: Millis): void {
    this.#firesAt = Number.POSITIVE_INFINITY
    let earliest = Number.POSITIVE_INFINITY
    for (const [timeout, list] of this.#lists) {
      for (let first = list.first; first !== undefined && first.deadline <= readAt; first = list.first) {
        this.#expired(first)
      }
      if (list.first === undefined) this.#lists.delete(timeout)
      else earliest = Math.min(earliest, list.first.deadline)
    }
    if (earliest < this.#firesAt) this.#arm(earliest)
  }
}
