/** Reads the clock of PostgreSQL. */

import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { Statement } from '../connection/database.ts'
import type { PostgresParts } from './parts.ts'

const TIME: Statement = { text: 'SELECT @.clock()::float8 AS time', isWrite: false, isUnlogged: true }

export async function serverTime(
  database: PostgresParts['database'],
  options: CallOptions,
): Promise<WallMillis | undefined> {
  const [row] = await database.query<{ time: WallMillis }>(options, TIME, [])
  return row?.time
}
