/** Prints the entries of maps. */

import { hasCrdtValue, type KindEntry } from '../../../../api/data/map/map-kind.ts'
import type { Millis } from '../../../../base/time.ts'
import type { NamedHandle } from '../../client/with-map.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result } from '../../line/result.ts'
import { elapsed, row, show } from '../../terminal/text.ts'

export const SHOWN_AS = `Texts are printed as they are, other values as JSON. Values that JSON lacks (dates, sets, bytes)
are printed as Node prints them. With --json, bytes become base64, sets and maps become lists, and revisions become
texts of digits. If a key has values in conflict, the newest one is printed, and --json has the rest in "others". If a
key expires, --json has its remaining milliseconds in "ttl".`

type Found = Omit<KindEntry, 'key'> & { readonly receipt?: unknown }

/** Prints the value alone, so that scripts can use it. An absent key gives the exit code 1. */
export function valueResult(map: string, key: string, found: Found | undefined): Result {
  const { value, revision, receipt } = found ?? { value: null, revision: 0n, receipt: undefined }
  const json = { map, key, value, others: found?.others, revision, receipt, ttl: found?.ttl }
  if (found === undefined) return { json, note: `'${key}' has no value in ${map}`, exitCode: EXIT.failed }
  const end = found.ttl === undefined ? undefined : `troupe: '${key}' ${expiresIn(found.ttl)}`
  return { json, text: () => show(value), note: conflictNote({ key, ...found }) ?? end }
}

/** Prints a row with the key, the value, and the remaining time of a key that expires. */
export function entryResult(entry: KindEntry): Result {
  const { key, ttl } = entry
  const end = ttl === undefined ? [] : [expiresIn(ttl)]
  const note = conflictNote(entry)
  if (hasCrdtValue(entry)) return { json: { key, ttl }, text: row(key, '(crdt value)', ...end), note }
  return { json: entry, text: () => row(key, show(entry.value), ...end), note }
}

function expiresIn(ttl: Millis): string {
  return `expires in ${elapsed(ttl)}`
}

function conflictNote({ key, others }: KindEntry): string | undefined {
  return others && `troupe: '${key}' has ${others.length + 1} values in conflict: --json prints all of them`
}

export async function deletedResult(map: NamedHandle, keys: number): Promise<Result> {
  const note = keys === 0 ? await map.emptyNote() : undefined
  return { json: { map: map.name, keys }, text: `deleted ${keys} keys`, note }
}
