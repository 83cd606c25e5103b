import { assert } from '../assert.ts'

/** An item's place in a heap: `add` returns it, `update` and `remove` take it. */
export class HeapEntry<Item> {
  readonly item: Item
  priority: number
  /** Breaks ties: of two items with equal priorities, the one with the lower number leaves first. */
  readonly order: number
  /** The index in the heap's array; -1 after the entry has left. */
  position = -1

  constructor(item: Item, priority: number, order: number) {
    this.item = item
    this.priority = priority
    this.order = order
  }
}

/**
 * A binary heap (Williams 1964), lowest priority first. Items with equal priorities leave in the order of their
 * insertion.
 */
export class Heap<Item> {
  readonly #entries: HeapEntry<Item>[] = []
  #order = 0

  get size(): number {
    return this.#entries.length
  }

  /** The lowest priority in the heap; Infinity when the heap is empty. */
  get lowest(): number {
    return this.#entries[0]?.priority ?? Number.POSITIVE_INFINITY
  }

  peek(): Item | undefined {
    return this.#entries[0]?.item
  }

  add(item: Item, priority: number): HeapEntry<Item> {
    const entry = new HeapEntry(item, priority, this.#order++)
    this.#entries.push(entry)
    this.#rise(entry, this.#entries.length - 1)
    return entry
  }

  take(): Item | undefined {
    const first = this.#entries[0]
    if (first !== undefined) this.remove(first)
    return first?.item
  }

  update(entry: HeapEntry<Item>, priority: number): void {
    assert(this.#entries[entry.position] === entry, 'an updated entry is in the heap')
    entry.priority = priority
    this.#rise(entry, entry.position)
    this.#sink(entry, entry.position)
  }

  /** Removes an item. Returns false if the item had already left the heap. */
  remove(entry: HeapEntry<Item>): boolean {
    const position = entry.position
    if (this.#entries[position] !== entry) return false
    entry.position = -1
    const last = this.#entries.pop()
    if (last === undefined || last === entry) return true
    this.#rise(last, position)
    this.#sink(last, last.position)
    return true
  }

  #rise(entry: HeapEntry<Item>, from: number): void {
    let at = from
    while (at > 0) {
      const parent = this.#entries[(at - 1) >>> 1]
      if (parent === undefined || !isBefore(entry, parent)) break
      this.#put(parent, at)
      at = (at - 1) >>> 1
    }
    this.#put(entry, at)
  }

  #sink(entry: HeapEntry<Item>, from: number): void {
    let at = from
    while (true) {
      const left = this.#entries[2 * at + 1]
      const right = this.#entries[2 * at + 2]
      const child = left !== undefined && right !== undefined && isBefore(right, left) ? right : left
      if (child === undefined || !isBefore(child, entry)) break
      const below = child.position
      this.#put(child, at)
      at = below
    }
    this.#put(entry, at)
  }

  #put(entry: HeapEntry<Item>, position: number): void {
    this.#entries[position] = entry
    entry.position = position
  }
}

function isBefore<Item>(a: HeapEntry<Item>, b: HeapEntry<Item>): boolean {
  return a.priority < b.priority || (a.priority === b.priority && a.order < b.order)
}
