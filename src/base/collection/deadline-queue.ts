/** Orders items by their deadlines. It is fast if the deadlines mostly ascend, as those of equally long leases do. */

import type { Millis } from '../time.ts'
import { Heap, type HeapEntry } from './heap.ts'
import { LinkedList, type Place } from './linked-list.ts'

/**
 * An item's deadline: `add` returns it, and `remove` takes it. It is a class, because V8 may allocate the objects of a
 * literal in the old generation. They would keep their items alive until a full garbage collection.
 */
export class Deadline<Item> {
  readonly item: Item
  readonly at: Millis
  /** The place of a deadline that came in order. */
  place: Place<Deadline<Item>> | undefined = undefined
  /** The entry of any other deadline. */
  entry: HeapEntry<Deadline<Item>> | undefined = undefined

  constructor(item: Item, at: Millis) {
    this.item = item
    this.at = at
  }
}

/** A list has the deadlines that came in order, and a heap the others. */
export class DeadlineQueue<Item> {
  readonly #ascending = new LinkedList<Deadline<Item>>()
  readonly #others = new Heap<Deadline<Item>>()

  /** The earliest deadline; Infinity if there is none. */
  get earliest(): Millis {
    return this.#first()?.at ?? Number.POSITIVE_INFINITY
  }

  add(item: Item, at: Millis): Deadline<Item> {
    const deadline = new Deadline(item, at)
    if (at >= (this.#ascending.last?.at ?? at)) deadline.place = this.#ascending.add(deadline)
    else deadline.entry = this.#others.add(deadline, at)
    return deadline
  }

  /** Does nothing if the deadline has left the queue. */
  remove(deadline: Deadline<Item> | undefined): void {
    if (deadline?.entry === undefined) this.#ascending.remove(deadline?.place)
    else this.#others.remove(deadline.entry)
  }

  /** Removes and returns the item with the earliest deadline, if that has come by `now`. */
  takeDue(now: Millis): Item | undefined {
    const first = this.#first()
    if (first === undefined || first.at > now) return undefined
    this.remove(first)
    return first.item
  }

  #first(): Deadline<Item> | undefined {
    const listed = this.#ascending.first
    const other = this.#others.peek()
    // Of two equal deadlines, the one in the heap is older.
    return other !== undefined && (listed === undefined || other.at <= listed.at) ? other : listed
  }
}
