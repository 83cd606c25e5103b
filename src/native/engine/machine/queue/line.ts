/** Many ordered lists of numbered items, in which most items are added at the end and removed at the start. */

import { required } from '../../../../base/assert.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { Rows } from '../../records/rows.ts'
import { resized } from './column.ts'

/** The position of each field in the row of an item. */
const FIELD = { rank: 0, next: 2, previous: 3 } as const
const ITEM_WORDS = 4

/** The items of a list that were added between others. A heap finds their order faster than a list. */
interface Late {
  readonly heap: Heap<number>
  readonly entries: Map<number, HeapEntry<number>>
}

/**
 * Many numbered lists; each item is in one list at most. The lists are doubly linked.
 *
 * Invariant: ranks ascend along a list. A list has items in a {@link Late} heap only while it has linked ones, too.
 */
export class Lines {
  /** A row for each item. */
  readonly items: Rows
  /** The first and the last item of each list, plus one; 0 for an empty list. */
  #heads: Int32Array = new Int32Array(0)
  #tails: Int32Array = new Int32Array(0)
  #sizes: Int32Array = new Int32Array(0)
  readonly #late: Map<number, Late> = new Map()

  constructor(cold?: ColdStore) {
    this.items = new Rows(ITEM_WORDS, cold)
  }

  rankOf(item: number): number {
    return this.items.double(item, FIELD.rank)
  }

  /** While an item is in no list, the owner may store any number as its rank. */
  setRank(item: number, rank: number): void {
    this.items.setDouble(item, FIELD.rank, rank)
  }

  growLines(capacity: number): void {
    if (capacity <= this.#heads.length) return
    this.#heads = resized(this.#heads, new Int32Array(capacity))
    this.#tails = resized(this.#tails, new Int32Array(capacity))
    this.#sizes = resized(this.#sizes, new Int32Array(capacity))
  }

  sizeOf(line: number): number {
    return this.#sizes[line] ?? 0
  }

  isEmpty(line: number): boolean {
    return this.#heads[line] === 0 && (this.#late.size === 0 || !this.#late.has(line))
  }

  /** Returns the first item of a list; -1 if the list is empty. */
  first(line: number): number {
    const head = required(this.#heads[line], 'a head') - 1
    const late = this.#late.size === 0 ? undefined : this.#late.get(line)
    if (late === undefined) return head
    return head === -1 || late.heap.lowest < this.rankOf(head) ? required(late.heap.peek(), 'a late item') : head
  }

  /** Visits the items of a list, in no certain order. */
  forEach(line: number, visit: (item: number) => void): void {
    for (let item = (this.#heads[line] ?? 0) - 1; item !== -1; item = this.items.word(item, FIELD.next)) visit(item)
    for (const item of this.#late.get(line)?.entries.keys() ?? []) visit(item)
  }

  insert(line: number, item: number, rank: number): void {
    this.#sizes[line] = this.sizeOf(line) + 1
    const { words, doubles } = this.items.writable(item)
    const at = this.items.startOf(item)
    doubles[(at + FIELD.rank) >>> 1] = rank
    const head = required(this.#heads[line], 'a head') - 1
    const tail = required(this.#tails[line], 'a tail') - 1
    if (tail === -1 || this.rankOf(tail) <= rank) {
      words[at + FIELD.previous] = tail
      words[at + FIELD.next] = -1
      if (tail === -1) this.#heads[line] = item + 1
      else this.items.setWord(tail, FIELD.next, item)
      this.#tails[line] = item + 1
    } else if (rank < this.rankOf(head)) {
      words[at + FIELD.previous] = -1
      words[at + FIELD.next] = head
      this.items.setWord(head, FIELD.previous, item)
      this.#heads[line] = item + 1
    } else this.#insertLate(line, item, rank)
  }

  remove(line: number, item: number): void {
    this.#sizes[line] = this.sizeOf(line) - 1
    if (this.#late.size > 0 && this.#removeLate(line, item)) return
    const { words } = this.items.readable(item)
    const at = this.items.startOf(item)
    const previous = required(words[at + FIELD.previous], 'a link')
    const next = required(words[at + FIELD.next], 'a link')
    if (previous === -1) this.#heads[line] = next + 1
    else this.items.setWord(previous, FIELD.next, next)
    if (next === -1) this.#tails[line] = previous + 1
    else this.items.setWord(next, FIELD.previous, previous)
  }

  #insertLate(line: number, item: number, rank: number): void {
    let late = this.#late.get(line)
    if (late === undefined) {
      late = { heap: new Heap(), entries: new Map() }
      this.#late.set(line, late)
    }
    late.entries.set(item, late.heap.add(item, rank))
  }

  #removeLate(line: number, item: number): boolean {
    const late = this.#late.get(line)
    const entry = late?.entries.get(item)
    if (late === undefined || entry === undefined) return false
    late.heap.remove(entry)
    late.entries.delete(item)
    if (late.entries.size === 0) this.#late.delete(line)
    return true
  }
}
