/** The leader's view of a machine: the state for work that only a leader does, such as deliveries. */

import type { KeyInterval } from '../../../../base/key/key-interval.ts'
import type { MigrationMark } from '../../../../contract/contract.ts'
import type { QueueCounts, QueueTraffic } from '../../../../contract/model/measures.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Binding } from '../../../format/command/binding.ts'
import type { Preparation } from '../../../format/command/intent.ts'
import type { Handover, Tally } from '../../../format/command/interval.ts'
import type { NamedMapMark } from '../../../format/command/map-mark.ts'
import type { Bar } from '../../../format/command/migration.ts'

/** A message to deliver. Its bytes are views into the table: copy them to keep them. */
export interface HeldMessage {
  /** The id by which the message is settled. It differs from `sentId` if the message has replaced another one. */
  readonly id: number
  /** The id that the `send` of the message returned. */
  readonly sentId: number
  readonly key: string
  /** The number of failed attempts to handle the message. This delivery is the next attempt. */
  readonly attempts: number
  /** How many workers it has lost in a row: see `lossesOf`. */
  readonly losses: number
  readonly time: LeaderMicros
  /** The headers and the payload of the message: `[headers blob, payload blob]`. */
  readonly body: Uint8Array
  /** The length of the message's lease: see `QueueRules.leaseMs`. */
  readonly leaseMs: number
  /** The time limit of the attempt: see `QueueRules.attemptMs`. */
  readonly attemptMs: number | undefined
  /** Counts the delivery towards its rate limits, if it has any. It takes up room in them until then, too. */
  readonly count: ((now: LeaderMicros) => void) | undefined
}

/**
 * The queues of a shard, as their leader delivers from them. A held message is one that was delivered and not settled
 * yet. Only the leader knows which messages are held: this is in no snapshot and no digest, and no result of a command
 * depends on it. A message that is gone (acknowledged, dead, expired, purged) or moved is no longer held.
 *
 * `hold` respects order, priorities, turns and limits. Unless the queue's order is `none`, a key has one message held
 * at a time, the oldest first, and waits while its oldest is delayed for a retry. The lowest priority gets a share,
 * keys take turns, and limits and rates apply to the queue and to each key. A paused queue gives nothing.
 */
export interface QueueView {
  /**
   * Begins the deliveries of this replica, which has become the leader: rate limits then count what earlier leaders may
   * have delivered.
   */
  lead(since: LeaderMicros): void
  /** Whether `hold` would return a message. Does not count towards rate limits. */
  isReady(queue: string, now: LeaderMicros): boolean
  /** The highest priority of a message that may be delivered; 0 when there is none. */
  topPriority(queue: string): number
  /** The milliseconds for which a held message's own backoff delays it if this attempt fails; 0 if it has none. */
  backoffOf(queue: string, id: number): number
  /**
   * Takes the next message that may be delivered now; undefined when there is none.
   *
   * @param countsLater whether the caller will call `count` of the message
   */
  hold(queue: string, now: LeaderMicros, countsLater?: boolean): HeldMessage | undefined
  /**
   * Notes that a consumer has this message from an earlier leader. Undefined if the message does not wait, or if more
   * attempts have been counted than the consumer knows of. The caller must call `count` of the message.
   */
  claim(queue: string, id: number, attempts: number): HeldMessage | undefined
  /** Whether the message with this id is neither done nor dead, and has exactly this number of failed attempts. */
  isAt(queue: string, id: number, attempts: number): boolean
  /** See `HeldMessage.losses`. */
  lossesOf(queue: string, id: number): number
  /** When the oldest message that is not done was sent; Infinity when there is none. */
  oldestAt(queue: string): LeaderMicros
  /**
   * Notes that a consumer no longer has a message, which returns to its place without a counted attempt. No effect if
   * no consumer had it.
   */
  unhold(queue: string, id: number): void
  /**
   * Returns, once each, messages that were held when they were removed, replaced, moved, dropped or expired. Their
   * consumers can no longer settle them.
   */
  takeRevoked(): readonly number[]
  /** Forgets all holds, because this replica no longer leads. */
  unholdAll(): void
  /** When a rate limit admits the next message, if nothing else prevents its delivery; Infinity otherwise. */
  nextAt(queue: string, now: LeaderMicros): LeaderMicros
  /** Returns the queues that may have new messages to deliver since the last call. Only while this replica leads. */
  takeChanged(): readonly string[]
  /** Lists the messages whose large payloads are these uploads. */
  messagesOf(uploads: ReadonlySet<number>): readonly LargeMessage[]
  total(): QueueCounts
  readonly names: Iterable<string>
  /** The `limit` queues with the most messages, and how many these are. */
  fullest(limit: number): ReadonlyMap<string, number>
  /** The messages of one queue; undefined if this shard does not have the queue. */
  count(queue: string): (QueueCounts & QueueTraffic) | undefined
  /** Since when the oldest waiting message of a queue is due; 0 if none waits; undefined if it is not soon found. */
  oldestWaiting(queue: string): LeaderMicros | undefined
}

