/**
 * Decides how long deletions and lost values are kept.
 *
 * A deletion is kept until every member has it, because a member without it could still bring an older value. A member
 * that stays away delays this by at most {@link DELETION_MS}. After that, a value that it wrote before the deletion
 * counts as new, but the deleted value itself never returns: replicas remember that they have seen it. Deletions of
 * counters wait without a limit, because a sum that comes back could not be divided into old and new.
 */

import { equalBytes } from '../../../../base/binary/bytes.ts'
import type { Dot } from '../../../../base/causality/dot.ts'
import type { Millis } from '../../../../base/time.ts'
import { competes, type EventualItem, isDead, KIND } from '../../../../contract/model/eventual/item.ts'
import { isValue } from './draft.ts'
import { type Entry, newestOf } from './entries.ts'

/** How long a deletion waits for members that are away: a week. */
export const DELETION_MS: Millis = 7 * 86_400_000
/** How long a value that has lost against a newer one can be read: a day after the last change of its key. */
export const LOSER_MS: Millis = 86_400_000
/** The most entries of each kind that one review changes, so that it does not delay other work. */
const MOST_REVIEWED = 1000

/** The items of an entry that are no longer needed. */
export interface Aged {
  readonly map: string
  readonly key: string
  readonly dots: readonly Dot[]
}

/** Entries with the time of their last change. The oldest change comes first. */
type Waiting = Map<Entry, Millis>

export class Aging {
  /** The keys whose values are in conflict. */
  readonly conflicts: Set<Entry> = new Set()
  readonly #losers: Waiting = new Map()
  readonly #deletions: Waiting = new Map()
  readonly #deletedCounts: Waiting = new Map()

  /** How many keys keep something that was deleted or has lost. */
  get size(): number {
    return this.#losers.size + this.#deletions.size + this.#deletedCounts.size
  }

  changed(entry: Entry, now: Millis): void {
    const items = entry.nonMembers
    this.#losers.delete(entry)
    this.#deletions.delete(entry)
    this.#deletedCounts.delete(entry)
    if (isContested(items)) this.conflicts.add(entry)
    else this.conflicts.delete(entry)
    if (items.length > 1 && items.filter(competes).length > 1) this.#losers.set(entry, now)
    else if (items.some(({ kind }) => kind === KIND.deletion)) this.#deletions.set(entry, now)
    else if (items.some(isDead)) this.#deletedCounts.set(entry, now)
  }

  /**
   * Returns the items that can be forgotten now.
   *
   * @param confirmedAt a time for which every member has confirmed that it has all changes that this replica had then
   */
  review(now: Millis, confirmedAt: Millis): readonly Aged[] {
    return [
      ...agedIn(this.#losers, now - LOSER_MS, (item, items) => competes(item) && item !== newestOf(items)),
      ...agedIn(this.#deletions, Math.max(confirmedAt, now - DELETION_MS), ({ kind }) => kind === KIND.deletion),
      ...agedIn(this.#deletedCounts, confirmedAt, isDead),
    ]
  }
}

/** Selects items from the entries that have not changed since `before`. */
function agedIn(
  waiting: Waiting,
  before: Millis,
  isOver: (item: EventualItem, items: readonly EventualItem[]) => boolean,
): readonly Aged[] {
  const aged: Aged[] = []
  for (const [{ map, key, items }, since] of waiting) {
    if (since >= before || aged.length >= MOST_REVIEWED) break
    aged.push({ map, key, dots: items.filter((item) => isOver(item, items)) })
  }
  return aged
}

/** Whether different values compete for one place in the value of a key. */
function isContested(items: readonly EventualItem[]): boolean {
  if (items.length < 2) return false
  const first = new Map<string, EventualItem>()
  for (const item of items) {
    if (!isValue(item)) continue
    const other = first.get(item.path)
    if (other === undefined) first.set(item.path, item)
    else if (isDifferent(item, other)) return true
  }
  return false
}

/** The items that compete with different values for their place. */
export function contestedItems(items: readonly EventualItem[]): readonly EventualItem[] {
  const places = Map.groupBy(items.filter(isValue), ({ path }) => path)
  return [...places.values()].filter((competitors) => isContested(competitors)).flat()
}

function isDifferent(one: EventualItem, other: EventualItem): boolean {
  return (one.kind === KIND.deletion) !== (other.kind === KIND.deletion) || !equalBytes(one.value, other.value)
}
