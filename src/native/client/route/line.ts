/** A first-in, first-out queue from which any item can leave in constant time. */

export class Line<Item> {
  readonly #items = new Set<Item>()
  /** One iterator for all items, because a new one would first skip the places of all deleted items. */
  readonly #cursor = this.#items.values()
  #first: Item | undefined

  get first(): Item | undefined {
    // An iterator that has reached the end misses later items.
    if (this.#items.size > 0) this.#first ??= this.#cursor.next().value
    return this.#first
  }

  add(item: Item): this {
    this.#items.add(item)
    return this
  }

  /** Returns whether the item was in the line. */
  delete(item: Item): boolean {
    if (item === this.#first) this.#first = undefined
    return this.#items.delete(item)
  }
}
