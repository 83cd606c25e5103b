/** Does the periodic work of the tables. Each program does it for everybody, until its driver closes. */

import { lazy } from '../../../base/lazy.ts'
import type { Millis } from '../../../base/time.ts'
import { pause, repeat } from '../../../call/pause.ts'
import { REAL_TIME } from '../../shared/time.ts'
import type { Statement } from '../connection/database.ts'
import { topicOf } from '../connection/notifier.ts'
import { type Question, ROUND_MS } from '../connection/poll.ts'
import { REMOVAL_LEASES } from '../schema/locks.ts'
import { REMOVAL_KEYS } from '../schema/maps.ts'
import { FED, relayRecords, sendExisting } from './feeds.ts'
import type { PostgresParts } from './parts.ts'

/** How often a program deletes the rows of consumers and members that are gone. */
const FORGET_MS: Millis = 60_000
/** The pause between two removals while many keys have expired, or many changes are too old. */
const REMOVAL_GAP_MS: Millis = 10
const CLEAN: Statement = {
  text: `SELECT @.refuse_former(), @.compact(@.clock() - $1), @.forget_old(), @.forget_outcomes(), @.forget_caches(),
    @.forget_guards(),
    @.forget_key_locks() OR (SELECT min(changed_at) FROM @.changes) < @.clock() - $1 - ${5 * ROUND_MS} AS "isBehind"`,
  isWrite: false,
}
const END_LEASES: Statement = {
  text: `SELECT @.end_leases(), EXISTS (
    SELECT FROM @.holds WHERE name IS NULL AND expires_at < (SELECT @.clock()) OFFSET ${REMOVAL_LEASES}
  ) AS "isBehind"`,
  isWrite: false,
}
const UNTENDED: Statement = { text: 'SELECT @.untended() AS queue', isWrite: false, isUnlogged: true }
const TEND_QUEUE: Statement = { text: 'SELECT WHERE @.try_tend($1)', isWrite: false }
const TEND_TOPICS: Statement = { text: 'SELECT WHERE @.tend_topics()', isWrite: false }
const EXPIRED: Statement = { text: 'SELECT * FROM @.expired()', isWrite: false }
const EXPIRE: Statement = { text: 'SELECT @.expire($1, $2)::float8 AS removed', isWrite: false }

/**
 * Each kind of work runs by itself, so that a million expired keys do not delay the end of a lease. Returns a function
 * that does all of it once, for a program that may end before its first poll.
 */
export function keepUp(parts: PostgresParts, historyMs: Millis): () => Promise<unknown> {
  const { database, notifier, caches, poll } = parts
  const { closing } = database.calls
  const { clock } = REAL_TIME
  const starters: (() => Promise<void>)[] = []
  const whenDue = (questions: () => readonly Question[], step: Step): (() => Promise<void>) => {
    const start = starterOf(step, closing)
    starters.push(start)
    poll.watch(questions, () => void start())
    return start
  }
  let cleanedAt = clock.now()
  notifier.followOthers()
  whenDue(
    () => [{ kind: 'endedLeases' }, { kind: 'silence' }],
    async () => (await database.attempt<{ isBehind: boolean }>(END_LEASES, [], closing))[0]?.isBehind === true,
  )
  whenDue(
    () => [{ kind: 'oldRows', numbers: [Math.ceil(historyMs), Number(clock.now() - cleanedAt > FORGET_MS)] }],
    async () => {
      cleanedAt = clock.now()
      const [row] = await database.attempt<{ isBehind: boolean | null }>(CLEAN, [Math.ceil(historyMs)], closing)
      // Programs can add more changes in a round than one statement deletes.
      return row?.isBehind === true
    },
  )
  whenDue(
    () => [{ kind: 'untendedTopics' }],
    async () => (await database.attempt(TEND_TOPICS, [], closing)).length > 0,
  )
  whenDue(
    () => [{ kind: 'untendedQueues' }],
    () => tendQueues(parts).then(() => false),
  )
  whenDue(
    () => [{ kind: 'expiredKeys' }],
    // If several programs remove the same keys, only the fastest one goes on.
    async () => (await removeExpired(parts)) > REMOVAL_KEYS / 2,
  )
  whenDue(
    () => [{ kind: 'unfedKeys' }],
    () => sendExisting(parts),
  )
  const relay = whenDue(
    () => [{ kind: 'fedRecords' }],
    () => relayRecords(parts),
  )
  notifier.follow(FED, () => void relay())
  const stop = repeat(REAL_TIME, ROUND_MS, async () => {
    await caches.report(closing).catch(() => {})
    return ROUND_MS
  })
  if (closing.aborted) stop()
  closing.addEventListener('abort', stop)
  return lazy(() => Promise.all(starters.map((start) => start())).then(relay))
}

/** Does a part of some work, and resolves with whether the next part should follow at once. */
type Step = () => Promise<boolean>

/** Returns a function that starts the work. If that is under way, one more step follows. */
function starterOf(step: Step, closing: AbortSignal): () => Promise<void> {
  let working: Promise<void> | undefined
  let isWanted = false
  const work = async (): Promise<void> => {
    try {
      for (isWanted = false; (await step()) || isWanted; isWanted = false)
        await pause(REAL_TIME, REMOVAL_GAP_MS, closing)
    } catch {
      // Ignore a failure, because the next poll finds the work again.
    }
    working = undefined
  }
  return async () => {
    isWanted = true
    if (!closing.aborted) working ??= work()
    await working
  }
}

/** Ends the messages, leases, dead letters and deduplication ids whose time is over, also in queues without a consumer. */
async function tendQueues({ database, notifier }: PostgresParts): Promise<void> {
  const { closing } = database.calls
  for (const { queue } of await database.attempt<{ queue: string }>(UNTENDED, [], closing)) {
    // A queue that fails must not hold up the others.
    const tended = await database.attempt(TEND_QUEUE, [queue], closing).catch(() => [])
    closing.throwIfAborted()
    if (tended.length > 0) notifier.notify(topicOf('room', queue))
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
