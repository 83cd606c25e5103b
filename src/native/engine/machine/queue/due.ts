import { assert, required } from '../../../../base/assert.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { resized, roomFor } from './column.ts'

/**
 * A binary heap in typed arrays, which takes no memory until it is used. Equal times are ordered by id, so that the
 * heap's history does not matter.
 */
export class DueHeap {
  readonly #idOf: (slot: number) => number
  #at: Float64Array = new Float64Array(0)
  /** The place of each slot in the heap, plus one; 0 if the slot is not in the heap. */
  #places: Int32Array = new Int32Array(0)
  #slots: Int32Array = new Int32Array(0)
  #length = 0

  constructor(idOf: (slot: number) => number) {
    this.#idOf = idOf
  }

  get dueAt(): LeaderMicros {
    return this.#length === 0 ? Number.POSITIVE_INFINITY : this.#timeOf(this.#slotAt(0))
  }

  /** Returns the slot of the message that is due first; -1 if there is none. */
  first(): number {
    return this.#length === 0 ? -1 : this.#slotAt(0)
  }

  /** Returns a copy of the slots in the heap. */
  slots(): Int32Array {
    return this.#slots.slice(0, this.#length)
  }

  /** Sets when the message in `slot` is due; Infinity removes it. */
  set(slot: number, at: LeaderMicros): void {
    const place = (this.#places[slot] ?? 0) - 1
    if (at === Number.POSITIVE_INFINITY) {
      if (place >= 0) this.#remove(slot, place)
      return
    }
    if (slot >= this.#at.length) this.#grow(roomFor(slot, this.#at.length))
    this.#at[slot] = at
    const from = place < 0 ? this.#length++ : place
    this.#sink(slot, this.#rise(slot, from))
  }

  #grow(capacity: number): void {
    this.#at = resized(this.#at, new Float64Array(capacity))
    this.#places = resized(this.#places, new Int32Array(capacity))
    this.#slots = resized(this.#slots, new Int32Array(capacity))
  }

  #remove(slot: number, place: number): void {
    assert(this.#slots[place] === slot, 'the heap has a message at its noted place')
    this.#places[slot] = 0
    const last = this.#slotAt(--this.#length)
    if (last !== slot) this.#sink(last, this.#rise(last, place))
  }

  /** Moves the parents that are due later down. Returns the place that becomes free. */
  #rise(slot: number, from: number): number {
    let place = from
    while (place > 0) {
      const parent = this.#slotAt((place - 1) >>> 1)
      if (!this.#isBefore(slot, parent)) break
      this.#put(parent, place)
      place = (place - 1) >>> 1
    }
    return place
  }

  #sink(slot: number, from: number): void {
    let place = from
    for (let child = 2 * place + 1; child < this.#length; child = 2 * place + 1) {
      const right = child + 1
      if (right < this.#length && this.#isBefore(this.#slotAt(right), this.#slotAt(child))) child = right
      const below = this.#slotAt(child)
      if (!this.#isBefore(below, slot)) break
      this.#put(below, place)
      place = child
    }
    this.#put(slot, place)
  }

  #put(slot: number, place: number): void {
    this.#slots[place] = slot
    this.#places[slot] = place + 1
  }

  #slotAt(place: number): number {
    return required(this.#slots[place], 'a place of the heap')
  }

  #timeOf(slot: number): LeaderMicros {
    return required(this.#at[slot], 'a due time')
  }

  #isBefore(a: number, b: number): boolean {
    const atA = this.#timeOf(a)
    const atB = this.#timeOf(b)
    return atA < atB || (atA === atB && this.#idOf(a) < this.#idOf(b))
  }
}
