/**
 * Finds items of a key that has many, such as the elements of a set. It has columns of numbers beside the items, because
 * `indexOf` searches all numbers of a full key in about a microsecond, and they take little memory.
 */

import { required } from '../../../../base/assert.ts'
import { hashText } from '../../../../base/binary/hash.ts'
import type { Dot } from '../../../../base/causality/dot.ts'
import type { EventualItem } from '../../../../contract/model/eventual/item.ts'

/** Ends each name in a path. */
export const END = '\0'
/** The column with the numbers of the dots. Column n has a hash of the first n names of each path. */
const DOTS = 0
/** Longer paths have no column, so that no client can make the index large. */
const MOST_NAMES = 4
/** V8 keeps numbers up to this one as small integers. */
const SMALL = 2 ** 30 - 1

/** Invariant: each column has one number for each of the key's items, in their order. */
export class ItemIndex {
  readonly #columns = new Map<number, number[]>()

  /** Returns the items at a path and below it, and perhaps a few others. */
  near(items: readonly EventualItem[], place: string): readonly EventualItem[] {
    const depth = place.split(END, MOST_NAMES + 2).length - 1
    if (!place.endsWith(END) || depth > MOST_NAMES) return items
    return this.#positions(items, depth, hashText(place) & SMALL).map((at) => required(items[at], 'an item'))
  }

  /** Returns the position of the item with this dot, or -1. */
  find(items: readonly EventualItem[], { life, number }: Dot): number {
    const isMeant = (at: number): boolean => items[at]?.number === number && items[at].life === life
    return this.#positions(items, DOTS, number & SMALL).find(isMeant) ?? -1
  }

  pushed(item: EventualItem): void {
    for (const [depth, column] of this.#columns) column.push(numberOf(item, depth))
  }

  removed(at: number): void {
    for (const column of this.#columns.values()) column.splice(at, 1)
  }

  /** Keeps the numbers of the items that stay. */
  filter(stays: readonly boolean[]): void {
    for (const [depth, column] of this.#columns)
      this.#columns.set(
        depth,
        column.filter((_, at) => stays[at]),
      )
  }

  #positions(items: readonly EventualItem[], depth: number, number: number): readonly number[] {
    const column = this.#columns.getOrInsertComputed(depth, () => items.map((item) => numberOf(item, depth)))
    const found: number[] = []
    for (let at = column.indexOf(number); at >= 0; at = column.indexOf(number, at + 1)) found.push(at)
    return found
  }
}

function numberOf({ number, path }: EventualItem, depth: number): number {
  return (depth === DOTS ? number : hashText(path.split(END, depth).join(END) + END)) & SMALL
}
