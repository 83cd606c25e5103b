/** The interface of tables: a table is one type of state in a shard, with its commands and queries. */

import type { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { TroupeError } from '../../../../base/error.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Outcome } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import type { Part } from '../../../format/command/transaction.ts'
import type { CalendarState } from './calendar.ts'

/** A command for a table. The shard reuses one object for all commands. */
export interface Task {
  kind: number
  /** The reader, positioned at the body of the command. Do not read beyond `end`. */
  readonly reader: ByteReader
  readonly end: number
  /** The time of the command's log entry, which is never earlier than that of a previous task. */
  readonly time: LeaderMicros
  /** How far `time` is ahead of the calendar, on which all shards agree. Default: 0. */
  readonly lead?: LeaderMicros
  readonly outcome: Outcome
  /** The level of the command's log entry. */
  readonly level: Level
  /** The shard that emitted the command, if it came from an outbox. */
  readonly source?: number
  /** The number of parts, if the command is a bundle. */
  readonly count?: number
}

/**
 * Executes the commands and queries of the kinds `type * 32` to `type * 32 + 31`. A table is deterministic: its state
 * depends only on the commands that it has executed, and on their times. For an invalid body it throws `malformed`
 * before it changes anything; no other input of a client makes it throw.
 *
 * A result is a status and a number of 53 bits, because sessions keep no more. Longer results need a query.
 */
export interface Table {
  readonly type: number
  /** Executes a command that is not part of a transaction, which checks and applies it at once. */
  run(task: Task): void
  /**
   * Checks a part of a transaction against the state before the transaction, without changing it. The transaction fails
   * unless `isCommitted` is true for the outcome. A kind that cannot be a part is `unsupported`.
   */
  check(task: Task): void
  /** Executes a part of a transaction after all parts have passed `check`. This cannot fail, and may exceed limits. */
  apply(task: Task): void
  /** Writes the answer to a query, which begins with its status. Returns false if the kind of query is unknown. */
  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean
  /** When the next timed change of the table is due; Infinity if none is. */
  readonly dueAt: LeaderMicros
  /**
   * Executes the timed changes that are due at `time`, in the order of their times. Runs before the commands of a
   * batch.
   *
   * @param level of the batch's entry
   */
  advance(time: LeaderMicros, level: Level): void
  freeze(): FrozenTable
  /**
   * Loads a section of a frozen table into this new one. Throws `malformed` for an invalid section.
   *
   * @param renewal if the section comes from a backup
   */
  load(section: ByteReader, renewal?: Renewal): void
}

/** How the state of a backup changes when a shard is restored from it. */
export interface Renewal {
  /** How long ago the backup was made. Limits of time, such as the `ttl` of a message, end as much later. */
  readonly age: LeaderMicros
  /** Whether queues begin paused. */
  readonly pausesQueues: boolean
}

/** Changes nothing: the state comes from a snapshot. */
export const NO_RENEWAL: Renewal = { age: 0, pausesQueues: false }

export interface FrozenTable {
  /**
   * Returns the frozen table in consecutive parts of at most 60,000 bytes or one record, each beginning with a version;
   * none for an empty table. Later changes of the table do not affect them. A part may be a view that is valid only
   * until the next one.
   */
  sections(): Iterable<Uint8Array>
  release(): void
}

/** The services of a shard for its tables: revisions, announcements, and calls to other tables. */
export interface ShardServices {
  readonly calendar: CalendarState
  /** Returns the shard's next revision: above all earlier ones, and at least `time`. Ids and tokens are revisions. */
  revise(time: LeaderMicros): number
  /**
   * Notifies the watches of a key in a reserved map, whose name begins with `~`, and stores nothing. Clients wait for
   * locks, leaders and generations with such watches. The change has the last revision of `revise`, so call `revise`
   * before each announcement.
   */
  announce(change: Announcement): void
  /** Adds the message of a schedule to a queue of this shard. Returns its id, or 0 if the queue did not take it. */
  enqueue(message: Enqueued, time: LeaderMicros, level: Level): number
  /** Whether the message with this deduplication id waits, is being processed or is to be retried. */
  isLive(queue: string, deduplicationId: string): boolean
  /** Whether the messages of this schedule are processed in their order, even if one fails. */
  isOrdered(queue: string, schedule: string): boolean
  /** Makes a shard (another, or this one) execute a command once, in the order of its lane; see `outbox.ts`. */
  emit(shard: number, part: Part): void
  /** Deletes a key that is attached to a lease, unless it was written after the revision `since`. Watches see it. */
  deleteKey(map: string, key: string, since: number, time: LeaderMicros): void
  /** Calls `LeaseTable.keyChanged` at the next change of the key, unless it was written after the revision `since`. */
  reportNextChange(map: string, key: string, since: number): void
  /** Removes the members of consumer groups that depended on an ended lease. */
  leaseEnded(lease: number, time: LeaderMicros): void
  hasLease(lease: number): boolean
  /** Whether a migration has marked the whole engine. */
  isMigrating(): boolean
}

export interface Announcement {
  readonly map: string
  readonly key: string
  /** The value of the key; empty for a deleted key. */
  readonly value: Uint8Array
}

export interface Enqueued {
  readonly queue: string
  readonly key: string
  /** The headers of the message, encoded as in `base/binary/headers.ts`; empty for none. */
  readonly headers: Uint8Array
  readonly payload: Uint8Array
  /**
   * The deduplication id of the message. The queue drops the message if another one had this id within the window; `''`
   * for none.
   */
  readonly deduplicationId: string
  /** The deduplication id of a message that the new one replaces, if that message is not done. */
  readonly replaces?: string
}

export const TABLE = { machine: 0, map: 1, queue: 2, topic: 3, lease: 4, interval: 5, intent: 6, schedule: 7 } as const

export function tableOf(kind: number): number {
  return kind >>> 5
}

/**
 * Throws `VERSION_SKEW` unless the formats are equal. Call this for data that nodes store or send to each other. For
 * data of applications, use `malformed`.
 */
export function expectVersion(what: string, found: number, known: number): void {
  if (found === known) return
  throw new TroupeError(
    'VERSION_SKEW',
    `the stored ${what} have format ${found}, but this version of Troupe reads format ${known}. Start the version of Troupe that wrote them.`,
    { details: { format: found } },
  )
}
