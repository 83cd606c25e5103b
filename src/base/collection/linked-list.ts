/** A doubly linked list, for items that come and go quickly. Unlike a `Set`, it needs no hash and no table. */

/**
 * An item's place in a list: `add` returns it, and `remove` takes it. Its neighbours are private, so that a logger that
 * prints one item does not print all others.
 */
export class Place<Item> {
  readonly item: Item
  /** Undefined after the item has left. */
  list: LinkedList<Item> | undefined
  #previous: Place<Item> | undefined
  #next: Place<Item> | undefined = undefined

  constructor(item: Item, list: LinkedList<Item>, previous: Place<Item> | undefined) {
    this.item = item
    this.list = list
    this.#previous = previous
    if (previous !== undefined) previous.#next = this
  }

  get previous(): Place<Item> | undefined {
    return this.#previous
  }

  get next(): Place<Item> | undefined {
    return this.#next
  }

  /** Connects the neighbours with each other. Only the list calls this. */
  unlink(): void {
    const previous = this.#previous
    const next = this.#next
    if (previous !== undefined) previous.#next = next
    if (next !== undefined) next.#previous = previous
    // A place in the old generation would otherwise keep all later items alive until a full garbage collection.
    this.list = this.#previous = this.#next = undefined
  }
}

export class LinkedList<Item> {
  #first: Place<Item> | undefined = undefined
  #last: Place<Item> | undefined = undefined
  #size = 0

  get size(): number {
    return this.#size
  }

  get first(): Item | undefined {
    return this.#first?.item
  }

  get last(): Item | undefined {
    return this.#last?.item
  }

  /** Adds an item at the end. */
  add(item: Item): Place<Item> {
    const place = new Place(item, this, this.#last)
    this.#first ??= place
    this.#last = place
    this.#size++
    return place
  }

  /** Returns false if the item is not in this list. */
  remove(place: Place<Item> | undefined): boolean {
    if (place?.list !== this) return false
    if (place === this.#first) this.#first = place.next
    if (place === this.#last) this.#last = place.previous
    place.unlink()
    this.#size--
    return true
  }

  /** Yields the items, oldest first. Skips those that are added or removed meanwhile. */
  *[Symbol.iterator](): Generator<Item> {
    const places: Place<Item>[] = []
    for (let place = this.#first; place !== undefined; place = place.next) places.push(place)
    for (const place of places) if (place.list === this) yield place.item
  }
}
