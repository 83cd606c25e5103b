/**
 * Ends waits for replies: one wait with `atDeadline`, many with `Deadlines`. A reply that has arrived in time counts,
 * also after a blocked event loop.
 */

import { Heap, type HeapEntry } from '../base/collection/heap.ts'
import type { Millis, TimePorts, Timer } from '../base/time.ts'

/** The delay from which on a late timer counts as delayed by a blocked event loop. */
const LEAST_PAUSE_MS: Millis = 10
const LONGEST_GRACE_MS: Millis = 1000
/** Up to this number of lists, an empty list is kept for the next call with its timeout. */
const KEPT_LISTS = 16

/** An item of {@link Deadlines}, which alone writes these fields. They spare an allocation for each call. */
export interface Expiring {
  deadline: Millis
  /** Undefined while the item does not wait. */
  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined
}

/** The items with one timeout, in the order of their deadlines. */
export interface DeadlineList {
  readonly timeout: Millis
  first: Expiring | undefined
  last: Expiring | undefined
  /** The list's place in the heap. Its priority is at most the first deadline: a removal does not update it. */
  entry: HeapEntry<DeadlineList> | undefined
}

/**
 * Expires any number of items with one timer. Nearly all calls share a few timeouts and end early, so each timeout has
 * a doubly linked list, and adding or removing costs a few assignments.
 */
export class Deadlines<Item extends Expiring> {
  readonly #ports: TimePorts
  readonly #expired: (item: Item) => void
  readonly #isExact: boolean
  readonly #lists = new Map<Millis, DeadlineList>()
  readonly #heap = new Heap<DeadlineList>()
  #latest: DeadlineList | undefined = undefined
  #size = 0
  #timer: Timer | undefined = undefined
  #firesAt: Millis = Number.POSITIVE_INFINITY
  /** Whether the timer was set under the fake timers of a test. */
  #wasFaked = false

  /**
   * @param expired gets each item whose deadline has passed, earliest first. The item is removed already.
   * @param options with `isExact`, items get no grace for replies. A lease must end on time, because others may take it.
   */
  constructor(ports: TimePorts, expired: (item: Item) => void, options?: { readonly isExact: boolean }) {
    this.#ports = ports
    this.#expired = expired
    this.#isExact = options?.isExact === true
  }

  get size(): number {
    return this.#size
  }

