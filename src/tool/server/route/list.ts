/** Answers requests for lists: the parameters that all lists have, and pages cut out of the whole list. */

import { choice, type Field, integer, textOrEmpty } from '../../operation/field.ts'
import { OWN_PREFIX } from '../access/grant.ts'
import type { Page } from '../schema/answer/basic.ts'

/** The most items of a page: more than any page shows, and still a small answer. */
const MOST_ITEMS = 10_000

export interface ListFields<Order extends string> {
  readonly [name: string]: Field<unknown>
  readonly filter: Field<string>
  readonly sort: Field<Order>
  readonly order: Field<'asc' | 'desc'>
  readonly offset: Field<number>
  readonly limit: Field<number>
}

/**
 * Declares the parameters of a list.
 *
 * @param orders the members by which the list can be sorted; the first is the default
 */
export function listFields<const Order extends string>(...orders: readonly Order[]): ListFields<Order> {
  return {
    filter: textOrEmpty('Only items whose name contains this text. Those of Troupe itself need the text `troupe/`.'),
    sort: choice('The member by which the whole list is sorted.', ...orders),
    order: choice('Ascending or descending.', 'asc', 'desc'),
    offset: integer('How many items to skip.', 0, Number.MAX_SAFE_INTEGER, 0),
    limit: integer('The most items to return.', 0, MOST_ITEMS, MOST_ITEMS),
  }
}

/**
 * Whether a list shows a name. Troupe's own datasets, such as the list of actions, are shown only if the filter begins
 * like their names.
 */
export function isListed(name: string, filter: string): boolean {
  return name.includes(filter) && (!name.startsWith(OWN_PREFIX) || filter.startsWith(OWN_PREFIX))
}

export interface PageQuery<Item> {
  readonly sort: keyof Item
  readonly order: 'asc' | 'desc'
  readonly offset: number
  readonly limit: number
}

/** Sorts the whole list, then cuts the wanted page out of it. */
export function pageOf<Item>(items: readonly Item[], { sort, order, offset, limit }: PageQuery<Item>): Page<Item> {
  const sign = order === 'asc' ? 1 : -1
  const sorted = items.toSorted((one, other) => sign * compare(one[sort], other[sort]))
  return { items: sorted.slice(offset, offset + limit), total: items.length }
}

/** Compares two members of items: numbers by their value, and everything else as text. */
function compare(one: unknown, other: unknown): number {
  if (typeof one === 'number' && typeof other === 'number') return one - other
  const [left, right] = [String(one), String(other)]
  return left === right ? 0 : left < right ? -1 : 1
}

/** How many characters as JSON the items of a page may have: a single value may have a megabyte. */
const MOST_CHARACTERS = 4 * 1024 * 1024

/** Collects a page of items that may be large. */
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

  /** @param hidden further characters that count towards the size of the page */
  add(item: Item, hidden = 0): void {
    this.items.push(item)
    this.#characters += JSON.stringify(item).length + hidden
  }
}
