/**
 * Computes the value of a key at a time. A *deadline* is an item that says when other items of its key expire. It
 * *covers* the items that its writer had: the earlier ones of its own life, and those up to the dots in its value. An item
 * expires with the last deadline that covers it. See decision 66.
 */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { type Dot, readDots } from '../../../../base/causality/dot.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { competes, type EventualItem, isDead, isDeadline, KIND } from '../../../../contract/model/eventual/item.ts'
import { isNewer, newestOf } from './entries.ts'

export const NEVER: Stamp = Number.POSITIVE_INFINITY

export interface Deadline {
  readonly item: EventualItem
  /** The last covered change of each life. */
  readonly reach: readonly Dot[]
}

/** The items of a key at a time. */
export interface Division {
  readonly deadlines: readonly Deadline[]
  /** The items that have not expired, deletions included. */
  readonly alive: readonly EventualItem[]
  readonly expired: readonly EventualItem[]
}

/** Divides the items of a key. An expired value takes those with it that have lost against it, as a deletion does. */
export function divide(items: readonly EventualItem[], now: Stamp): Division {
  const deadlines = items.filter(isDeadline).map((item) => ({ item, reach: reachOf(item) }))
  const others = items.filter((item) => !isDeadline(item))
  const over = new Set(others.filter((item) => !isDead(item) && expiryOfItem(item, deadlines) <= now))
  const winner = newestOf([...over])
  const isOver = (item: EventualItem): boolean =>
    over.has(item) || (winner !== undefined && competes(item) && isNewer(winner, item))
  return { deadlines, alive: others.filter((item) => !isOver(item)), expired: others.filter(isOver) }
}

/** Returns when the last part of a key's value expires; undefined if the key has no value. */
export function expiryOfKey({ alive, deadlines }: Division): Stamp | undefined {
  const parts = partsOf(alive, true)
  return parts.length === 0
    ? undefined
    : parts.reduce((expiresAt, item) => Math.max(expiresAt, expiryOfItem(item, deadlines)), 0)
}

export function covers({ reach }: Deadline, item: EventualItem): boolean {
  const last = lastChangeOf(item)
  return reach.some(({ life, number }) => life === item.life && number >= last)
}

/** The number of the last change that an item includes. */
export function lastChangeOf({ number, count }: EventualItem): number {
  return count?.latest ?? number
}

/** The items that make up a value, without deletions. A deletion also hides the values that have lost against it. */
export function partsOf(items: readonly EventualItem[], isNewest: boolean): readonly EventualItem[] {
  const newest = newestOf(items)
  // A value that was written with another `merge` may be newer, so the reader needs all of them.
  if (isNewest && newest?.kind === KIND.newest && !items.some(({ kind }) => kind === KIND.value)) return [newest]
  const deletion = newestOf(items.filter(({ kind }) => kind === KIND.deletion))
  const isDeleted = (item: EventualItem): boolean =>
    item.kind === KIND.newest && deletion !== undefined && isNewer(deletion, item)
  return items.filter((item) => !isDead(item) && !isDeleted(item))
}

function expiryOfItem(item: EventualItem, deadlines: readonly Deadline[]): Stamp {
  let expiresAt: Stamp | undefined
  for (const deadline of deadlines)
    if (covers(deadline, item)) expiresAt = Math.max(expiresAt ?? 0, deadline.item.stamp)
  return expiresAt ?? NEVER
}

function reachOf({ life, number, value }: EventualItem): readonly Dot[] {
  return value.length === 0 ? [{ life, number }] : [{ life, number }, ...readDots(new ByteReader(value))]
}
