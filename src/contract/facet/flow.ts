/** The facet of flows, which wait for other messages, and of results. */

import type { CallOptions } from './call.ts'
import type { DeathReason, NamedQueue, OutgoingMessage, Sent } from './queue.ts'

/**
 * The reaction of a flow to a child that becomes a dead letter. `'wait'`: it waits until the child is redriven and
 * done, or deleted. `'continue'`: it continues without the child. `'fail'`: it becomes a dead letter too.
 */
export type IfDead = 'wait' | 'continue' | 'fail'

/** A message of a flow, and its queue. */
export interface QueuedMessage {
  readonly queue: NamedQueue
  readonly message: OutgoingMessage
}

/** A child of a flow. */
export interface OutgoingChild extends QueuedMessage {
  /**
   * The reaction of the flow when this child becomes a dead letter; default `'wait'`. An engine without `outcomes` need
   * not support other values.
   */
  readonly ifDead?: IfDead
}

/** How a child of a flow has ended. A child that is done without a result has an encoded `undefined`, or no bytes. */
export type EndOfChild =
  | { readonly state: 'done'; readonly result: Uint8Array }
  | {
      readonly state: 'dead'
      readonly queue: string
      readonly id: string
      readonly death: DeathReason
      readonly lastError: Uint8Array | undefined
    }
  | { readonly state: 'removed' }

/**
 * A message that is delivered when all its children are done. It has 1 to 1000 children, in any queues, and no delay of
 * its own.
 */
export interface OutgoingFlow extends QueuedMessage {
  /** The name of the flow, unique in its queue. Sending a flow again changes nothing while the first one exists. */
  readonly name: string
  /** Whether the name is random. Nobody sends such a flow again, so its name need not decide its shard. */
  readonly isUnnamed?: boolean
  /** The messages that must end before the flow itself is delivered. */
  readonly children: readonly OutgoingChild[]
}

/** Flows, and the results that handlers leave. */
export interface Flows {
  /**
   * Sends the flow and all its children, or none of them. A child is done when it is committed with an `'arrive'`
   * effect. `ifDead` decides what happens when a child becomes a dead letter, unless its `ttl` is over: then the flow
   * continues, or fails with `'fail'`.
   */
  sendFlow(flow: OutgoingFlow, options: CallOptions): Promise<Sent>
  /**
   * Returns the results of a flow's children, in the order in which the children were named. A result is undefined if
   * the child has none. The list is empty if the message is no flow.
   */
  children(queue: string, id: string, options: CallOptions): Promise<readonly (Uint8Array | undefined)[]>
  /**
   * Returns how each child of a flow has ended, in the order in which the children were named; undefined for a child
   * that has not ended. The list is empty if the message is no flow. An engine may omit this method: then flows always
   * wait for dead letters.
   */
  outcomes?(queue: string, id: string, options: CallOptions): Promise<readonly (EndOfChild | undefined)[]>
  /**
   * Waits until a message is done, and resolves with its result. The call resolves with undefined if the handler left
   * no result, or if the message is not known any more. Rejects with `DEAD_LETTER` when the message becomes a dead
   * letter, with `NOT_FOUND` when it was removed, and with `TIMEOUT` when it is not done in time.
   */
  result(queue: string, id: string, options: CallOptions): Promise<Uint8Array | undefined>
}
