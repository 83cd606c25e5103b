/** The part of a driver by which `troupe migrate` moves all data to another engine. It knows only full names. */

import type { Millis, WallMillis } from '../../base/time.ts'
import type { QueueRules } from '../model/rules.ts'
import type { CallOptions, Revision } from './call.ts'
import type { EndOfChild, IfDead } from './flow.ts'
import type { MapFeed } from './map.ts'
import type { DeathReason } from './queue.ts'
import type { ScheduleStatus } from './schedule.ts'
import type { NamedTopic, ReadRecord } from './topic.ts'
import type { Place } from './transaction.ts'

/** The data that a mark is about: everything in the engine, or one queue or topic. */
export type MarkSubject = 'engine' | `queue ${string}` | `topic ${string}`

/**
 * The state of some data in a migration.
 *
 * - `'open'`: programs use it.
 * - `'filling'`: it is the target. Reads and writes wait, or fail with `OVERLOADED`. Only an engine can be filling.
 * - `'frozen'`: it is about to move. Writes wait, or fail with `OVERLOADED`. Consumer groups can still commit.
 * - `'moved'`: reads, writes, workers, subscriptions and watches fail with `MIGRATED`.
 *
 * Unless the state is `'open'`, nothing is delivered, no schedule fires, and no lock is granted or renewed. Lists,
 * statistics and `topicAdmin.read` work in every state.
 */
export interface MigrationMark {
  readonly state: 'open' | 'filling' | 'frozen' | 'moved'
  /** Orders the marks of a subject, from 1. */
  readonly step: number
  /** The other engine, for error messages. It has at most 256 bytes, and no password. */
  readonly other: string
  /** A text of at most 64 KiB, which the engine only keeps. */
  readonly note: string
}

/**
 * A key of a strong map. It has no value if it is absent, has expired, or ends with a lease. But a feed has yet to send the
 * end of such a key: in its map, the key has a `ttl` of 1 until the engine removes it.
 */
export interface MovedKey extends Place {
  readonly type: 'key'
  readonly value: Uint8Array | undefined
  /** The target gives the key a higher revision than this. */
  readonly revision: Revision
  /** The remaining time of a key that expires, in whole milliseconds, at least 1. */
  readonly ttl: Millis | undefined
}

/** Replaces a queue by an empty one without schedules. */
export interface MovedQueue {
  readonly type: 'queue'
  readonly name: string
  readonly rules: QueueRules | undefined
  readonly isPaused: boolean
  readonly pausedKeys?: readonly string[] | undefined
  /** Set if `rules.single` is a guess, because the program that has defined the queue did not store it. */
  readonly isSingleUnknown?: boolean
}

/** The numbers of the messages and workers of a queue. */
export interface QueueSize {
  /** The messages that wait, are delayed, or are with a worker. */
  readonly living: number
  readonly dead: number
  readonly consumers: number
  /** Whether deduplication ids are in use, also those of finished messages. */
  readonly hasWindows?: boolean
}

/** A message that is not done. If a worker has it, it counts as waiting, and that attempt does not count. */
export interface MovedMessage {
  readonly type: 'message'
  /** The id in the source. The target gives the message another one. */
  readonly id: string
  readonly queue: string
  readonly key: string
  /** The whole payload, also if it is large. */
  readonly payload: Uint8Array
  /** The headers, without those by which an engine links a child to its flow. */
  readonly headers: Readonly<Record<string, string>>
  readonly priority: number
  readonly sentAt: WallMillis
  /** When the message is or was due. A flow that waits for children has `WAITING_FOR_CHILDREN`. */
  readonly dueAt: WallMillis
  readonly expiresAt: WallMillis | undefined
  /** The number of failed attempts. */
  readonly attempts: number
  /** Whether the later messages of its key wait until this one is due. Default: if it has failed attempts. */
  readonly blocksKey?: boolean
  readonly firstError: Uint8Array | undefined
  readonly lastError: Uint8Array | undefined
  readonly progress: Uint8Array | undefined
  readonly death: { readonly reason: DeathReason; readonly at: WallMillis } | undefined
  /** The deduplication id of the message. It stays in use while the message is neither done nor dead. */
  readonly deduplication: string | undefined
  /** Whether the mode `'requeue'` keeps the message back until the one with the same deduplication id has ended. */
  readonly isSuccessor: boolean
  /** The name of the flow that the message is, and how each of its children has ended. */
  readonly flow: { readonly name: string; readonly ends: readonly (EndOfChild | undefined)[] } | undefined
  /** The flows that wait for the message. They are loaded before it. */
  readonly parents: readonly MovedParent[]
}

export interface MovedParent {
  readonly queue: string
  readonly flow: string
  readonly child: number
  readonly ifDead: IfDead
}

/** A deduplication id that is in use until a time, whether its message still exists or not. */
export interface MovedWindow {
  readonly type: 'window'
  readonly queue: string
  /** The key of the message, by which an engine with shards places the id. `''` if it had none or it is unknown. */
  readonly key: string
  readonly deduplication: string
  readonly until: WallMillis
}

/** Permits of a lock that a program in the source may still believe it has. Nobody can renew or release them. */
export interface MovedHold {
  readonly type: 'hold'
  readonly name: string
  readonly permits: number
  readonly of: number
  readonly value: Uint8Array
  /** How long the permits stay taken: the rest of the holder's `ttl`, and its `lockDelay`. */
  readonly ms: Millis
}

