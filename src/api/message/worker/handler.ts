/** Declares the handlers of messages, and the context that they get. */

import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { ExpiryOptions } from '../../../contract/contract.ts'
import type { MapDefinition } from '../../data/map/map.ts'
import type { FailureRecord } from '../failure-record.ts'
import type { ChildOutcome } from '../flow.ts'
import type { QueueDefinition, QueueMessage, SendOptions } from '../queue.ts'
import type { SignalRun } from '../signal-run.ts'
import type { PublishOptions, TopicDefinition } from '../topic.ts'

/**
 * The function that handles a message. When it returns or its promise resolves, the message is done. If it throws, the
 * attempt has failed. For a request, a flow and a child, the value that it returns is the result, unless it has called
 * `context.result`.
 */
export type Handler<Value, Context = HandlerContext> = (message: QueueMessage<Value>, context: Context) => unknown

/**
 * The handler's access to its message. You may destructure it: `({ value }, { emit, signal }) => …`. Messages, changes
 * and records that the handler emits take effect together with the acknowledgement, or not at all.
 */
export interface HandlerContext<Result = unknown> {
  /**
   * Aborts with `LEASE_LOST` when the lease has expired, or the message was removed, replaced, moved or has outlived
   * its `ttl`; and with `TIMEOUT` when the attempt takes longer than its `attemptTimeout`. It also aborts when the
   * worker or the Troupe closes before the handler has finished.
   */
  readonly signal: AbortSignal
  /** The number of the attempt, as in the message. */
  readonly attempt: number
  /**
   * The time for which a schedule has sent the message, in milliseconds since 1970. It is the same at each attempt,
   * however late. Undefined for other messages.
   */
  readonly dueAt?: WallMillis | undefined
  /**
   * Returns a key for an effect outside Troupe, such as a payment. The key is the same at each attempt, so that the
   * receiver can detect repeats.
   *
   * @param effect distinguishes several effects of a handler; 1 to 64 characters of `A–Z a–z 0–9 . _ : / -`
   * @example
   * await fetch(url, { method: 'POST', headers: { 'Idempotency-Key': context.idempotencyKey('charge') } })
   */
  idempotencyKey(this: void, effect: string): string
  /** Sends a message to any queue. A message for another shard arrives a moment later, exactly once. */
  emit<Value, Input>(this: void, queue: QueueDefinition<Value, Input>, value: Input, options?: SendOptions): void
  /**
   * Writes any key of any strong map. `ttl` and `keepTtl` work as in `map.set`. It is fastest if the map has the
   * `placement` of the queue, and the key is the message's key.
   */
  set<Value, Input>(
    this: void,
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options?: ExpiryOptions<Duration>,
  ): void
  /** Deletes any key of any strong map. */
  delete<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string): void
  /** Signals a run together with the acknowledgement. The signal arrives exactly once, or becomes a dead letter. */
  readonly signalRun: SignalRun
  /** Publishes a record to any topic. A record for another shard arrives a moment later, exactly once. */
  publish<Value, Input>(this: void, topic: TopicDefinition<Value, Input>, value: Input, options?: PublishOptions): void
  /**
   * Returns the results of a flow's children in the order in which they were sent. The list is empty if the message is
   * no flow. Fails with `DEAD_LETTER` or `NOT_FOUND` if a child has died or was removed: see `childOutcomes`.
   */
  children(this: void): Promise<readonly unknown[]>
  /**
   * Returns how each child of a flow has ended, in the order in which they were sent: with a result, as a dead letter
   * with its reason and error, or removed.
   */
  childOutcomes(this: void): Promise<readonly ChildOutcome[]>
  /**
   * Stores a result, which `queue.result`, `queue.request`, `inspect` and a flow can read. The result is kept for
   * `retention`, by default a day.
   *
   * If the result cannot be stored, or is too large for the flow that waits for it (64 KiB), the message is done
   * nevertheless. The calls that return the result, such as `queue.request`, then reject with the reason.
   */
  result(this: void, value: Result, options?: { readonly retention?: Duration }): void
  /**
   * Commits all effects so far and acknowledges the message now. The handler may continue, but can emit and change
   * nothing more through this context, so call `result` first if somebody waits for one. In `engine.within`, it counts only if that transaction commits.
   */
  commit(this: void): Promise<void>
  /** Stores a value with the message, up to 64 KiB. `inspect` shows the latest one. */
  progress(this: void, value: unknown): Promise<void>
  /**
   * Sets the length of the message's lease: the lease lasts this long from now, and from each extension. Call `extend`
   * only if the handler blocks the event loop for long. Otherwise the worker extends the lease by itself.
   */
  extend(this: void, lease: Duration): Promise<void>
}