/**
 * The leases of a shard. Only the leader learns which leases are kept alive. It ends all others with a `leaseExpire`
 * command.
 */
export interface LeaseView {
  /** `leftMs`: how long a lease lasts under a new leader. Less than `ttlMs` if its client has been silent. */
  leases(): Iterable<{ readonly id: number; readonly ttlMs: number; readonly leftMs: number }>
  has(lease: number): boolean
  /** The ephemeral leases whose holders run beside the leader, and so may die with it. */
  readonly ephemeral: ReadonlySet<number>
  /** Whether the lease holds a lock, or waits for one. */
  hasClaims(lease: number): boolean
  /** The commands that other shards must still execute, by their numbers: see `BINDING_COMMAND`. */
  readonly followUps: ReadonlyMap<number, Binding>
  /** Lists the keys of range shards that have a lease, or whose lease has ended, as far as this shard knows them. */
  bindings(): readonly Binding[]
  readonly hasWaiters: boolean
  waiters(): Iterable<{ readonly lease: number; readonly lock: string }>
  /** A number that changes whenever a lease begins or ends. */
  readonly version: number
}

export interface TopicView {
  /** The partitions that wait for the command `trim`: they have old records, or are empty and idle. */
  readonly overdue: ReadonlySet<PartitionPlace>
  /**
   * Returns encoded records of a partition from `offset` on, up to a limit of bytes but at least one record; see
   * `native/format/command/topic.ts`. `next` is the offset after the last of them. An `offset` below the first kept record starts at
   * that record.
   */
  read(
    topic: string,
    partition: number,
    offset: number,
    limitBytes: number,
  ): { readonly records: Uint8Array; readonly count: number; readonly next: number }
  /** Counts the records from `offset` on that the retention has deleted; undefined if there are none. */
  dropped(
    topic: string,
    partition: number,
    offset: number,
  ): { readonly count: number; readonly next: number } | undefined
  /** Returns the offset that the next published record will get. */
  end(topic: string, partition: number): number
  /** Yields each consumer group with its offsets by partition, which are 0 before a commit. */
  commits(): Iterable<{ readonly key: string; readonly topic: string; readonly offsets: readonly number[] }>
  /** About how many records of this shard follow these offsets. */
  behind(topic: string, offsets: readonly number[]): number
  /** Counts the records from an offset on. */
  countFrom(topic: string, partition: number, offset: number): number
  /** Whether the topic was deleted since a reader was at this position. */
  hasMissedDeletion(topic: string, partition: number, known: KnownPosition): boolean
  /** From now on `takeChanged` returns the follower if its partition has new records, or its topic is deleted. */
  follow(follower: TopicFollower): void
  unfollow(follower: TopicFollower): void
  /** Returns, once, each follower whose partition has changed. */
  takeChanged(): readonly TopicFollower[]
}

export interface PartitionPlace {
  readonly topic: string
  readonly partition: number
}

/** The position of a reader in a partition. */
export interface KnownPosition {
  /** The offset of the next record to read. */
  readonly offset: number
  /** The time of the newest record that the reader knows; 0 for none. */
  readonly time: LeaderMicros
}

/** A reader of a partition. Only the leader has any. */
export interface TopicFollower {
  readonly topic: string
  readonly partition: number
  /** Whether the topic was deleted since the follower began. */
  isDeleted: boolean
  /** Sends the reader new records, or the news that the topic is deleted. */
  serve(): void
}

/** Schedules whose next time needs a calendar. The leader computes it and proposes a `schedulePlan`. */
export interface ScheduleView {
  unplanned(): Iterable<UnplannedSchedule>
  readonly version: number
}

export interface UnplannedSchedule {
  readonly id: string
  readonly queue: string
  /** A number that identifies the definition of the schedule: planned times for another definition are refused. */
  readonly generation: number
  readonly cron: string
  readonly timeZone: string
  /** The time after which the next planned time must be. */
  readonly after: LeaderMicros
}

/** The commands of one shard for one queue or topic of another, in order. The lane `''` has all other commands. */
export interface Lane {
  readonly shard: number
  readonly name: string
  /** Whether the lane was emptied and forgotten. Later commands are on a new lane of the same name. */
  readonly isOver?: boolean
}

/** The commands for other shards, which the leader carries there; see `outbox.ts`. */
export interface OutboxView {
  /**
   * Returns the lanes that have commands: one for each queue or topic of another shard. Each stays the same object
   * until it is empty.
   */
  lanes(): Iterable<Lane>
  /** Returns the commands of a lane after a sequence for `encodeRelay`, oldest first; none for a lane that is over. */
  pending(
    lane: Lane,
    limit: number,
    after?: number,
  ): readonly { readonly sequence: number; readonly body: Uint8Array }[]
  /** Whether a feed sends to the queue or topic with this name. */
  isFed(name: string): boolean
  /** Returns a sequence up to which that shard has executed everything that was emitted for it. */
  settled(shard: number, isExact?: boolean): number
  /** A sequence that no emitted command exceeds. */
  readonly newest: number
  /** Yields the last executed sequence of each incoming lane, and without a lane the settled one of each sender. */
  received(): Iterable<readonly [lane: Lane | undefined, shard: number, sequence: number]>
  readonly version: number
  /** Returns the lanes that have got commands since the last call. Lanes that are empty again are left out. */
  takeFilled(): readonly Lane[]
}

