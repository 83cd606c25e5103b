/** Answers requests for lists: their common parameters, and the part of the whole list that these select. */

import { choice, type Field, integer, textOrEmpty } from '../../operation/field.ts'
import { type Kind, OWN_PREFIX } from '../access/grant.ts'
import type { Page } from '../schema/answer/basic.ts'
import type { Call } from './route.ts'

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
 * Returns the datasets that fit the filter, and that the token may read. Troupe's own datasets, such as the list of
 * actions, are shown only if the filter begins like their names.
 */
export function listed<Dataset extends { readonly name: string }>(
  kind: Kind,
  all: readonly Dataset[],
  { query: { filter }, may }: Pick<Call<{ readonly filter: string }>, 'query' | 'may'>,
): Dataset[] {
  const isShown = (name: string): boolean => !name.startsWith(OWN_PREFIX) || filter.startsWith(OWN_PREFIX)
  return all.filter(({ name }) => name.includes(filter) && isShown(name) && may('read', kind, name))
}

interface SliceQuery<Item> {
  readonly sort: keyof Item
  readonly order: 'asc' | 'desc'
  readonly offset: number
  readonly limit: number
}

/** Sorts the whole list, then cuts the wanted page out of it. */
export function sortedSlice<Item>(
  items: readonly Item[],
  { sort, order, offset, limit }: SliceQuery<Item>,
): Page<Item> {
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
