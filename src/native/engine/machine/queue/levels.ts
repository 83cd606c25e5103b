/**
 * The results of queue commands that differ between the levels of log entries. A node must execute an old entry as the
 * version did that wrote it, or its replicas would differ. See docs/decisions/0017-log-entries-have-a-level.md.
 */

import { LEVEL_0_2, LEVEL_0_3, LEVEL_0_4, LEVEL_0_5, LEVEL_0_6, type Level } from '../../../format/command/level.ts'

export interface QueueBehaviour {
  /** Whether commands may have the flags and rules that version 0.1.0 does not know. */
  readonly hasExtendedFormat: boolean
  /** Whether a flow learns of each child that ends, and cannot be rescheduled before. */
  readonly tracksChildren: boolean
  /** Whether a message that is replaced or moved keeps its id, and gets a new edition. */
  readonly hasEditions: boolean
  /** Whether settled deliveries count towards rate limits, so that a new leader knows of them. */
  readonly storesRates: boolean
  /** Whether a full queue drops all messages above its limit, and keeps the dead letters of other causes. */
  readonly separatesOverflow: boolean
  /** Whether a deduplication id is in use exactly while its window is open or its message lives. */
  readonly hasExactWindows: boolean
  readonly countsRejection: boolean
  /** Whether later firings of a schedule overtake one that waits for its retry. */
  readonly letsFiringsPass: boolean
  readonly expiresOnConfigure: boolean
  /** Whether the limit of queues spares cleanups and checked transactions, and old uploads make room for new ones. */
  readonly softensLimits: boolean
  /** Whether a queue that a schedule creates has no rules yet. */
  readonly firesWithoutRules: boolean
  /** Whether callers learn of removed messages, deaths are reported, and no message is moved beyond its expiry. */
  readonly isLossless: boolean
  /** Whether a message can have its own limit of attempts, and a longest delay. */
  readonly hasOwnLimits: boolean
  /** Whether the log keeps the times of settled deliveries, instead of token buckets. */
  readonly storesWindows: boolean
  /** Whether those times still count after a change of the rates. */
  readonly keepsWindows: boolean
  /** Whether keys can have a limit, and a full queue drops from its largest key. */
  readonly limitsKeys: boolean
  /** Whether keys can be paused, resuming ends a hold, and a message can be a successor. */
  readonly freesKeys: boolean
}

function behaviourOf(level: number): QueueBehaviour {
  const [isCorrected, isLossless] = [level >= LEVEL_0_2, level >= LEVEL_0_3]
  return {
    hasExtendedFormat: isCorrected,
    tracksChildren: isCorrected,
    hasEditions: isCorrected,
    storesRates: isCorrected,
    separatesOverflow: isCorrected,
    hasExactWindows: isCorrected,
    countsRejection: isCorrected,
    letsFiringsPass: isCorrected,
    expiresOnConfigure: isCorrected,
    softensLimits: isCorrected,
    firesWithoutRules: isCorrected,
    isLossless,
    hasOwnLimits: isLossless,
    storesWindows: isLossless,
    keepsWindows: level >= LEVEL_0_4,
    limitsKeys: level >= LEVEL_0_5,
    freesKeys: level >= LEVEL_0_6,
  }
}

const BEHAVIOURS = Array.from({ length: LEVEL_0_6 + 1 }, (_, level) => behaviourOf(level))

export function behaviourAt(level: Level): QueueBehaviour {
  return BEHAVIOURS[level] ?? behaviourOf(level)
}