/** Something that a migration stores in its target. */
export type MovedItem =
  | MovedKey
  | MovedQueue
  | MovedMessage
  | MovedWindow
  | MovedHold
  /** Goes on at `nextAt`, also if that time has passed. It is loaded after the messages of its queue. */
  | ({ readonly type: 'schedule' } & ScheduleStatus)
  /** Creates a topic or sets its rules, and keeps its records. */
  | ({ readonly type: 'topic' } & NamedTopic)
  /** Keeps its offset and time. Offsets may have gaps. A record below the end of its partition is ignored. */
  | ({ readonly type: 'record' } & ReadRecord)
  /** Deletes the records below `first`, and raises the next offset to `end`. */
  | {
      readonly type: 'partition'
      readonly topic: string
      readonly partition: number
      readonly first: bigint
      readonly end: bigint
    }
  /** Creates a consumer group or moves it. `offsets` has the next offset to read for each partition. */
  | {
      readonly type: 'group'
      readonly topic: string
      readonly group: string
      readonly offsets: readonly bigint[]
      readonly expires?: Millis | undefined
    }
  /** Deletes a map, a queue with its schedules, or a topic with its groups, whoever still listens to them. */
  | { readonly type: 'drop'; readonly kind: 'map' | 'queue' | 'topic'; readonly name: string }
  /** Sets or removes the feed of a map. It sends nothing for the items of a migration. */
  | { readonly type: 'feed'; readonly map: string; readonly feed: MapFeed | undefined }
  /** Deletes all locks, leases and keys of leases. */
  | { readonly type: 'unlock' }
  /** Makes all later revisions, fencing tokens and numbers of messages higher than this number. */
  | { readonly type: 'floor'; readonly number: bigint }

/** The result of {@link Migration.changes}. */
export interface ChangedPlaces {
  /** Keys that have changed, each at least once. */
  readonly keys: readonly Place[]
  /** The maps in which further keys may have changed; `'all'` if the engine cannot name them. */
  readonly maps: readonly string[] | 'all'
  /** The `since` of the next call. */
  readonly position: string
  /** Whether the answers so far cover every write that was executed before this call. */
  readonly isComplete: boolean
}

/** Options of {@link Migration.pause}. */
export interface PauseOptions extends CallOptions {
  /** The engine, or the queue itself. */
  readonly subject: MarkSubject
  /** The step of the mark that the caller has given the subject. */
  readonly step: number
}

/** Migrations. No mark bars these calls. Reads are linearizable, and `timeout` covers one page of a stream. */
export interface Migration {
  /** Returns the marks of all subjects that ever had one. */
  marks(options: CallOptions): Promise<ReadonlyMap<MarkSubject, MigrationMark>>
  /**
   * Marks at most 1,000 subjects for all programs. Rejects with `FENCED` unless each of them has a lower step, or this
   * very mark. After any other failure, `marks` may show the mark although it does not hold everywhere: repeat the call.
   *
   * When the call resolves with `'frozen'` or `'moved'`, every write and transaction has taken full effect or never
   * will, and no message is on its way between shards.
   */
  mark(subjects: readonly MarkSubject[], mark: MigrationMark, options: CallOptions): Promise<void>
  /**
   * Pauses or resumes a queue. Rejects with `FENCED` unless the mark of the subject has this step. If this method is
   * omitted, Troupe calls `queueAdmin.pause`.
   */
  pause?(queue: string, isPaused: boolean, options: PauseOptions): Promise<void>
  /** Yields the keys of a map that have values, in key order and in pages. */
  keys(map: string, options: CallOptions): AsyncIterable<readonly MovedKey[]>
  /** Reads at most 1,000 keys, and returns them in this order. */
  find(places: readonly Place[], options: CallOptions): Promise<readonly MovedKey[]>
  /**
   * Tells which keys of any strong map have changed. Keys that only expire may be left out.
   *
   * @param since undefined to learn the present position
   */
  changes(since: string | undefined, options: CallOptions): Promise<ChangedPlaces>
  /** Lists all queues, in the order of their names. */
  queues(options: CallOptions): Promise<readonly MovedQueue[]>
  /**
   * Yields the messages of a queue that is not open, in pages: those of each key in their order, and each successor
   * after the message that it follows. The windows come last.
   */
  messages(queue: string, options: CallOptions): AsyncIterable<readonly (MovedMessage | MovedWindow)[]>
  /** Counts a queue without writing. Omit this method if `queueAdmin.stats` writes nothing. */
  size?(queue: string, options: CallOptions): Promise<QueueSize>
  /** Like the item `'floor'`, for an engine that is open. Omit this method if its ids cannot equal those of another engine. */
  raise?(number: bigint, options: CallOptions): Promise<void>
  /** Tells how long a consumer group keeps its offsets without a member; undefined if that is unknown. */
  expiry?(topic: string, group: string, options: CallOptions): Promise<Millis | undefined>
  /** Lists the permits that programs have. */
  holds(options: CallOptions): Promise<readonly MovedHold[]>
  /** Returns a number that no revision, fencing token or number of a message so far exceeds. */
  highest(options: CallOptions): Promise<bigint>
  /**
   * Stores items in an engine that is filling: at most 10,000, with at most 4 MiB unless there is only one. Items about
   * the same key, queue or topic take effect in their order, and each at most once. After a failure, some may have.
   * Rejects with `FENCED` unless the mark of the engine has this step. No `limit` of a queue applies.
   */
  load(items: readonly MovedItem[], options: CallOptions & { readonly step: number }): Promise<void>
}
