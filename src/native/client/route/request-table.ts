/** Finds the operation that a reply belongs to, by the id of its request. */

import type { Operation } from './operation.ts'

const FEWEST_SLOTS = 256

/**
 * A table with one slot for each value of the id's low bits. Ids count up, so a late reply never finds another
 * operation. With a `Map`, garbage collection took a third of all time: a `Map` replaces its table as entries come and
 * go, and its old tables kept finished operations alive.
 */
export class RequestTable {
  #slots: (Operation<unknown> | undefined)[] = emptySlots(FEWEST_SLOTS)
  #lastId = 0
  #count = 0
  #calls = 0

  /** How many calls of the application the operations stand for. */
  get calls(): number {
    return this.#calls
  }

  /** The last request id that was given. */
  get lastId(): number {
    return this.#lastId
  }

  /** Returns an unused request id, never 0. Ids begin again after 2^32. */
  nextId(): number {
    const mask = this.#slots.length - 1
    do this.#lastId = (this.#lastId + 1) >>> 0
    while (this.#lastId === 0 || this.#slots[this.#lastId & mask] !== undefined)
    return this.#lastId
  }

  /** @param operation has the request id that `nextId` gave last */
  add(operation: Operation<unknown>): void {
    this.#slots[operation.requestId & (this.#slots.length - 1)] = operation
    this.#count++
    this.#calls += operation.calls
    if (this.#count * 2 > this.#slots.length) this.#grow()
  }

  get(id: number): Operation<unknown> | undefined {
    const operation = this.#slots[id & (this.#slots.length - 1)]
    return operation?.requestId === id ? operation : undefined
  }

  delete(id: number): void {
    const operation = this.get(id)
    if (operation === undefined) return
    this.#calls -= operation.calls
    this.#slots[id & (this.#slots.length - 1)] = undefined
    this.#count--
  }

  all(): Operation<unknown>[] {
    return this.#slots.filter((operation) => operation !== undefined)
  }

  /**
   * Doubles the table. The slot of an id is given by its low bits, so ids in different slots cannot collide afterwards.
   */
  #grow(): void {
    const grown = emptySlots(this.#slots.length * 2)
    for (const operation of this.all()) grown[operation.requestId & (grown.length - 1)] = operation
    this.#slots = grown
  }
}

function emptySlots(count: number): (Operation<unknown> | undefined)[] {
  return Array.from({ length: count }, () => undefined)
}
