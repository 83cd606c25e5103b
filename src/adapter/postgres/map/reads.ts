/** Reads keys of maps, and leaves out those that have expired. */

import type { Millis } from '../../../base/time.ts'
import type { Absent, Place, StoredValue } from '../../../contract/contract.ts'
import type { Statement } from '../connection/database.ts'
import { bytesArray, bytesOf } from '../connection/encoding.ts'
import type { PostgresParts } from '../part/parts.ts'

const FIND: Statement = { text: 'SELECT * FROM @.find_keys($1, $2) WHERE @.may_read()', isWrite: false }
const FIND_SETTLED: Statement = { text: 'SELECT * FROM @.find_settled($1, $2)', isWrite: false }

/** The row of a key. */
export interface Row {
  readonly value: Uint8Array
  readonly revision: bigint
  /** The remaining time; null if the key does not expire. */
  readonly ttl: Millis | null
}

interface Found extends Row {
  readonly at: bigint
  readonly isCache: boolean
}

export function isExpired({ ttl }: Row): boolean {
  return ttl !== null && ttl <= 0
}

/** Returns keys as they all were at one moment. Makes one attempt. */
export async function readKeys(
  { database, caches }: PostgresParts,
  places: readonly Place[],
  signal: AbortSignal,
): Promise<readonly (StoredValue | Absent)[]> {
  const asked = [places.map(({ map }) => map), bytesArray(places.map(({ key }) => bytesOf(key)))] as const
  let rows = await database.attempt<Found>(FIND, asked, signal)
  // A write that is not committed yet may have renewed such a key in time. The key must not vanish and come back.
  if (rows.some(isExpired)) rows = await database.attempt<Found>(FIND_SETTLED, asked, signal)
  const answers: (StoredValue | Absent)[] = places.map(() => ({ value: undefined, receipt: database.receipt }))
  for (const row of rows) {
    const at = Number(row.at) - 1
    const place = places[at]
    if (place === undefined || isExpired(row)) continue
    if (row.isCache) caches.noteRead(place)
    const found = { value: database.values.fromStored(row.value), revision: row.revision, receipt: database.receipt }
    answers[at] = row.ttl === null ? found : { ...found, ttl: row.ttl }
  }
  return answers
}
