/** Sets and lists the feeds of maps, and does their work in the background: see decision 163. */

import type { CallOptions, FedMap, MapFeed } from '../../../contract/contract.ts'
import type { Database, Statement, Values } from '../connection/database.ts'
import { causeOf } from '../connection/failure.ts'
import { noticesOf, topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from './parts.ts'
import { rulesText } from './topic-rules.ts'

/** It has the same effect if it is repeated. */
const SET: Statement = { text: 'SELECT @.set_feed($1, $2, $3, $4, $5)', isWrite: false }
const LIST: Statement = {
  text: `SELECT map AS name, CASE WHEN rule IS NULL THEN 'queue' ELSE 'topic' END AS kind, target,
    is_of_entities AS "isOfEntities", next_key IS NOT NULL AS "isBusy" FROM @.feeds ORDER BY map`,
  isWrite: false,
  isOptional: true,
}
const RELAY: Statement = { text: 'SELECT @.relay() AS topic', isWrite: false }
const EXISTING: Statement = { text: 'SELECT WHERE @.feed_existing($1)', isWrite: false }
/** The notice for this program's upkeep that records wait for their topics. */
export const FED = 'fed'

export async function setFeed(
  { database, defined, definedTopics, notifier }: PostgresParts,
  map: string,
  feed: MapFeed | undefined,
  options: CallOptions,
): Promise<void> {
  const to = feed?.to
  await (to?.kind === 'topic' ? definedTopics.begin(to) : to && defined.define(to))
  await database.query(options, SET, feedValues(map, feed))
  notifier.follow(topicOf('map', map), to && (() => notifier.notify(noticeOf(to.kind, to.name))))
}

function noticeOf(kind: FedMap['kind'], target: string): string {
  return kind === 'queue' ? topicOf('queue', target) : FED
}

export function feedValues(map: string, feed: MapFeed | undefined): Values {
  const rule = feed?.to.kind === 'topic' ? rulesText(feed.to.rules) : null
  return [map, feed?.to.name ?? null, rule, feed?.isOfEntities ?? false, feed?.existing ?? false]
}

/** Tools also read the tables of an earlier version, which have no feeds. */
export function listFeeds(database: Database, options: CallOptions): Promise<readonly FedMap[]> {
  const unlessOld = (error: unknown): never[] | Promise<never> =>
    causeOf(error).code === '42P01' ? [] : Promise.reject(error)
  return database.query<FedMap>(options, LIST, []).catch(unlessOld)
}

/** Moves some records into their topics. Resolves with whether there were any. */
export async function relayRecords({ database, notifier }: PostgresParts): Promise<boolean> {
  const rows = await database.attempt<{ topic: string }>(RELAY, [], database.calls.closing)
  for (const notice of rows.flatMap(({ topic }) => noticesOf(topic))) notifier.notify(notice)
  return rows.length > 0
}

/** Sends a page of the keys from before each feed. Resolves with whether any feed has moved on. */
export async function sendExisting({ database, notifier }: PostgresParts): Promise<boolean> {
  let hasMoved = false
  for (const { name, kind, target } of (await listFeeds(database, {})).filter(({ isBusy }) => isBusy)) {
    // A feed that fails must not hold up the others.
    if ((await database.attempt(EXISTING, [name], database.calls.closing).catch(() => [])).length === 0) continue
    notifier.notify(noticeOf(kind, target))
    hasMoved = true
  }
  return hasMoved
}