/** The intents of transactions over several shards, and the commands that wait for their keys. */
export interface IntentView {
  /** How many intents and waiting commands there are. */
  readonly size: number
  /** Whether the intent or the waiting command with this ticket is still there. */
  has(ticket: number): boolean
  readonly lastTicket: number
  /** Returns the body of each intent's `prepare`. */
  preparedBodies(): readonly Uint8Array[]
  /** Returns the ids of the reservations that have held their keys for their whole time. */
  lapsed(now: LeaderMicros): readonly number[]
  /** Returns the intents and reservations, also those that wait. */
  prepared(): Iterable<{ readonly ticket: number; readonly preparation: Preparation }>
  /** Returns the queues and topics for which intents have messages and records. */
  orders(): readonly { readonly kind: 'queue' | 'topic'; readonly name: string }[]
  /** Returns the highest ticket of the intents that have held their keys for too long, by the home of each. */
  overdue(now: LeaderMicros): ReadonlyMap<number, number>
  /** Returns the tickets of the intents that will change the answer to a query, the oldest first. */
  awaitedBy(query: Uint8Array): readonly number[]
  /** Returns the tickets of the intents that have found a key of a `get` or `scan`, which has expired by this time. */
  outlivedIn(query: Uint8Array, time: LeaderMicros): readonly number[]
}

/** The marks of migrations. */
export interface MigrationView {
  /** A number that changes with each mark. */
  readonly version: number
  /** The last mark of the whole engine, also if that is open. */
  readonly engineMark: MigrationMark | undefined
  /** The bar of the whole engine; undefined while that is open. */
  readonly engine: Bar | undefined
  /** Returns the bar of the engine, or else that of a queue or topic; undefined if both are open. */
  barOf(kind: 'queue' | 'topic', name: string): Bar | undefined
}

export interface LeaderView {
  readonly migration: MigrationView
  readonly intents: IntentView
  readonly queues: QueueView
  readonly leases: LeaseView
  readonly topics: TopicView
  readonly schedules: ScheduleView
  readonly outbox: OutboxView
  readonly intervals: IntervalView
  readonly marks: { readonly all: readonly NamedMapMark[] }
}

/** A key of a map. */
export interface MapKey {
  readonly map: string
  readonly key: string
}

/** The intervals of keys that a shard owns. Shards of hashed keys have none. */
export interface IntervalView {
  /** Grows when the ends of all keys move with a jump of the shard's time. */
  readonly postponed: LeaderMicros
  /** Disjoint intervals in order; empty until the shard is open, and in shards of hashed keys. */
  readonly owned: readonly KeyInterval[]
  /** The number of the last handover by which this shard has taken an interval; 0 before the first. */
  readonly taken: number
  /** The keys of that handover, as both shards have counted them; undefined after the load of a snapshot. */
  readonly takenTally: Tally | undefined
  /** The size of all keys and values. */
  readonly bytes: number
  /** The interval that the shard has sealed, and the shard that is to take it. */
  readonly sealed: SealedInterval | undefined
  /** A number that changes with the intervals. */
  readonly version: number
  /** Whether the shard owns all keys of an interval. */
  owns(interval: KeyInterval): boolean
  /** Visits all keys of an interval. `bytes` is the size of the keys and their values. */
  tally(interval: KeyInterval): Tally & { readonly bytes: number }
  /** Encodes the guards of the keys in an interval, for one command `guards` each. */
  guardsOf(interval: KeyInterval): readonly Uint8Array[]
  /** Returns the key before which about half of the shard's bytes lie; undefined without keys. */
  middle(): MapKey | undefined
  /**
   * Returns the revision of this shard after which a watch goes on, which another shard may have served up to `revision`.
   * Undefined if it may have missed changes there, or if the revision comes from an earlier cluster.
   */
  resumeAt(selected: KeyInterval, revision: number): number | undefined
  /** Returns the revision at which the shard last gave some of these keys away; undefined if it does not know one. */
  ownedUntil(selected: KeyInterval): number | undefined
  /**
   * Encodes records of an interval for the command `load`, up to about 256 KiB. `next` is the next record, from which
   * the next call starts; undefined at the end.
   */
  read(interval: KeyInterval, start?: MapKey): { readonly records: Uint8Array; readonly next: MapKey | undefined }
  /**
   * Encodes the present state of the first `count` of these keys, which may be absent, up to about 256 KiB, for the
   * command `load`.
   */
  readKeys(keys: readonly MapKey[]): { readonly records: Uint8Array; readonly count: number }
}

export interface SealedInterval extends Handover {
  /** The shard's revision when it sealed the interval, whose keys have not changed since. */
  readonly revision: number
}

/** A message whose payload is in pieces. */
export interface LargeMessage {
  readonly queue: string
  readonly id: number
  readonly upload: number
}
