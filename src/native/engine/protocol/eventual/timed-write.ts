/** Executes a write that has a time to live, or whose key has one. The steps see only the items that have not expired. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { type Dot, finderOf, writeDots } from '../../../../base/causality/dot.ts'
import { type Stamp, stampAt } from '../../../../base/causality/hybrid-clock.ts'
import type { VersionVector } from '../../../../base/causality/version-vector.ts'
import { bytesOfItem, type EventualItem, isDead, KIND } from '../../../../contract/model/eventual/item.ts'
import { type Expiry, isAddition, type Write } from '../../../../contract/model/eventual/step.ts'
import { covers, type Deadline, divide, expiryOfKey, lastChangeOf, NEVER } from './deadline.ts'
import { type Difference, deletedCount, differenceOf, type Origin } from './draft.ts'

export interface TimedOrigin extends Origin {
  /** The time of the wall clock. The write's `stamp` may be later. */
  readonly now: Stamp
  /** The changes that the replica has seen. */
  readonly seen: VersionVector
}

/** Like `differenceOf`. A write that adds something, or has a time for a present key, replaces the key's deadlines. */
export function timedDifferenceOf(write: Write, items: readonly EventualItem[], origin: TimedOrigin): Difference {
  const { now, seen } = origin
  const division = divide(items, now)
  const { alive, expired, deadlines } = division
  const expiresAt = expiryOfKey(division)
  const bytes = alive.reduce((sum, item) => sum + bytesOfItem(item), 0)
  const { added, removed: named, hasFound } = differenceOf(write, { items: alive, bytes }, origin)
  // A context may name an expired value. Removing only this one would uncover those that have lost against it.
  const removed = without(named, expired)
  const left = [...without(alive, [...removed, ...added]), ...added].filter((item) => !isDead(item))
  // A deadline must stay, or pass its reach on, while an item that it covers may still arrive.
  const missing = ({ reach }: Deadline): readonly Dot[] => reach.filter((dot) => !seen.covers(dot))
  if (!write.steps.some(isAddition) && (write.expiry === undefined || expiresAt === undefined)) {
    const kept = [...left, ...expired]
    const unused = deadlines.filter((one) => missing(one).length === 0 && !kept.some((item) => covers(one, item)))
    return { added, removed: [...removed, ...unused.map(({ item }) => item)], hasFound }
  }
  const replaced = deadlines.filter((one) => one.item.stamp > now || missing(one).length === 0)
  const reach = [...left.map((item) => ({ life: item.life, number: lastChangeOf(item) })), ...replaced.flatMap(missing)]
  const time = nextExpiry(write.expiry, expiresAt, now)
  return {
    added: [
      ...added,
      ...expired.filter(({ count }) => count !== undefined).map(deletedCount),
      ...(time === NEVER || reach.length === 0 ? [] : [deadlineOf(time, reach, origin)]),
    ],
    removed: [...removed, ...expired.filter(({ count }) => count === undefined), ...replaced.map(({ item }) => item)],
    hasFound: hasFound || (write.steps.length === 0 && expiresAt !== undefined),
  }
}

/** @param expiresAt that of the key before the write; undefined if the key was absent */
function nextExpiry(expiry: Expiry | undefined, expiresAt: Stamp | undefined, now: Stamp): Stamp {
  if (expiry?.keepTtl === true && expiresAt !== undefined) return expiresAt
  if (expiry === undefined || expiry.ttl === Number.POSITIVE_INFINITY) return NEVER
  return (expiry.since === undefined ? now : Math.min(now, stampAt(expiry.since))) + stampAt(expiry.ttl)
}

function deadlineOf(stamp: Stamp, covered: readonly Dot[], origin: Origin): EventualItem {
  const last = new Map<number, number>()
  for (const { life, number } of covered)
    if (life !== origin.life) last.set(life, Math.max(number, last.get(life) ?? 0))
  const value = last.size === 0 ? NO_BYTES : encoded([...last].map(([life, number]) => ({ life, number })))
  return { life: origin.life, number: origin.next(), kind: KIND.deadline, path: '', stamp, value, count: undefined }
}

function encoded(dots: readonly Dot[]): Uint8Array {
  const writer = new ByteWriter(64)
  writeDots(writer, dots)
  return writer.take()
}

function without<Item extends Dot>(items: readonly Item[], dots: readonly Dot[]): readonly Item[] {
  const find = finderOf(dots, items.length)
  return items.filter((item) => find(item) < 0)
}
