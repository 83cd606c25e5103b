/** The keys of a map in the order of their bytes, in short arrays, so that a change moves only few of them. */

import { compareKeys, positionOf } from '../../../../base/key/key-order.ts'

/** The length at which an array is split. */
const LEAF_KEYS = 512

export class KeyList {
  /** Invariant: no array is empty, and all keys of one come before those of the next. */
  readonly #leaves: string[][] = []

  add(key: string): void {
    const at = this.#leafOf(key)
    const leaf = this.#leaves[at]
    if (leaf === undefined) {
      this.#leaves.push([key])
      return
    }
    leaf.splice(positionOf(leaf, key), 0, key)
    if (leaf.length >= LEAF_KEYS) this.#leaves.splice(at + 1, 0, leaf.splice(LEAF_KEYS / 2))
  }

  remove(key: string): void {
    const at = this.#leafOf(key)
    const leaf = this.#leaves[at]
    if (leaf === undefined) return
    leaf.splice(positionOf(leaf, key), 1)
    if (leaf.length === 0) this.#leaves.splice(at, 1)
  }

  /** Yields the keys from `from` on. The list must not change meanwhile. */
  *from(from: string): Iterable<string> {
    for (let at = this.#leafOf(from); at < this.#leaves.length; at++) {
      const leaf = this.#leaves[at] ?? []
      for (let place = positionOf(leaf, from); place < leaf.length; place++) yield leaf[place] ?? ''
    }
  }

  /** The last array whose first key is not above `key`, or else the first array. */
  #leafOf(key: string): number {
    let low = 0
    let high = this.#leaves.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareKeys(this.#leaves[middle]?.[0] ?? '', key) <= 0) low = middle + 1
      else high = middle
    }
    return Math.max(0, low - 1)
  }
}
