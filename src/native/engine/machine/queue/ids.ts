/** A sorted list of message ids, each with the slot of its message. */

import { required } from '../../../../base/assert.ts'
import { resized } from './column.ts'

const CHUNK = 512
const FIRST_CHUNK = 16

/** A sorted array of ids. The used part is from `start` to before `end`, because most ids are removed at the start. */
interface Chunk {
  ids: Float64Array
  slots: Int32Array
  start: number
  end: number
}

/**
 * The list is a tree of two levels, whose leaves are short sorted arrays; it serves as index and as order. New ids are
 * higher than all others, so leaves are full, except for the last one and those from which ids were removed.
 *
 * Invariant: no leaf is empty.
 */
export class IdList {
  readonly #chunks: Chunk[] = []
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Finds the slot of `id`; -1 if the id is not in the list. */
  find(id: number): number {
    const chunk = this.#chunks[this.#chunkOf(id)]
    if (chunk === undefined) return -1
    const at = lowerBound(chunk, id)
    return at < chunk.end && chunk.ids[at] === id ? required(chunk.slots[at], 'a slot') : -1
  }

  /** Returns the slot of the lowest id; -1 if the list is empty. */
  first(): number {
    const chunk = this.#chunks[0]
    return chunk?.slots[chunk.start] ?? -1
  }

  add(id: number, slot: number): void {
    const position = this.#chunkOf(id)
    let chunk = this.#chunks[position]
    if (chunk === undefined) chunk = this.#insert(0)
    else if (chunk.end === chunk.ids.length) chunk = this.#makeRoom(chunk, position, id)
    const isLast = chunk.end === chunk.start || required(chunk.ids[chunk.end - 1], 'an id') < id
    const at = isLast ? chunk.end : lowerBound(chunk, id)
    if (at < chunk.end) {
      chunk.ids.copyWithin(at + 1, at, chunk.end)
      chunk.slots.copyWithin(at + 1, at, chunk.end)
    }
    chunk.ids[at] = id
    chunk.slots[at] = slot
    chunk.end++
    this.#size++
  }

  /** Removes an id. Returns false if the id was not in the list. */
  remove(id: number): boolean {
    const position = this.#chunkOf(id)
    const chunk = this.#chunks[position]
    if (chunk === undefined) return false
    const at = lowerBound(chunk, id)
    if (at === chunk.end || chunk.ids[at] !== id) return false
    if (at === chunk.start) chunk.start++
    else {
      chunk.ids.copyWithin(at, at + 1, chunk.end)
      chunk.slots.copyWithin(at, at + 1, chunk.end)
      chunk.end--
    }
    this.#size--
    if (chunk.start === chunk.end) this.#chunks.splice(position, 1)
    return true
  }

  /** Calls `visit` with the slots of the ids above `after`, in order, until it returns false. */
  forEach(after: number, visit: (slot: number) => boolean): void {
    for (let position = this.#chunkOf(after); position < this.#chunks.length; position++) {
      const chunk = required(this.#chunks[position], 'a chunk')
      for (let at = lowerBound(chunk, after); at < chunk.end; at++) {
        if (chunk.ids[at] !== after && !visit(required(chunk.slots[at], 'a slot'))) return
      }
    }
  }

  slots(): Int32Array {
    const slots = new Int32Array(this.#size)
    let at = 0
    for (const chunk of this.#chunks) {
      slots.set(chunk.slots.subarray(chunk.start, chunk.end), at)
      at += chunk.end - chunk.start
    }
    return slots
  }

  /** Finds the last chunk whose first id is at most `id`, or the first chunk. */
  #chunkOf(id: number): number {
    let low = 0
    let high = this.#chunks.length
    // Look at both ends first, because most ids are added to the last chunk and removed from the first.
    if (high <= 1 || !this.#beginsBy(1, id)) return 0
    if (this.#beginsBy(high - 1, id)) return high - 1
    while (high - low > 1) {
      const middle = (low + high) >>> 1
      if (this.#beginsBy(middle, id)) low = middle
      else high = middle
    }
    return low
  }

  /** Whether the first id of the chunk at this position is at most `id`. */
  #beginsBy(position: number, id: number): boolean {
    const chunk = required(this.#chunks[position], 'a chunk')
    return required(chunk.ids[chunk.start], 'an id') <= id
  }

  #insert(position: number): Chunk {
    const size = this.#chunks.length === 0 ? FIRST_CHUNK : CHUNK
    const chunk = { ids: new Float64Array(size), slots: new Int32Array(size), start: 0, end: 0 }
    this.#chunks.splice(position, 0, chunk)
    return chunk
  }

  /** Makes room for `id` in a chunk that is used to its end. */
  #makeRoom(chunk: Chunk, position: number, id: number): Chunk {
    const { ids, slots, start, end } = chunk
    if (start === 0 && end === CHUNK) return this.#divide(chunk, position, id)
    if (start === 0) {
      chunk.ids = resized(ids, new Float64Array(2 * end))
      chunk.slots = resized(slots, new Int32Array(2 * end))
      return chunk
    }
    // Most ids are added at the end and removed at the front. Begin a new chunk, because this one will soon be empty.
    if (end === CHUNK && required(ids[end - 1], 'an id') < id && position === this.#chunks.length - 1)
      return this.#insert(position + 1)
    ids.copyWithin(0, start, end)
    slots.copyWithin(0, start, end)
    chunk.start = 0
    chunk.end = end - start
    return chunk
  }

  /** Makes room for `id` in a full chunk: in a new one if the id comes last, otherwise by splitting. */
  #divide(chunk: Chunk, position: number, id: number): Chunk {
    const next = this.#insert(position + 1)
    if (required(chunk.ids[CHUNK - 1], 'an id') < id) return next
    const half = CHUNK >>> 1
    next.ids.set(chunk.ids.subarray(half))
    next.slots.set(chunk.slots.subarray(half))
    next.end = CHUNK - half
    chunk.end = half
    return required(next.ids[0], 'an id') <= id ? next : chunk
  }
}

/** Finds the place of the first id that is not below `id`. */
function lowerBound(chunk: Chunk, id: number): number {
  let low = chunk.start
  let high = chunk.end
  // Look at the end first, because most ids are removed at the start and added at the end.
  if (low < high && required(chunk.ids[low], 'an id') >= id) return low
  if (low < high && required(chunk.ids[high - 1], 'an id') < id) return high
  while (low < high) {
    const middle = (low + high) >>> 1
    if (required(chunk.ids[middle], 'an id') < id) low = middle + 1
    else high = middle
  }
  return low
}