  /**
   * Lets an item expire `timeout` after `from`, rounded up to whole milliseconds. An item that waits already gets the
   * new deadline. An item with an infinite timeout is listed, but never expires.
   */
  add(item: Item, timeout: Millis, from: Millis = this.#ports.clock.now()): void {
    if (item.deadlineList !== undefined) this.remove(item)
    const whole = Math.ceil(timeout)
    const list = this.#latest?.timeout === whole ? this.#latest : this.#switchTo(whole)
    const deadline = from + whole
    let earlier = list.last
    while (earlier !== undefined && earlier.deadline > deadline) earlier = earlier.earlier
    const later = earlier === undefined ? list.first : earlier.later
    item.deadline = deadline
    item.deadlineList = list
    item.earlier = earlier
    item.later = later
    if (earlier === undefined) list.first = item
    else earlier.later = item
    if (later === undefined) list.last = item
    else later.earlier = item
    this.#size++
    if (list.entry === undefined) list.entry = this.#heap.add(list, deadline)
    else if (deadline < list.entry.priority) this.#heap.update(list.entry, deadline)
    if (deadline < this.#firesAt) this.#arm()
  }

  /** Returns false if the item does not wait. */
  remove(item: Item): boolean {
    const { deadlineList: list, earlier, later } = item
    if (list === undefined) return false
    if (earlier === undefined) list.first = later
    else earlier.later = later
    if (later === undefined) list.last = earlier
    else later.earlier = earlier
    item.deadlineList = item.earlier = item.later = undefined
    this.#size--
    if (list !== this.#latest) this.#dropIfSpare(list)
    return true
  }

  /** Returns a copy of the items that wait, at most `limit`. Items with the same timeout are in the order of expiry. */
  items(limit: number = this.#size): Item[] {
    const items: Item[] = []
    for (const { first } of this.#lists.values()) {
      for (let item = first; item !== undefined && items.length < limit; item = item.later) items.push(item as Item)
    }
    return items
  }

  /** Cancels the timer, which would keep the owner in memory. The next `add` sets it again. */
  stop(): void {
    this.#timer?.cancel()
    this.#firesAt = Number.POSITIVE_INFINITY
    for (const list of this.#lists.values()) if (list.first === undefined) this.#drop(list)
  }

  #switchTo(timeout: Millis): DeadlineList {
    // Let `add` set the timer again, because a test may have installed or removed fake timers since.
    if (this.#wasFaked || this.#ports.scheduler.isFaked === true) this.#firesAt = Number.POSITIVE_INFINITY
    if (this.#latest !== undefined) this.#dropIfSpare(this.#latest)
    this.#latest = this.#lists.get(timeout)
    if (this.#latest !== undefined) return this.#latest
    this.#latest = { timeout, first: undefined, last: undefined, entry: undefined }
    this.#lists.set(timeout, this.#latest)
    return this.#latest
  }

  #dropIfSpare(list: DeadlineList): void {
    if (list.first === undefined && this.#lists.size > KEPT_LISTS) this.#drop(list)
  }

  #drop(list: DeadlineList): void {
    this.#lists.delete(list.timeout)
    if (list.entry !== undefined) this.#heap.remove(list.entry)
    if (this.#latest === list) this.#latest = undefined
  }

  #arm(): void {
    const ports = this.#ports
    const at = this.#heap.lowest
    this.#timer?.cancel()
    this.#firesAt = at
    this.#wasFaked = ports.scheduler.isFaked === true
    if (at === Number.POSITIVE_INFINITY) return
    this.#timer = this.#isExact
      ? ports.scheduler.at(at, () => this.#expire(ports.clock.now()))
      : atDeadline(ports, at, (readAt) => this.#expire(readAt))
  }

  /** Expires late items, and sets the next timer. Usually the item for which this timer was set has left. */
  #expire(readAt: Millis): void {
    const heap = this.#heap
    try {
      for (let list = heap.peek(); list?.entry !== undefined && heap.lowest <= readAt; list = heap.peek()) {
        const first = list.first as Item | undefined
        if (first === undefined) this.#drop(list)
        else if (first.deadline > list.entry.priority) heap.update(list.entry, first.deadline)
        else if (this.remove(first)) this.#expired(first)
      }
    } finally {
      this.#arm()
    }
  }
}

/**
 * Calls `expire` once `deadline` has passed and waiting input was read. After a blocked event loop, timers run before
 * input, so the wait gets as much more time as it has lost, up to a second.
 *
 * @param expire gets the time up to which input was read. A list of waits must keep those with later deadlines, because
 * the event loop may have been blocked since.
 */
export function atDeadline({ clock, scheduler }: TimePorts, deadline: Millis, expire: (readAt: Millis) => void): Timer {
  let isCancelled = false
  const read = (): void => {
    const readAt = clock.now()
    scheduler.defer(() => isCancelled || expire(readAt))
  }
  const due = (): void => {
    const now = clock.now()
    const grace = graceAfter(deadline, now)
    if (scheduler.isFaked === true) expire(now)
    else if (grace < LEAST_PAUSE_MS) read()
    else timer = scheduler.at(now + grace, read)
  }
  let timer = scheduler.at(deadline, due)
  const cancel = (): void => {
    isCancelled = true
    timer.cancel()
  }
  return { cancel }
}

/** The time for the next step of a call. Once the deadline has passed, that is the grace of {@link atDeadline}. */
export function timeLeft(deadline: Millis, now: Millis): Millis {
  return now < deadline ? deadline - now : graceAfter(deadline, now)
}

/** How much longer to wait for replies when the timer of a deadline runs only `now`. */
function graceAfter(deadline: Millis, now: Millis): Millis {
  return Math.min(Math.max(0, now - deadline), LONGEST_GRACE_MS)
}
