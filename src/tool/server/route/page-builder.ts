/** Collects a page of items that may be large. */

/** How many characters as JSON the items of a page may have: a single value may have a megabyte. */
const MOST_CHARACTERS = 4 * 1024 * 1024

export class PageBuilder<Item> {
  readonly items: Item[] = []
  readonly #limit: number
  #characters = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get isFull(): boolean {
    return this.items.length >= this.#limit || this.#characters >= MOST_CHARACTERS
  }

  add(item: Item): void {
    this.items.push(item)
    this.#characters += JSON.stringify(item).length
  }
}
