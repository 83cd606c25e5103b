/** Declares the history and the events of a queue, and names the two topics that keep them. */

import { badArgument, checkInteger, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import type { WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason, NamedTopic } from '../../contract/contract.ts'
import { explicit, OMITTED, omittedOf } from '../../contract/convention/retention.ts'
import type { FailureRecord } from './failure-record.ts'

/** The bounds of a queue's history. The limit that is reached first counts, and the oldest entries go. */
export interface HistoryLimits {
  /** The most finished messages, up to 1,000,000. Default 1,000. */
  readonly maxMessages?: number
  /** How long a finished message is kept. Default 7 days. */
  readonly retention?: Duration
  /** The most bytes of all entries together. Default 64 MiB. */
  readonly maxBytes?: number
}

/** The option `history` with its defaults, as a definition has it. `age` is the retention in milliseconds. */
export type HistoryRules = Readonly<Record<'count' | 'age' | 'bytes', number>> & {
  /** The limits that the option has omitted. A history that exists keeps its values of them. */
  readonly omitted?: readonly ('count' | 'age' | 'bytes')[]
}

/** A message that is done, or has become a dead letter. */
export interface FinishedMessage {
  /** The place of this entry in the history, for the option `after`. */
  readonly cursor: string
  /** The id of the message. A dead letter that is redriven gets a further entry with the same id. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** Whether the message was acknowledged, or became a dead letter. */
  readonly state: 'completed' | 'dead'
  /** The value that was sent. */
  readonly value: unknown
  /** The value that the handler stored with `context.result`. */
  readonly result: unknown
  /** Whether the value or the result is left out, because it has more than 64 KiB. */
  readonly isTruncated: boolean
  /** The headers of the message, by their names. */
  readonly headers: Readonly<Record<string, string>>
  /** The number of attempts to handle the message, including the last one. */
  readonly attempts: number
  /** When the message was sent, by the clock of its shard's leader. */
  readonly sentAt: WallMillis
  /** When the last attempt began, by the worker's clock; undefined for a dead letter. */
  readonly startedAt: WallMillis | undefined
  /** When the message was done, by the worker's clock, or when it became a dead letter. */
  readonly finishedAt: WallMillis
  /** The name of the worker or receiver that completed the message. */
  readonly consumer: string | undefined
  /** Why the message became a dead letter. */
  readonly death: DeathReason | undefined
  /** The last error of a dead letter. */
  readonly error: FailureRecord | undefined
}

/** Options of `queue.history`. It yields the entries that match all given options. */
export interface HistoryOptions extends CallOptions<Duration> {
  /** Only completed messages, or only dead letters. */
  readonly state?: FinishedMessage['state']
  /** The id of the message. */
  readonly id?: string
  /** The whole key. */
  readonly key?: string
  /** A part of the id or the key, or of a text or number in the value, result or error. Case is ignored. */
  readonly text?: string
  /** A part of the error of a dead letter, which may be in its name, message, code or causes. Case is ignored. */
  readonly error?: string
  /** Headers that the message must have. */
  readonly headers?: Readonly<Record<string, string>>
  /** The earliest `finishedAt`, in milliseconds since 1970. */
  readonly finishedAfter?: WallMillis
  /** The time before which the message has finished, in milliseconds since 1970. */
  readonly finishedBefore?: WallMillis
  /** A function that returns true for the entries to yield. It must be synchronous. */
  readonly filter?: (message: FinishedMessage) => boolean
  /** The most entries to yield. Default: all. */
  readonly limit?: number
  /** The `cursor` of the last entry of the previous page. The new page has the older ones. */
  readonly after?: string
}

/**
 * The kind of an event, with its details. `'failed'` is the end of one attempt, and `'dead'` that of the message. A
 * `result` above 64 KiB is undefined.
 */
export type QueueEventDetails =
  | { readonly type: 'started'; readonly consumer: string }
  | { readonly type: 'progress'; readonly progress: unknown }
  | { readonly type: 'failed'; readonly error: FailureRecord | undefined }
  | { readonly type: 'completed'; readonly result: unknown }
  | { readonly type: 'dead'; readonly death: DeathReason; readonly error: FailureRecord | undefined }

/** Something that has happened to a message. */
export type QueueEvent = QueueEventDetails & {
  /** The place of this event in the stream, for the option `from`. */
  readonly cursor: string
  /** When the event was stored, in milliseconds since 1970. */
  readonly time: WallMillis
  /** The id of the message. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** The number of the attempt; for a dead letter, that of its failed attempts. */
  readonly attempt: number
}

/** Options of `queue.events`. */
export interface QueueEventOptions {
  /**
   * Where the stream begins: with the next event (`'latest'`, the default), with the oldest one that is kept
   * (`'earliest'`), or after the event with this `cursor`.
   */
  readonly from?: string
  /** Ends the loop when it aborts. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal
}

const LIMIT_OPTIONS: ReadonlySet<string> = new Set(['retention', 'maxMessages', 'maxBytes'])
const MIB = 1024 * 1024
/** One partition gives all records one order, so that one offset is a cursor. */
const TOPIC = { partitions: 1, compact: false } as const
const RULES = { count: 'keepCount', age: 'keepMs', bytes: 'keepBytes' } as const
const EVENT_RULES = { ...TOPIC, keepMs: 3_600_000, keepBytes: 16 * MIB, keepCount: 100_000 }

/** Checks the option `history` of a queue, and fills in its defaults. */
export function historyLimitsOf(given: boolean | HistoryLimits): HistoryRules | false {
  if (given === false) return false
  const limits = given === true ? {} : given
  if (typeof limits !== 'object' || limits === null)
    throw badArgument('history', 'true, false or an object such as { maxMessages: 1000 }', given)
  refuseUnknownOptions('history', limits, LIMIT_OPTIONS)
  const { maxMessages: count = 1000, retention, maxBytes: bytes = 64 * MIB } = limits
  checkInteger('history.maxMessages', count, 1, 1_000_000)
  const age = retention === undefined ? undefined : Math.ceil(checkedDuration('history.retention', retention, 1))
  checkInteger('history.maxBytes', bytes, 1)
  const omitted = omittedOf({ count: limits.maxMessages, age, bytes: limits.maxBytes })
  return { count, age: age === undefined ? OMITTED.keepMs : explicit('keepMs', age), bytes, omitted }
}

/** The members of a queue's definition that decide about its history. */
export interface HistoryOption {
  readonly name: string
  readonly history?: HistoryRules | false | 'stored'
}

export interface HistoryTopics {
  readonly finished: NamedTopic
  readonly events: NamedTopic
}

export function historyTopicsOf(queue: string, { count, age, bytes, omitted = [] }: HistoryRules): HistoryTopics {
  const limits = { keepMs: age, keepBytes: bytes, keepCount: count, omitted: omitted.map((limit) => RULES[limit]) }
  return { finished: { name: `troupe/history/${queue}`, rules: { ...TOPIC, ...limits } }, events: eventsTopicOf(queue) }
}

export function eventsTopicOf(queue: string): NamedTopic {
  return { name: `troupe/events/${queue}`, rules: EVENT_RULES }
}
