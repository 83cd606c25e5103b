/** Selects the items of a key that its readers get. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { type Stamp, stampAt } from '../../../../base/causality/hybrid-clock.ts'
import { type EventualItem, KIND, writeItem } from '../../../../contract/model/eventual/item.ts'
import { shownDeadline } from '../../../../contract/model/eventual/page.ts'
import { divide, expiryOfKey, NEVER, partsOf } from './deadline.ts'
import { type Entry, isNewer } from './entries.ts'

/** About how many bytes of a key one answer has. Separated nodes can together exceed the limits of a key. */
const ENTRY_ROOM_BYTES: number = 6 * 2 ** 20
/** The most bytes of a character in an encoded text. */
const CHARACTER_BYTES = 3

/** Returns the parts of a key's value at a time; none if it has no value. If it expires, its `shownDeadline` follows. */
export function shownItems(
  { items, bytes }: Pick<Entry, 'items' | 'bytes'>,
  now: Stamp,
  isNewest: boolean,
): readonly EventualItem[] {
  const division = divide(items, now)
  const parts = withinRoom(partsOf(division.alive, isNewest), bytes)
  const expiresAt = expiryOfKey(division) ?? NEVER
  return expiresAt === NEVER ? parts : [...parts, shownDeadline(expiresAt, Math.ceil((expiresAt - now) / stampAt(1)))]
}

/**
 * Replaces the oldest items by empty ones if all of them are too large for an answer. Their dots stay, so that a writer
 * can replace them.
 */
export function withinRoom(items: readonly EventualItem[], bytes: number): readonly EventualItem[] {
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
