/** A driver: what every driver has, the facets of which it may have any, and the features that it may lack. */

import type { ClusterStatus } from '../model/status.ts'
import type { AtomicOperations } from './atomics.ts'
import type { CallOptions, OperationOutcome } from './call.ts'
import type { EventualMaps } from './eventual.ts'
import type { Expiry } from './expiry.ts'
import type { Flows } from './flow.ts'
import type { Elections, Leases, Locks } from './lock.ts'
import type { Maps, Watches } from './map.ts'
import type { Migration } from './migration.ts'
import type { Measures, Nodes, QueueLength, SpanExchange } from './nodes.ts'
import type { Peers } from './peers.ts'
import type { OutgoingEffect, Queues } from './queue.ts'
import type { Messages, QueueAdmin } from './queue-admin.ts'
import type { Registers } from './registers.ts'
import type { Schedules } from './schedule.ts'
import type { TopicAdmin, Topics } from './topic.ts'
import type { Transactions } from './transaction.ts'

/** All facets of the contract. One object can implement several of them. */
export interface Facets {
  readonly maps: Maps
  readonly watches: Watches
  readonly expiry: Expiry
  readonly atomics: AtomicOperations
  readonly eventualMaps: EventualMaps
  readonly registers: Registers
  readonly queues: Queues
  readonly queueAdmin: QueueAdmin
  readonly messages: Messages
  readonly flows: Flows
  readonly schedules: Schedules
  readonly topics: Topics
  readonly topicAdmin: TopicAdmin
  readonly locks: Locks
  readonly elections: Elections
  readonly leases: Leases
  readonly peers: Peers
  readonly transactions: Transactions
  readonly nodes: Nodes
}

/** The name of a facet. */
export type FacetName = keyof Facets

/** A facet or feature that an engine does not have, and that its driver provides nevertheless. */
export interface Emulation {
  /** The facet or feature. */
  readonly name: FacetName | Feature
  /** How the driver provides it, and what that costs, as one or two sentences. */
  readonly cost: string
}

/** Options of `connect`. Tools set both flags to false, so that looking at an engine does not change it. */
export interface ConnectOptions extends CallOptions {
  /** Whether the driver may create or upgrade its tables. With false, it rejects if it would have to. Default true. */
  readonly prepares?: boolean
  /** Whether the driver works for all programs in the background, such as firing schedules. Default true. */
  readonly maintains?: boolean
  /** Writes to the program's log. Call it for a lasting error of work in the background, which no caller gets. */
  readonly report?: (error: Error) => void
}

/** The members that every driver has. */
export interface Connection {
  /** The name of the engine, for error messages. */
  readonly name: string
  /**
   * The features that the engine does not support. Calls that need one are refused with `UNSUPPORTED` before they reach
   * the driver. If the type of this member names the features, such calls of a Troupe do not compile.
   */
  readonly lacks?: readonly Feature[]
  /**
   * The facets and features that the driver builds from others of its engine, each with its cost. Troupe logs a facet
   * at `open`, and a feature when a call first uses it.
   */
  readonly emulates?: readonly Emulation[]
  /**
   * Set this if the driver keeps no value or payload after its call has settled. Troupe then passes them as parts of
   * larger buffers, which is faster. Default: each has a buffer of its own.
   */
  readonly borrowsValues?: boolean
  /**
   * Prepares the driver. `open` calls this function, and rejects if it rejects. Reject if the engine is out of reach,
   * refuses the login, or lacks a setting that the driver's promises need. Omit this method if there is nothing to
   * check.
   */
  connect?(options: ConnectOptions): Promise<void>
  /**
   * Tells the outcome of the operation with this `error.details.operationId`. An operation that has not happened yet is
   * cancelled, so that `'not-committed'` is final. Omit this method if the engine cannot tell.
   */
  outcome?(operationId: string, options: CallOptions): Promise<OperationOutcome>
  /**
   * Asks the engine whether it accepts writes now, for `troupe.health`. Reject within the `timeout` if it does not. Omit
   * this method if `status` tells that. If only some work fails, give the error `details: { isReached: true }`: the
   * program then stays ready. Add `isWritable: true` for news that `troupe doctor` should only warn of.
   */
  ping?(options: CallOptions): Promise<void>
  /**
   * Throws if the engine could never store this message or record, such as one that is too large. Troupe calls this
   * method before it commits one to an outbox. Omit it if `lacks` names all limits.
   */
  checkOutgoing?(effect: OutgoingEffect): void
  /**
   * Whether the present call belongs to a transaction that the application has begun in the engine. Messages and records
   * for other engines then go through an outbox. Omit this method if the driver cannot take part in such transactions.
   */
  isWithin?(): boolean
  /** Set to false so that this program sends nothing from an outbox to this engine, as tools do. Default true. */
  readonly getsRelayed?: boolean
  /** Describes the cluster for people and tools. Omit this method if the engine has no members. */
  status?(options: CallOptions): Promise<ClusterStatus>
  /** Exchanges spans between programs, for tracing. Omit this property if the engine cannot carry spans. */
  readonly spans?: SpanExchange
  /** Moves all data out of the engine and into it, for `troupe migrate`. Omit this property if the engine cannot. */
  readonly migration?: Migration
  /**
   * Returns the figures of the shards that the node of this process leads, for metrics. The nodes of a cluster
   * together report each queue and each consumer group once. Omit this method if this process has no node.
   */
  measures?(options: CallOptions): Promise<Measures>
  /** Counts the queues that this program uses, for metrics. Omit this method if the driver has `queueAdmin`. */
  queueLengths?(options: CallOptions): Promise<readonly QueueLength[]>
  /**
   * Resolves when the engine has done the work in the background that is due now, such as carrying the messages of a
   * commit to their queues. `workDue` and `troupe.idle` call this method before they count messages. Omit it if no work
   * depends on a program that stays.
   */
  catchUp?(options: CallOptions): Promise<void>
  /** Resolves when all writes that are under way now have ended. Engines whose writes end at once omit it. */
  settled?(): Promise<void>
  /**
   * Closes the engine's connections. Calls under way reject with `CLOSED`, or with `OUTCOME_UNKNOWN` if a write may
   * have happened.
   */
  close(): Promise<void>
}

/**
 * A driver has the facets that its engine supports, and omits the others. Declare it with `satisfies FacetDriver`, so
 * that its type tells which ones it has: `open` then returns a Troupe without the calls that need another facet.
 *
 * @example
 * const driver = { name: 'sqs', queues, close: async () => {} } satisfies FacetDriver
 */
export interface FacetDriver extends Connection, Partial<Facets> {}

/**
 * A feature of queues that brokers lack, because they hand messages on and cannot look into their queues.
 */
export type BrokerLack =
  | 'queues.priority'
  | 'queues.ttl'
  | 'queues.deduplication'
  | 'queues.fence'
  | 'queues.limit'
  | 'queues.concurrency'
  | 'queues.perKey'
  | 'queues.large'
  | 'queues.effects'
  | 'queues.progress'

/** A part of a facet that an engine may lack. Using it is then refused with `UNSUPPORTED`. */
export type Feature =
  | BrokerLack
  | 'queues.order'
  | 'queues.delay'
  | 'topics.offsets'
  | 'queues.attempts'
  | 'queues.maxAttempts'
  | 'queues.pause'
  | 'queues.revoke'
  | 'topics.fence'
  | 'topics.groups'
  | 'topics.patterns'
  | 'topics.compact'
  | 'topics.count'
  | 'maps.fence'
  | 'maps.linearizable'
  | 'maps.entities'
