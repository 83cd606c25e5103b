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
    return this.#length === 0 ? Number.POSITIVE_INFINITY : (this.#at[this.#slots[0] ?? 0] ?? 0)
  }

  /** Returns the slot of the message that is due first; -1 if there is none. */
  first(): number {
    return this.#length === 0 ? -1 : (this.#slots[0] ?? -1)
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
    this.#rise(slot, from)
    this.#sink(slot, (this.#places[slot] ?? 1) - 1)
  }

  #grow(capacity: number): void {
    this.#at = resized(this.#at, new Float64Array(capacity))
    this.#places = resized(this.#places, new Int32Array(capacity))
    this.#slots = resized(this.#slots, new Int32Array(capacity))
  }

  #remove(slot: number, place: number): void {
    this.#places[slot] = 0
    const last = this.#slots[--this.#length] ?? 0
    if (last === slot) return
    this.#rise(last, place)
    this.#sink(last, (this.#places[last] ?? 1) - 1)
  }

  #rise(slot: number, from: number): void {
    let place = from
    while (place > 0) {
      const parent = this.#slots[(place - 1) >>> 1] ?? 0
      if (!this.#isBefore(slot, parent)) break
      this.#put(parent, place)
      place = (place - 1) >>> 1
    }
    this.#put(slot, place)
  }

  #sink(slot: number, from: number): void {
    let place = from
    for (let child = 2 * place + 1; child < this.#length; child = 2 * place + 1) {
      const right = child + 1
      if (right < this.#length && this.#isBefore(this.#slots[right] ?? 0, this.#slots[child] ?? 0)) child = right
      const below = this.#slots[child] ?? 0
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

  #isBefore(a: number, b: number): boolean {
    const atA = this.#at[a] ?? 0
    const atB = this.#at[b] ?? 0
    return atA < atB || (atA === atB && this.#idOf(a) < this.#idOf(b))
  }
}
