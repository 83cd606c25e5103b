/**
 * The first driver contract. Maps are mandatory. The other facets form groups, and a driver has all facets of a group
 * or none.
 */

import type { ClusterStatus } from '../model/status.ts'
import type { AtomicOperations } from './atomics.ts'
import type { CallOptions, OperationOutcome } from './call.ts'
import type { Connection } from './driver.ts'
import type { EventualMaps } from './eventual.ts'
import type { Expiry } from './expiry.ts'
import type { Flows } from './flow.ts'
import type { Elections, Leases, Locks } from './lock.ts'
import type { Maps, Watches } from './map.ts'
import type { Nodes } from './nodes.ts'
import type { Peers } from './peers.ts'
import type { ConsumeOptions, Delivered, NamedQueue, Queues } from './queue.ts'
import type { Messages, QueueAdmin } from './queue-admin.ts'
import type { Registers } from './registers.ts'
import type { Schedules } from './schedule.ts'
import type { TopicAdmin, Topics } from './topic.ts'
import type { Transactions } from './transaction.ts'

/** Maps and their watches. */
export interface KeyValueFacet extends Maps, Watches {}

/** Queues with everything that belongs to them. */
export interface QueueFacet extends Queues, QueueAdmin, Messages, Flows, Schedules {
  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivered>
}

/** Topics and their administration. */
export interface TopicFacet extends Topics, TopicAdmin {}

/** Locks, elections and leases. */
export interface LeaseFacet extends Locks, Elections, Leases {}

/** A driver with maps, and with any of queues, topics and leases. For a new driver, {@link FacetDriver} is simpler. */
export interface Driver extends Connection {
  readonly keyValue: KeyValueFacet
  readonly expiry?: Expiry
  readonly atomics?: AtomicOperations
  readonly eventualMaps?: EventualMaps
  readonly registers?: Registers
  readonly queue?: QueueFacet
  readonly topic?: TopicFacet
  readonly lease?: LeaseFacet
  readonly peers?: Peers
  readonly transactions?: Transactions
  readonly nodes?: Nodes
  outcome(operationId: string, options: CallOptions): Promise<OperationOutcome>
  status(options: CallOptions): Promise<ClusterStatus>
}
