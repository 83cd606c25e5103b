/**
 * A set and a map for items that come and go quickly, such as the calls that wait for their answers.
 *
 * V8 replaces the table of a `Set` or `Map` as items come and go, and links the old table to the new one. Once a table
 * is in the old generation, it keeps all later tables and their items alive until the next full garbage collection.
 * These collections cut that chain: now and then they move their items to a new `Set` or `Map`.
 */

/**
 * The fewest additions between two moves. Larger collections move less often, so each addition costs the same. With
 * hundreds, the collections of a consumer's many shards would reach the old generation between two moves.
 */
const LEAST_ADDITIONS = 16

export class TurnoverSet<Item> {
  #items = new Set<Item>()
  #additions = 0

  get size(): number {
    return this.#items.size
  }

  has(item: Item): boolean {
    return this.#items.has(item)
  }

  add(item: Item): void {
    if (isDue(++this.#additions, this.#items.size)) {
      this.#additions = 0
      this.#items = new Set(this.#items)
    }
    this.#items.add(item)
  }

  delete(item: Item): boolean {
    return this.#items.delete(item)
  }

  /** Yields the items, oldest first. Skips those that are deleted meanwhile, and may skip those that are added. */
  *[Symbol.iterator](): Generator<Item> {
    for (const item of this.#items) if (this.#items.has(item)) yield item
  }
}

export class TurnoverMap<Key, Value> {
  #entries = new Map<Key, Value>()
  #additions = 0

  get size(): number {
    return this.#entries.size
  }

  has(key: Key): boolean {
    return this.#entries.has(key)
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key)
  }

  set(key: Key, value: Value): void {
    if (isDue(++this.#additions, this.#entries.size)) {
      this.#additions = 0
      this.#entries = new Map(this.#entries)
    }
    this.#entries.set(key, value)
  }

  delete(key: Key): boolean {
    return this.#entries.delete(key)
  }

  clear(): void {
    this.#entries = new Map()
  }

  /** Yields the entries, oldest first. Skips those that are deleted meanwhile, and may skip new ones. */
  *[Symbol.iterator](): Generator<readonly [Key, Value]> {
    for (const entry of this.#entries) if (this.#entries.get(entry[0]) === entry[1]) yield entry
  }

  *values(): Generator<Value> {
    for (const [, value] of this) yield value
  }
}

function isDue(additions: number, size: number): boolean {
  return additions > LEAST_ADDITIONS + 2 * size
}
