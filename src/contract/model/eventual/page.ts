/** The answers of a replica to reads and scans of an eventually consistent map. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import type { Stamp } from '../../../base/causality/hybrid-clock.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { type EventualItem, isDeadline, KIND } from './item.ts'

export interface Selection {
  readonly map: string
  readonly from: string
  /** The scan ends before this key; `''`: after the last key. */
  readonly until: string
  /** Whether only the newest value counts, and those that have lost against it are left out. */
  readonly isNewest: boolean
  /** Whether only keys whose values are in conflict are wanted. */
  readonly isContested: boolean
}

export interface FoundEntry {
  readonly key: string
  readonly items: readonly EventualItem[]
}

/** A page of a scan. `next` is where the following one begins; undefined at the end. */
export interface Page {
  readonly entries: readonly FoundEntry[]
  readonly next: string | undefined
}

/**
 * Makes the last item of an answer whose key expires. It is no change of a replica, so its number can be the remaining
 * time. Backups store it like other items.
 */
export function shownDeadline(end: Stamp, ttl: Millis): EventualItem {
  return { life: 0, number: ttl, kind: KIND.deadline, path: '', stamp: end, value: NO_BYTES, count: undefined }
}

/** Divides the items of an answer into the parts of the value, and the remaining time; see `shownDeadline`. */
export function withTtl(items: readonly EventualItem[]): {
  readonly items: readonly EventualItem[]
  readonly ttl?: Millis
} {
  const last = items.at(-1)
  return last !== undefined && isDeadline(last) ? { items: items.slice(0, -1), ttl: last.number } : { items }
}

/** Whether an answer has only the dot of this item, because its key is too large. */
export function isLeftOut({ kind, value }: EventualItem): boolean {
  return kind === KIND.value && value.length === 0
}

/** Throws if an answer has left out some items of this key. */
export function checkWhole(map: string, key: string, items: readonly EventualItem[]): void {
  if (!items.some(isLeftOut)) return
  throw new TroupeError(
    'TOO_LARGE',
    `the values of the key '${key}' in the map '${map}' are too large to be read together, because separated nodes ` +
      'have written more than 6 MiB. Delete the key, or make it smaller: remove parts of a `crdt` value with `change`, ' +
      'and replace other values by a write with the `context` that `conflicts` shows',
    { details: { map, key } },
  )
}
