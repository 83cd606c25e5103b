/** Makes ids that no other process chooses. */

import { randomBytes } from 'node:crypto'

/** Returns a positive random number that fits a `bigint` of PostgreSQL. */
export function newId(): bigint {
  return randomBytes(8).readBigUInt64BE() >> 2n
}
