/** Finds the items of a key by their path, for the paths that a write changes. */

import type { EventualItem } from '../../../../contract/model/eventual/item.ts'

/** Up to this number of paths, comparing an item's path with each of them is faster than looking up its parts. */
const FEW = 8
/** Ends each name in a path. */
const END = '\0'

export class PlaceIndex {
  /** For each path, the items at this path and below it. */
  readonly #places = new Map<string, Set<EventualItem>>()

  constructor(places: Iterable<string>) {
    for (const place of places) this.#places.set(place, new Set())
  }

  /** Returns a copy of the list of items at exactly this path. */
  at(place: string): readonly EventualItem[] {
    return this.below(place).filter(({ path }) => path === place)
  }

  /** Returns a copy of the list of items at this path and below it. */
  below(place: string): readonly EventualItem[] {
    return Array.from(this.#places.get(place) ?? [])
  }

  add(item: EventualItem): void {
    this.#visit(item, addTo)
  }

  delete(item: EventualItem): void {
    this.#visit(item, deleteFrom)
  }

  /** Visits the lists of all paths at or above the item's own. */
  #visit(item: EventualItem, visit: (items: Set<EventualItem>, item: EventualItem) => void): void {
    const { path } = item
    if (this.#places.size <= FEW) {
      for (const [place, items] of this.#places) if (path.startsWith(place)) visit(items, item)
      return
    }
    for (let end = 0; end >= 0; end = path.indexOf(END, end) + 1 || -1) {
      const items = this.#places.get(path.slice(0, end))
      if (items !== undefined) visit(items, item)
    }
  }
}

function addTo(items: Set<EventualItem>, item: EventualItem): void {
  items.add(item)
}

function deleteFrom(items: Set<EventualItem>, item: EventualItem): void {
  items.delete(item)
}