/**
 * The function that handles a batch. When it returns, all messages are done except those that it passed to `fail`. If
 * it throws, the attempt has failed for all of them.
 */
export type BatchHandler<Value, Context = HandlerContext> = (
  messages: readonly QueueMessage<Value>[],
  context: BatchContext<Value, Context>,
) => unknown

/** The handler's access to its batch. Each message is acknowledged or fails by itself. */
export interface BatchContext<Value, Context = HandlerContext> {
  /**
   * Aborts when the lease of any message is lost, when the call takes longer than the `attemptTimeout`, and when the
   * worker or the Troupe closes before the handler has finished.
   */
  readonly signal: AbortSignal
  /** Marks the attempt for this message as failed. The queue's retry policy decides when the next one follows. */
  fail(this: void, message: QueueMessage<Value>, error: unknown): void
  /** Returns the context of a single message, to emit messages or change maps together with its acknowledgement. */
  of(this: void, message: QueueMessage<Value>): Context
}

/** Options of `queue.workBatches`. */
export interface BatchWorkOptions<Value = unknown> extends WorkOptions<Value> {
  /** The most messages in a batch, 1 to 1,000. With order `'key'` a batch has at most one message of each key. */
  readonly size: number
  /** How long the first message of a batch waits for others. Default `'10ms'`. */
  readonly linger?: Duration
}

/** A message whose attempt has failed. */
export interface FailedMessage<Value> {
  /** The id of the message. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** The value of the message. Undefined if it does not fit the schema, or could not be fetched. */
  readonly value: Value | undefined
  /** The number of the failed attempt: 1 for the first one. */
  readonly attempt: number
}

/** Options of `queue.work`. */
export interface WorkOptions<Value = unknown> {
  /** How many handlers run at once. Default 1. With `workBatches`, this is the number of batches. */
  readonly concurrency?: number
  /** How many messages the worker holds in advance. Default 0, so that each message goes to a worker that is free. */
  readonly prefetch?: number
  /** The name of the worker in `stats`. Default: that of the program, such as `billing@n1`. */
  readonly consumer?: string
  /** How long an attempt may take, or Infinity. Default: the `attemptTimeout` of the queue. See `defineQueue`. */
  readonly attemptTimeout?: Duration
  /**
   * Closes the worker when it aborts. You need not pass `troupe.signal`: a Troupe drains and closes its workers itself.
   */
  readonly signal?: AbortSignal
  /**
   * Called after each failed attempt, and for each message that became a dead letter because it does not fit the
   * schema. Errors of this function are ignored. After the last attempt, `queue.inspect` shows the state `'dead'`.
   *
   * One worker's function is also called for each dead letter that no such function has seen, such as that of a crash
   * or an expiry, unless the queue is in a broker. To handle exactly the dead letters, use `queue.onDeadLetter`.
   */
  readonly onFailure?: (failure: FailureRecord, message: FailedMessage<Value>) => unknown
  /**
   * The trace of a handler. Default `'continue'`: that of its message. `'link'`: a new trace with a link to that one.
   */
  readonly trace?: 'continue' | 'link'
}

/** The result of `worker.drain`. */
export interface DrainResult {
  /** How many messages were handled to the end while the worker drained. */
  readonly finished: number
  /** How many messages went back to the queue because no handler had begun with them. */
  readonly released: number
  /** How many messages were still being handled when the time was over. They went back to the queue too. */
  readonly abandoned: number
}

/** A worker of a queue. It runs until it is drained or closed, by itself or with its Troupe. */
export interface Worker extends AsyncDisposable {
  /**
   * Resolves when the worker has ended. Rejects if it can no longer read the queue; the log and `troupe.health` report
   * that too. An outage or a denial does not end a worker.
   */
  readonly ended: Promise<void>
  /**
   * Takes no new messages, waits until handlers have finished or `timeout` has passed (default `'25s'`), and closes the
   * worker.
   */
  drain(options?: { readonly timeout?: Duration }): Promise<DrainResult>
  /** Closes the worker at once: the signals of its handlers abort, and their messages go back to the queue. */
  close(): Promise<void>
}
