/** Compares the locks of ranges, which stand for all keys in them, present or absent, with other locks. */

import { rangeOfKey, rangesOverlap } from '../../../../base/key/key-ranges.ts'
import { type HeldRanges, unheld } from '../../../format/command/range.ts'

/**
 * Says for the name of each lock whether it is exclusive. A command that names a key or has `ranges` also shares the lock
 * of their map, which `clear` needs for itself.
 */
export type Locks = ReadonlyMap<string, boolean> & { readonly ranges?: readonly HeldRanges[] }

export function withRanges(named: Map<string, boolean>, ranges: readonly HeldRanges[]): Locks {
  return ranges.length === 0 ? named : Object.assign(named, { ranges })
}

/** Whether a range of one command shares a key with the other, and one of them needs this key for itself. */
export function collideInRange(one: Locks, other: Locks): boolean {
  return (
    collide(one.ranges ?? [], other.ranges) ||
    (other.ranges !== undefined && collide(keysOf(one), other.ranges)) ||
    (one.ranges !== undefined && collide(keysOf(other), one.ranges))
  )
}

/** Takes the keys and ranges away that the ranges of the holders have in the same mode, or in a stronger one. */
export function withoutHeldRanges(
  named: Map<string, boolean>,
  { ranges = [] }: Locks,
  held: readonly HeldRanges[],
): Locks {
  for (const [lock, isExclusive] of held.length === 0 ? [] : named) {
    const key = keyOf(lock, isExclusive)
    if (key !== undefined && unheld(key, held) === undefined) named.delete(lock)
  }
  return withRanges(
    named,
    ranges.flatMap((wanted) => unheld(wanted, held) ?? []),
  )
}

function collide(wanted: readonly HeldRanges[], held: readonly HeldRanges[] = []): boolean {
  return wanted.some(({ map, ranges, isExclusive }) =>
    held.some(
      (other) => other.map === map && (isExclusive || other.isExclusive) && rangesOverlap(ranges, other.ranges),
    ),
  )
}

function keysOf(locks: Locks): readonly HeldRanges[] {
  return [...locks].flatMap(([lock, isExclusive]) => keyOf(lock, isExclusive) ?? [])
}

/** Returns the lock of a key as a range; undefined for that of a map or a message. */
function keyOf(lock: string, isExclusive: boolean): HeldRanges | undefined {
  const at = lock.indexOf('\0')
  return at <= 0 ? undefined : { map: lock.slice(0, at), ranges: [rangeOfKey(lock.slice(at + 1))], isExclusive }
}
