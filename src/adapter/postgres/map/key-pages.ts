/** Reads a page of a map in the order of its keys, also where the index has shortened keys in another order. */

import type { CallOptions } from '../../../contract/contract.ts'
import type { Database, Statement } from '../connection/database.ts'
import { isBetween, KEPT_BYTES } from '../schema/long-keys.ts'

/** The end of every map: no key of UTF-8 has the byte 255. */
export const END_OF_MAP: Uint8Array = Uint8Array.of(255)

export interface KeyPages {
  /** Follows the index. */
  readonly quick: Statement
  /** Also reads and sorts all keys that begin like the last one. */
  readonly exact: Statement
}

/** @param select makes a statement of the text after `FROM`, which names the rows `e`. It must order and limit them. */
export function keyPages(order: 'ASC' | 'DESC', condition: string, select: (rows: string) => Statement): KeyPages {
  const ofMap = `@.entries e WHERE ${condition} AND map = $1`
  const inRange = `${ofMap} AND ${isBetween('$2', '$3')}`
  const next = `(SELECT key FROM ${inRange} ORDER BY key ${order} OFFSET $4 LIMIT 1)`
  const isNear = order === 'ASC' ? `< @.high_bound(coalesce(${next}, $3))` : `>= @.low_bound(coalesce(${next}, $2))`
  return {
    quick: select(`${ofMap} AND key >= $2 AND key < $3`),
    exact: select(
      `(SELECT coalesce(long_key, key) AS key, value, revision, expires_at, lease FROM ${inRange} AND key ${isNear}) e`,
    ),
  }
}

export async function readKeyPage<Row extends { readonly key: Uint8Array }>(
  database: Database,
  { quick, exact }: KeyPages,
  values: readonly [map: string, from: Uint8Array, until: Uint8Array, most: number],
  options: CallOptions,
): Promise<Row[]> {
  const [, from, until] = values
  if (isShort(from) && isShort(until)) {
    const rows = await database.query<Row>(options, quick, values)
    if (rows.every(({ key }) => isShort(key))) return rows
  }
  return database.query<Row>(options, exact, values)
}

function isShort(key: Uint8Array): boolean {
  return key.length <= KEPT_BYTES
}
