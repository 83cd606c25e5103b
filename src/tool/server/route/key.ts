/** The parameters and answers that the routes about the keys of maps share. */

import { hasCrdtValue, type KindEntry } from '../../../api/data/map/map-kind.ts'
import { badArgument, defined } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import { MANY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type { EntryItem } from '../schema/answer.ts'
import { type Field, flag, optionalText, text } from '../schema/field.ts'
import { toJson } from '../schema/json-value.ts'

export const KEY: Field<string> = text('The key.')

export const IF_REVISION: Field<bigint | undefined> = {
  ...optionalText(
    'The revision that the entry must have; 0 if the key must be absent. Not for eventually consistent maps.',
  ),
  read: (given, name) => (given === undefined ? undefined : readRevision(name, given)),
}

export function readRevision(name: string, given: unknown): bigint {
  if (typeof given === 'string' && /^\d{1,19}$/.test(given)) return BigInt(given)
  throw badArgument(name, 'the `revision` of an answer', given)
}

/** A parameter with a time to live. The text `never` becomes Infinity. */
export function ttlField(help: string): Field<Millis | undefined> {
  return {
    help,
    schema: { anyOf: [{ type: 'integer', minimum: 1, maximum: TTL_LIMIT_MS }, { const: 'never' }] },
    isRequired: false,
    read: (given, name) => {
      if (given === undefined) return undefined
      if (given === 'never') return Number.POSITIVE_INFINITY
      if (/^\d{1,12}$/.test(given) && Number(given) >= 1 && Number(given) <= TTL_LIMIT_MS) return Number(given)
      throw badArgument(name, `a number of milliseconds from 1 to ${TTL_LIMIT_MS} (ten years), or 'never'`, given)
    },
  }
}

const KEEP_TTL = flag(
  'Whether a present key keeps its own end, or its lack of one. `ttl` then counts only for a new key.',
)

/** The parameters that say when a written key expires. Both are undefined unless the request asks for them. */
export const EXPIRY: { readonly ttl: Field<Millis | undefined>; readonly keepTtl: Field<true | undefined> } = {
  ttl: ttlField('The key expires this many milliseconds after the write. Default: never.'),
  keepTtl: { ...KEEP_TTL, read: (...given) => KEEP_TTL.read(...given) || undefined },
}

type AnyEntry = Omit<KindEntry, 'value'> & { readonly value?: unknown; readonly ttl?: Millis }

export function entryItem(entry: AnyEntry, payloads: boolean): EntryItem {
  const item = { key: entry.key, revision: `${entry.revision}`, ...defined({ ttl: entry.ttl }) }
  if (!payloads || hasCrdtValue(entry)) return item
  const others = entry.others?.map((other) => toJson(other))
  return { ...item, value: toJson(entry.value), ...(others && { others }) }
}

/** Describes a key that was read. An absent key has the revision 0, and no value. */
export function foundItem(key: string, found: Omit<AnyEntry, 'key'> | undefined): EntryItem {
  return found === undefined ? { key, revision: '0' } : entryItem({ key, ...found }, true)
}

/** Collects the entries of an answer that has no pages. Throws `TOO_LARGE` as soon as they are too many. */
export async function itemsWithinLimit(found: AsyncIterable<EntryItem> | Iterable<EntryItem>): Promise<EntryItem[]> {
  const items: EntryItem[] = []
  let characters = 0
  for await (const item of found) {
    characters += JSON.stringify(item).length
    if (characters > MANY_LIMIT_BYTES) {
      const message = `the entries of one answer may have at most ${MANY_LIMIT_BYTES} characters as JSON, and only the first ${items.length} fit: ask for fewer keys`
      throw new TroupeError('TOO_LARGE', message)
    }
    items.push(item)
  }
  return items
}
