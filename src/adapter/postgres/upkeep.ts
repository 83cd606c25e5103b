/** Does the periodic work of the tables. Each program does it for everybody, until its driver closes. */

import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { Statement } from './database.ts'
import { topicOf } from './notifier.ts'
import type { PostgresParts } from './parts.ts'
import { REMOVAL_KEYS } from './schema/expiry-tables.ts'

const ROUND_MS: Millis = 1000
/** The pause between two removals while many keys have expired, or many changes are too old. */
const REMOVAL_GAP_MS: Millis = 10
const CLEAN: Statement = {
  text: `SELECT @.end_leases(), @.compact(@.clock() - $1), @.forget_old(), @.forget_outcomes(), @.forget_caches(),
    @.forget_guards(), (SELECT min(changed_at) FROM @.changes) < @.clock() - $1 - ${5 * ROUND_MS} AS "isBehind"`,
  isWrite: false,
}
const TEND_TOPICS: Statement = { text: 'SELECT WHERE @.tend_topics()', isWrite: false }
const EXPIRED: Statement = { text: 'SELECT * FROM @.expired()', isWrite: false }
const EXPIRE: Statement = { text: 'SELECT @.expire($1, $2)::float8 AS removed', isWrite: false }

/** Each kind of work has a loop of its own, so that a million expired keys do not delay the end of a lease. */
export function keepUp(parts: PostgresParts, historyMs: Millis): void {
  const { database, notifier, caches } = parts
  const { closing } = database.calls
  void inRounds(closing, async () => {
    // Programs can add more changes in a round than one statement deletes.
    for (;;) {
      const [row] = await database.attempt<{ isBehind: boolean | null }>(CLEAN, [Math.ceil(historyMs)], closing)
      await notifier.findOthers()
      if (row?.isBehind !== true) return
      await pause(REAL_TIME, REMOVAL_GAP_MS, closing)
    }
  })
  void inRounds(closing, async () => {
    while ((await database.attempt(TEND_TOPICS, [], closing)).length > 0)
      await pause(REAL_TIME, REMOVAL_GAP_MS, closing)
  })
  void inRounds(closing, () => caches.report(closing))
  void inRounds(closing, async () => {
    // If several programs remove the same keys, only the fastest one goes on.
    while ((await removeExpired(parts)) > REMOVAL_KEYS / 2) await pause(REAL_TIME, REMOVAL_GAP_MS, closing)
  })
}

async function inRounds(closing: AbortSignal, work: () => Promise<void>): Promise<void> {
  while (!closing.aborted) {
    try {
      await pause(REAL_TIME, ROUND_MS, closing)
      await work()
    } catch {
      // Ignore a failure, because the next round does the work.
    }
  }
}

/** Removes the keys that have expired first, with a statement for each map. Returns their number. */
async function removeExpired({ database, notifier }: PostgresParts): Promise<number> {
  const { closing } = database.calls
  let total = 0
  for (const { map, places } of await database.attempt<{ map: string; places: string }>(EXPIRED, [], closing)) {
    // A map that another program keeps locked must not hold up the others.
    const [row] = await database.attempt<{ removed: number }>(EXPIRE, [map, places], closing).catch(() => [])
    closing.throwIfAborted()
    if (row === undefined || row.removed === 0) continue
    total += row.removed
    notifier.notify(topicOf('map', map))
  }
  return total
}
