/**
 * The rules that old log entries lack. A node must execute an old entry as the version did that wrote it, or its replicas
 * would differ. See docs/decisions/0017-log-entries-have-a-level.md.
 */

import type { Level } from '../../../format/command/level.ts'

/**
 * The first level of each rule. None is above `LOWEST_LEVEL`, so `level >= SINCE.rule` is true for each entry that a node
 * proposes. Only stored entries take the other branch.
 */
export const SINCE = {
  // Version 0.1.0
  /** A sender learns that its queue or topic has no rules yet, and `configure` answers which settings have changed. */
  noticeOfRules: 2,
  /** A topic's partitions cannot grow: keys would move, and lose the order of their records. */
  fixedPartitions: 2,
  /** The commit of a member cannot move an offset back. */
  forwardCommits: 2,

  // Version 0.2.0
  /** A shard remembers its highest level, and executes no later entry below it. */
  lastingLevel: 3,
  /** Sessions may count from a time. Before, such a session was handled like an expired one: see `sessions.ts`. */
  datedSessions: 3,
  /**
   * All lanes of an outbox share one sequence, and empty lanes are forgotten. Before, each counted its own: see
   * `relay.ts`.
   */
  sharedSequences: 3,
  /** The lane without a name has room of its own in the outbox. */
  roomForResults: 3,
  /** A shard may have more than 10,000 queues, topics or groups: see {@link limitAt}. */
  largeLimits: 3,
  /** At the limit of fences, a further lock replaces the least recently used. Before, it was refused. */
  replacedFences: 3,
  /** A lease learns of the next change of a key that is attached to it. */
  detachedKeys: 3,
  /** Commands of queues may have the flags and rules that version 0.1.0 does not know. */
  extendedQueues: 3,
  /** A flow learns of each child that ends, and cannot be rescheduled before. */
  trackedChildren: 3,
  /** A message that is replaced or moved keeps its id, and gets a new edition. */
  editions: 3,
  /** Settled deliveries count towards rate limits, so that a new leader knows of them. */
  storedRates: 3,
  /** A full queue drops all messages above its limit, and keeps the dead letters of other causes. */
  separateOverflow: 3,
  /** A deduplication id is in use exactly while its window is open or its message lives. */
  exactWindows: 3,
  /** A rejection counts as an attempt. */
  countedRejections: 3,
  /** Later firings of a schedule overtake one that waits for its retry. */
  passingFirings: 3,
  /** New rules of a queue delete its expired dead letters at once. */
  expiryOnConfigure: 3,
  /** The limit of queues spares cleanups and checked transactions, and old uploads make room for new ones. */
  softLimits: 3,
  /** A queue that a schedule creates has no rules yet. */
  firingWithoutRules: 3,
  /** A time of a schedule may fire late before it counts as missed. Before, it had to be punctual. */
  lateFirings: 3,
  /** The id of a schedule leaves room for the time in the id of a firing. */
  shortScheduleIds: 3,
  /** Ended schedules stay for a while, can be paused, and do not count towards the limit of schedules. */
  endedSchedules: 3,
  /** Setting or resuming a schedule takes account of the times that have passed. */
  passedTimes: 3,
  /** A shard notes when topics and groups were used and where partitions began, and forgets the unused ones. */
  topicUpkeep: 3,
  /** The deletion of a topic ends its groups with a revision, so that their members are notified. */
  announcedDeletions: 3,

  // Version 0.3.0
  /** New sequences of an outbox are above the time of their entry. */
  timedSequences: 4,
  /** A shard that has only the catalogue counts as empty for a restore. */
  restoreOverCatalogue: 4,
  /** Callers learn of removed messages, deaths are reported, and no message is moved beyond its expiry. */
  losslessQueues: 4,
  /** A message can have its own limit of attempts, and a longest delay. */
  ownLimits: 4,
  /** The log keeps the times of settled deliveries, instead of token buckets. */
  storedWindows: 4,
  /** A partition notes the offsets that it has left out, so that they do not count as deleted records. */
  notedGaps: 4,

  // Version 0.4.0
  /** A command may name its predecessor, and does not run before it. */
  predecessors: 5,
  /** A lane goes on without its previous command, if the sender has settled that. */
  gapsInLanes: 5,
  /** Messages and records have locks too, and transactions may reserve keys and date their writes. */
  strictIntents: 5,
  /** While a migration has marked the whole engine, no new command waits for keys. */
  frozenEngine: 5,
  /** The steps of a restore may have an epoch. */
  restoreEpochs: 5,
  /** A restored shard takes the calendar of its backup. */
  restoredCalendar: 5,
  /**
   * A failed `take` of an interval leaves the time as it is. Before, the revision stood for the time of the old shard.
   */
  handedTime: 5,
  /** Maps have the commands `take`, `guard` and `fill`. */
  keyGuards: 5,
  /** `evict` and `clear` know the intervals of a ranged map. */
  keyIntervals: 5,
  /** An increment that its bounds refuse uses up a revision. */
  skippedRevisions: 5,
  /** `throttle` also reads the values that `take` writes. Before, it read only counters. */
  takenRates: 5,
  /** The times of settled deliveries still count after a change of the rates. */
  keptWindows: 5,
  /** A message that is due at a date keeps that date when the calendar is corrected. */
  datedDelays: 5,
  /** A cron whose plan has run out waits for the times that have passed since, instead of skipping them. */
  catchingUp: 5,
  /** An operator or a migration may set how long a group keeps its offsets. */
  keepByOperator: 5,

  // Version 0.5.0
  /** Keys of a queue can have a limit, and a full queue drops from its largest key. */
  keyLimits: 6,
  /** The announcement of a short result has its value. */
  announcedResults: 6,
  /** The end of a group brings the next search for unused topics and groups forward. */
  punctualSweeps: 6,
} as const

/** The limit of queues, topics and groups for entries of levels 1 and 2. */
const FORMER_LIMIT = 10_000

/** The limit of queues, topics or groups for an entry of this level. */
export function limitAt(level: Level, limit: number): number {
  return level < SINCE.largeLimits ? Math.min(limit, FORMER_LIMIT) : limit
}
