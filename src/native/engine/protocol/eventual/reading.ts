/** Reads keys and pages of keys from a replica. */

import type { Dot } from '../../../../base/causality/dot.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { type EventualItem, isDeadline } from '../../../../contract/model/eventual/item.ts'
import type { FoundEntry, Page, Selection } from '../../../../contract/model/eventual/page.ts'
import { contestedItems } from './aging.ts'
import { divide, partsOf } from './deadline.ts'
import type { Entry } from './entries.ts'
import type { EventualReplica } from './replica.ts'
import { shownItems, withinRoom } from './shown.ts'

/** How many entries a scan looks at before it returns a page, so that it does not delay other work. */
const MOST_VISITED = 10_000

/** Returns the parts of a key's value, as `shownItems` does. */
export function readItems(
  replica: EventualReplica,
  map: string,
  key: string,
  isNewest: boolean,
): readonly EventualItem[] {
  const entry = replica.entries.get(map, key)
  return entry === undefined ? [] : itemsOf(replica, entry, isNewest)
}

/**
 * Reads the entries in the order of their keys, up to a limit.
 *
 * @param room how many entries, and about how many bytes, the page may have; it has at least one entry if there is one
 */
export function readPage(
  replica: EventualReplica,
  { map, from, until, isNewest, isContested }: Selection,
  room: { readonly entries: number; readonly bytes: number },
): Page {
  const { conflicts } = replica.aging
  const found: FoundEntry[] = []
  let bytes = 0
  let visited = 0
  for (const entry of isContested && conflicts.size === 0 ? [] : replica.entries.from(map, from)) {
    const { key } = entry
    if (until !== '' && compareKeys(key, until) >= 0) break
    if (found.length >= room.entries || bytes >= room.bytes || visited >= MOST_VISITED)
      return { entries: found, next: key }
    visited++
    if (isContested && !conflicts.has(entry)) continue
    const items = isContested ? conflictOf(replica, entry) : itemsOf(replica, entry, isNewest)
    if (items.length === 0) continue
    found.push({ key, items })
    bytes += entry.bytes + key.length
  }
  return { entries: found, next: undefined }
}

/** The maps that have keys. In large maps, keys that were just deleted or have expired count, too, because counting takes time. */
export function mapSizes(replica: EventualReplica): readonly { readonly name: string; readonly keys: number }[] {
  const { entries } = replica
  const sizes = entries.maps.map((name) => {
    const all = entries.sizeOf(name)
    if (all > MOST_VISITED) return { name, keys: all }
    let keys = 0
    for (const entry of entries.from(name, '')) if (itemsOf(replica, entry, true).length > 0) keys++
    return { name, keys }
  })
  return sizes.filter(({ keys }) => keys > 0).toSorted((one, other) => compareKeys(one.name, other.name))
}

/** Whether a replica has these changes, and all earlier ones of the same runs of replicas. */
export function hasSeen({ seen }: EventualReplica, after: readonly Dot[]): boolean {
  return after.every((dot) => seen.covers(dot))
}

function itemsOf({ expiries }: EventualReplica, entry: Entry, isNewest: boolean): readonly EventualItem[] {
  if (entry.items.some(isDeadline)) return shownItems(entry, expiries.now, isNewest)
  return withinRoom(partsOf(entry.items, isNewest), entry.bytes)
}

function conflictOf({ expiries }: EventualReplica, { items, bytes }: Entry): readonly EventualItem[] {
  return withinRoom(contestedItems(divide(items, expiries.now).alive), bytes)
}
