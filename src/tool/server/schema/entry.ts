/** Writes the entries of maps as JSON, and reads their revisions back. */

import { hasCrdtValue, type KindEntry } from '../../../api/data/map/map-kind.ts'
import { badArgument } from '../../../base/argument.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import { MANY_LIMIT_BYTES } from '../../../base/limit.ts'
import { lossIn } from '../../../base/value/lost-value.ts'
import type { EntryItem } from './answer/maps.ts'
import { toJson } from './json-value.ts'
import { cutValue } from './run.ts'

/** How many keys are read at once. Each may have a megabyte. */
export const READ_AT_ONCE = 128

/** An entry or a change. Those of an eventually consistent map have no revision. */
type AnyEntry = Partial<KindEntry> & Pick<KindEntry, 'key'>

export function entryItem(entry: AnyEntry, payloads: boolean): EntryItem {
  const { key, revision = 0, ttl } = entry
  const item: { -readonly [Name in keyof EntryItem]: EntryItem[Name] } = { key, revision: `${revision}` }
  if (ttl !== undefined) item.ttl = ttl
  if (!payloads || hasCrdtValue(entry)) return item
  item.value = toJson(entry.value)
  if (entry.others !== undefined) item.others = entry.others.map((other) => toJson(other))
  return item
}

/** Describes an entry of a page. A lost value does not hide the others. */
export function listedItem(entry: AnyEntry, payloads: boolean): EntryItem {
  const unreadable = payloads ? lossIn(entry) : undefined
  return unreadable === undefined ? entryItem(entry, payloads) : { ...entryItem(entry, false), unreadable }
}

/** Describes an entry with at most `limit` characters of its newest value. A bad value does not hide the others. */
export function previewItem(entry: AnyEntry, limit: number): EntryItem {
  const item = entryItem(entry, false)
  try {
    const preview = hasCrdtValue(entry) ? item : { ...item, ...cutValue(entry.value, limit) }
    return isEndless(preview) ? { ...preview, unreadable: 'the value is too large as JSON' } : preview
  } catch (error) {
    return { ...item, unreadable: messageOf(error) }
  }
}

/** Whether the server has given up turning a value into JSON, as happens after seconds with many shared parts. */
export function isEndless({ valueStart, valueCharacters }: Pick<EntryItem, 'valueStart' | 'valueCharacters'>): boolean {
  return valueStart !== undefined && valueCharacters === undefined
}

/** Describes a key that was read. An absent key has the revision 0, and no value. */
export function foundItem(key: string, found: Omit<AnyEntry, 'key'> | undefined): EntryItem {
  return found === undefined ? { key, revision: '0' } : entryItem({ key, ...found }, true)
}

/**
 * Reads the entries of an answer that has no pages. Throws `TOO_LARGE` as soon as they are too large together.
 *
 * @param read reads some of the keys
 */
export async function readItems<Key>(
  keys: readonly Key[],
  read: (some: readonly Key[]) => Promise<readonly EntryItem[]>,
): Promise<readonly EntryItem[]> {
  const items: EntryItem[] = []
  let characters = 0
  for (let from = 0; from < keys.length; from += READ_AT_ONCE) {
    for (const item of await read(keys.slice(from, from + READ_AT_ONCE))) {
      characters += JSON.stringify(item).length
      if (characters > MANY_LIMIT_BYTES) {
        const message = `the entries of one answer may have at most ${MANY_LIMIT_BYTES} characters as JSON, and only the first ${items.length} fit: ask for fewer keys`
        throw new TroupeError('TOO_LARGE', message)
      }
      items.push(item)
    }
  }
  return items
}

export function readRevision(name: string, given: unknown): bigint {
  if (typeof given === 'string' && /^\d{1,19}$/.test(given)) return BigInt(given)
  throw badArgument(name, 'the `revision` of an answer', given)
}
