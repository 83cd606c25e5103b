/**
 * Lists the SQL that the driver installs, in which `@.` stands for its schema. Each paragraph creates one table, sequence,
 * function or trigger. A subject follows those whose tables its signatures and triggers name.
 */

import { CACHES } from './caches.ts'
import { CHANGES } from './changes.ts'
import { CONSUMERS } from './consumers.ts'
import { COUNTERS } from './counters.ts'
import { COUNTS } from './counts.ts'
import { DEAD_LETTERS } from './dead-letters.ts'
import { DELIVERY } from './delivery.ts'
import { DUPLICATES } from './duplicates.ts'
import { ERAS } from './eras.ts'
import { FEEDS } from './feeds.ts'
import { FLOWS } from './flows.ts'
import { FORMER_DRIVERS } from './former-drivers.ts'
import { LOADING } from './loading.ts'
import { LOCKS } from './locks.ts'
import { LONG_KEYS } from './long-keys.ts'
import { MAP_LOCKS } from './map-locks.ts'
import { MAPS } from './maps.ts'
import { MARKS } from './marks.ts'
import { PEERS } from './peers.ts'
import { POLL } from './poll.ts'
import { PROGRAMS } from './programs.ts'
import { QUEUES } from './queues.ts'
import { REMOVALS } from './removals.ts'
import { SCHEDULES } from './schedules.ts'
import { SENDING } from './sending.ts'
import { SETTLING } from './settling.ts'
import { TENDING } from './tending.ts'
import { TOPIC_READING } from './topic-reading.ts'
import { TOPIC_RETENTION } from './topic-retention.ts'
import { TOPICS } from './topics.ts'
import { TRANSACTIONS } from './transactions.ts'
import { TURNS } from './turns.ts'

/** These follow `BASICS`. */
export const SUBJECTS: readonly string[] = [
  ERAS,
  MARKS,
  LOCKS,
  PROGRAMS,
  PEERS,
  MAP_LOCKS,
  MAPS,
  LONG_KEYS,
  CHANGES,
  CACHES,
  COUNTERS,
  TURNS,
  TOPICS,
  TOPIC_READING,
  TOPIC_RETENTION,
  QUEUES,
  SENDING,
  FEEDS,
  DUPLICATES,
  DELIVERY,
  SETTLING,
  DEAD_LETTERS,
  TENDING,
  REMOVALS,
  CONSUMERS,
  COUNTS,
  FLOWS,
  SCHEDULES,
  TRANSACTIONS,
  LOADING,
  POLL,
  FORMER_DRIVERS,
]
