/** Reads keys and pages of keys from a replica. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Dot } from '../../../../base/causality/dot.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { type EventualItem, isDead, KIND, NO_BYTES, writeItem } from '../../../../contract/model/eventual/item.ts'
import type { FoundEntry, Page, Selection } from '../../../../contract/model/eventual/page.ts'
import { contestedItems } from './aging.ts'
import { type Entry, isNewer, newestOf } from './entries.ts'
import type { EventualReplica } from './replica.ts'

/** About how many bytes of a key one answer has. Separated nodes can together exceed the limits of a key. */
const ENTRY_ROOM_BYTES: number = 6 * 2 ** 20
/** The most bytes of a character in an encoded text. */
const CHARACTER_BYTES = 3

/** How many entries a scan looks at before it returns a page, so that it does not delay other work. */
const MOST_VISITED = 10_000

/** Returns the parts of a key's value; none if the key has no value. */
export function readItems(
  { entries }: EventualReplica,
  map: string,
  key: string,
  isNewest: boolean,
): readonly EventualItem[] {
  const entry = entries.get(map, key)
  return entry === undefined ? [] : withinRoom(partsOf(entry, isNewest), entry.bytes)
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
    const items = isContested ? contestedItems(entry.items) : partsOf(entry, isNewest)
    if (items.length === 0) continue
    found.push({ key, items: withinRoom(items, entry.bytes) })
    bytes += entry.bytes + key.length
  }
  return { entries: found, next: undefined }
}

/** The maps that have keys. In large maps, keys that were just deleted count, too, because counting takes time. */
export function mapSizes({ entries }: EventualReplica): readonly { readonly name: string; readonly keys: number }[] {
  const sizes = entries.maps.map((name) => {
    const all = entries.sizeOf(name)
    if (all > MOST_VISITED) return { name, keys: all }
    let keys = 0
    for (const entry of entries.from(name, '')) if (partsOf(entry, true).length > 0) keys++
    return { name, keys }
  })
  return sizes.filter(({ keys }) => keys > 0).toSorted((one, other) => compareKeys(one.name, other.name))
}

/** Whether a replica has these changes, and all earlier ones of the same runs of replicas. */
export function hasSeen({ seen }: EventualReplica, after: readonly Dot[]): boolean {
  return after.every((dot) => seen.covers(dot))
}

/**
 * Replaces the oldest items by empty ones if all of them are too large for an answer. Their dots stay, so that a writer
 * can replace them.
 */
function withinRoom(items: readonly EventualItem[], bytes: number): readonly EventualItem[] {
  if (bytes * CHARACTER_BYTES <= ENTRY_ROOM_BYTES) return items
  const encoded = new ByteWriter()
  return items
    .toSorted((one, other) => (isNewer(one, other) ? -1 : 1))
    .map((item) => {
      if (encoded.length <= ENTRY_ROOM_BYTES) writeItem(encoded, item)
      const fits = encoded.length <= ENTRY_ROOM_BYTES
      return fits ? item : { ...item, kind: KIND.value, path: '', value: NO_BYTES, count: undefined }
    })
}

/** The items that make up a value, without deletions. A deletion also hides the values that have lost against it. */
function partsOf({ items }: Entry, isNewest: boolean): readonly EventualItem[] {
  const newest = newestOf(items)
  // A value that was written with another `merge` may be newer, so the reader needs all of them.
  if (isNewest && newest?.kind === KIND.newest && !items.some(({ kind }) => kind === KIND.value)) return [newest]
  const deletion = newestOf(items.filter(({ kind }) => kind === KIND.deletion))
  const isDeleted = (item: EventualItem): boolean =>
    item.kind === KIND.newest && deletion !== undefined && isNewer(deletion, item)
  return items.filter((item) => !isDead(item) && !isDeleted(item))
}
