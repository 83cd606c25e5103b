/** The rules of queues, topics and schedules: applications define them, drivers pass them on, and every shard stores them. */

import type { Millis } from '../../base/time.ts'

/**
 * The order of a queue. `'key'`: the messages of one key are delivered one at a time, oldest first. `'none'`: any
 * worker takes any message.
 */
export type QueueOrder = 'key' | 'none'
/**
 * The reaction of a full queue to a new message: the queue refuses it, turns the oldest message of its largest key into
 * a dead letter, or lets the sender wait.
 */
export type Overflow = 'reject' | 'drop-oldest' | 'block'

/** The rules of a queue. Infinity means no limit. */
export interface QueueRules {
  /**
   * The order of the queue; default `'key'`: one message of a key at a time, oldest first, even while one waits for its
   * next attempt.
   */
  readonly order: QueueOrder
  /** How often a message is delivered before it becomes a dead letter; default 5. */
  readonly maxAttempts: number
  /** How long a worker that does not answer keeps a message; default 30,000. */
  readonly leaseMs: Millis
  /** The most messages that wait in each shard; default 1,000,000. */
  readonly limit: number
  /** The reaction of a full queue to a new message; default `'reject'`. */
  readonly overflow: Overflow
  /** The most messages that are handled at once in the whole queue. */
  readonly concurrency: number
  /** The most messages of one key that are handled at once. */
  readonly keyConcurrency: number
  /** The most deliveries in each `ratePeriodMs`. */
  readonly rate: number
  /** The length of a period for `rate`, the limit of deliveries. */
  readonly ratePeriodMs: Millis
  /** The most deliveries of one key in each `keyRatePeriodMs`. */
  readonly keyRate: number
  /** The length of a period for `keyRate`, the limit of deliveries for each key. */
  readonly keyRatePeriodMs: Millis
  /** How long dead letters are kept. Exactly 14 days, the default, means until somebody removes them. */
  readonly deadKeepMs: Millis
  /**
   * Whether all messages lie in one shard. True if `concurrency` or `rate` has a limit, or if priorities must hold
   * across all keys.
   */
  readonly single: boolean
  /** How many messages a key may deliver in each of its turns: 1 to 1000, for at most 1000 keys; default 1. */
  readonly keyWeights: Readonly<Record<string, number>>
  /** How long an attempt to handle a message may take; undefined for no limit. */
  readonly attemptMs?: Millis
  /** The most messages of one key that are not done or dead; undefined for no limit. `overflow` applies to it too. */
  readonly keyLimit?: number
  /** The rules that the definition has omitted. A queue that exists keeps its values of them. */
  readonly omitted?: readonly ('limit' | 'keyLimit' | 'deadKeepMs')[]
}

/** The rules of a queue for which no definition was sent. */
export const DEFAULT_QUEUE_RULES: QueueRules = {
  order: 'key',
  maxAttempts: 5,
  leaseMs: 30_000,
  limit: 1_000_000,
  overflow: 'reject',
  concurrency: Number.POSITIVE_INFINITY,
  keyConcurrency: Number.POSITIVE_INFINITY,
  rate: Number.POSITIVE_INFINITY,
  ratePeriodMs: 1000,
  keyRate: Number.POSITIVE_INFINITY,
  keyRatePeriodMs: 1000,
  deadKeepMs: 14 * 24 * 3_600_000,
  single: false,
  keyWeights: {},
}

export function hasRate({ rate, keyRate }: QueueRules): boolean {
  return Number.isFinite(rate) || Number.isFinite(keyRate)
}

/** The rules of a topic. Infinity means no limit. */
export interface TopicRules {
  /** The number of partitions, into which the records are divided by their keys. */
  readonly partitions: number
  /** How long records are kept. Exactly 7 days, the default, also keeps those that a group has not committed. */
  readonly keepMs: Millis
  /** The most bytes that each partition keeps. */
  readonly keepBytes: number
  /** How many records each partition keeps. */
  readonly keepCount: number
  /** Whether the topic keeps only the newest record of each key. An empty payload deletes the key. */
  readonly compact: boolean
  /** The rules that the definition has omitted. A topic that exists keeps its values of them. */
  readonly omitted?: readonly ('keepMs' | 'keepBytes' | 'keepCount' | 'compact')[]
}

/** How long ago a single time may have passed when its schedule is set, because clocks differ and calls take time. */
export const JUST_PASSED_MICROS = 60_000_000
/** How late a schedule may fire, because its leader was suspended or replaced at that time. */
export const GRACE_MICROS = 600_000_000
/**
 * How late a schedule may fire for a time that passed during a pause. In log entries of version 0.1.0, this limit applies
 * to all times.
 */
export const PUNCTUAL_MICROS = 1_000_000
/** The most due times in a plan, and the most missed times that fire at once. */
export const PLAN_LIMIT = 64
/** The header of a schedule's message that names the schedule and the time. */
export const FIRING_HEADER = 'troupe-firing'
