/** Cleans the database for everybody: ends the leases of programs that are gone, and deletes old changes. */

import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { Database, Statement } from './database.ts'
import type { PostgresNotifier } from './notifier.ts'

const ROUND_MS: Millis = 1000
const CLEAN: Statement = { text: 'SELECT @.end_leases(), @.compact(@.clock() - $1), @.forget_old()', isWrite: false }

/** Runs until the driver closes. */
export async function clean(database: Database, notifier: PostgresNotifier, historyMs: Millis): Promise<void> {
  const { closing } = database.calls
  while (!closing.aborted) {
    try {
      await pause(REAL_TIME, ROUND_MS, closing)
      await database.attempt(CLEAN, [Math.ceil(historyMs)], closing)
      await notifier.findOthers()
    } catch {
      // Ignore a failure, because the next round does the work.
    }
  }
}
