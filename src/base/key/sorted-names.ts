/** A list of names in the order of their UTF-8 bytes, for pages and snapshots. */

import { compareKeys, positionOf } from './key-order.ts'

export class SortedNames {
  readonly #names: string[]

  constructor(names: Iterable<string> = []) {
    this.#names = [...names].sort(compareKeys)
  }

  /** Adds a name, which must not be in the list. */
  add(name: string): void {
    this.#names.splice(positionOf(this.#names, name), 0, name)
  }

  delete(name: string): void {
    const at = positionOf(this.#names, name)
    if (this.#names[at] === name) this.#names.splice(at, 1)
  }

  /** Returns at most `limit` names that follow `after`; `''` comes before all names. */
  after(after: string, limit: number): readonly string[] {
    const at = positionOf(this.#names, after)
    const from = this.#names[at] === after ? at + 1 : at
    return this.#names.slice(from, from + limit)
  }

  all(): readonly string[] {
    return this.#names.slice()
  }
}
