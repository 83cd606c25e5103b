/** Deduplication windows: how long the deduplication id of a message belongs to it. */

import { assert, required } from '../../../../base/assert.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { moved } from '../table/calendar.ts'
import type { NewMessage } from './messages.ts'

export class Window {
  readonly deduplication: string
  id: number
  /** Until when the deduplication id is in use; Infinity: as long as the message exists. */
  until: LeaderMicros
  /** The message that `requeue` sends once the present one has ended. It has its own copy of the body. */
  successor: NewMessage | undefined
  entry: HeapEntry<Window> | undefined

  constructor(deduplication: string, id: number, until: LeaderMicros) {
    this.deduplication = deduplication
    this.id = id
    this.until = until
  }
}

export class Windows {
  readonly #limit: number
  readonly #windows: Map<string, Window> = new Map()
  readonly #due: Heap<Window> = new Heap()

  /** @param limit how many windows may be open at once; messages that would open a further one are refused */
  constructor(limit: number) {
    this.#limit = limit
  }

  get isEmpty(): boolean {
    return this.#windows.size === 0
  }

  isFull(excess: number): boolean {
    return this.#windows.size >= this.#limit + excess
  }

  get dueAt(): LeaderMicros {
    return this.#due.lowest
  }

  get(deduplication: string): Window | undefined {
    return this.#windows.get(deduplication)
  }

  all(): Iterable<Window> {
    return this.#windows.values()
  }

  /** Opens a window for a deduplication id, which replaces an earlier one of the id. */
  open(deduplication: string, id: number, until: LeaderMicros): Window {
    this.#close(this.#windows.get(deduplication))
    const window = new Window(deduplication, id, until)
    this.#windows.set(deduplication, window)
    if (until !== Number.POSITIVE_INFINITY) window.entry = this.#due.add(window, until)
    return window
  }

  /**
   * Notes that a message has ended. Returns the message that `requeue` sends now. The id of a cancelled message is free
   * at once.
   */
  ended(deduplication: string, id: number, isCancelled: boolean): NewMessage | undefined {
    const window = this.#windows.get(deduplication)
    if (window === undefined || window.id !== id) return undefined
    const { successor } = window
    window.successor = undefined
    if (window.until === Number.POSITIVE_INFINITY || successor !== undefined || isCancelled) this.#close(window)
    return successor
  }

  /** Closes windows whose time is over, unless their message still exists or another one is to follow it. */
  advance(time: LeaderMicros, isThere: (id: number) => boolean): void {
    while (this.#due.lowest <= time) {
      const window = required(this.#due.take(), 'a due window')
      window.entry = undefined
      window.until = Number.POSITIVE_INFINITY
      if (window.successor === undefined && !isThere(window.id)) this.#close(window)
    }
  }

  postpone(jump: LeaderMicros): void {
    for (const window of this.#windows.values()) {
      const { successor: next, entry } = window
      window.until = moved(window.until, jump)
      window.successor = next && { ...next, due: moved(next.due, jump), expires: moved(next.expires, jump) }
      if (entry !== undefined) this.#due.update(entry, window.until)
    }
  }

  #close(window: Window | undefined): void {
    if (window === undefined) return
    if (window.entry !== undefined) this.#due.remove(window.entry)
    this.#windows.delete(window.deduplication)
    assert(this.#due.size <= this.#windows.size, 'only open windows have an expiry')
  }
}
