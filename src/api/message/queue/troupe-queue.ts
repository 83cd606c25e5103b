/** Declares the handle of a queue, with the options and results of its calls. */

import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions, QueueStats, Sent } from '../../../contract/contract.ts'
import type { FlowChildren, FlowOptions } from '../flow.ts'
import type { FinishedMessage, HistoryOptions, QueueEvent, QueueEventOptions } from '../history.ts'
import type { QueueDefinition, QueueMessage, QueueRate, SendOptions } from '../queue.ts'
import type { BatchHandler, BatchWorkOptions, Handler, HandlerContext, Worker, WorkOptions } from '../worker/handler.ts'
import type { DeadLetterHandler, DeadLetterWorkOptions } from '../worker/notice-worker.ts'
import type { DeadLetterOptions } from './dead-letters.ts'
import type { InspectedQueueMessage, MessageName } from './inspected-message.ts'

/**
 * A received message, which your code settles itself, for example with `acknowledge` or `retry`. All methods fail with
 * `FENCED` when the lease is over.
 */
export interface ReceivedMessage<Value> extends QueueMessage<Value> {
  /**
   * Aborts with `LEASE_LOST` when the lease is over: it has expired, or the message was removed, moved or replaced.
   * Aborts with `TIMEOUT` when the message was not settled within the `attemptTimeout`.
   */
  readonly signal: AbortSignal
  /** Settles the message as handled. */
  acknowledge(options?: AcknowledgeOptions): Promise<void>
  /**
   * Settles the message as failed. The next attempt follows after `delay`, by default as the queue's retry policy says.
   * Without `delay`, an error of `slowDown` holds the key or the queue, and the attempt does not count.
   */
  retry(error: unknown, options?: CallOptions<Duration> & { readonly delay?: Duration }): Promise<void>
  /** Turns the message into a dead letter. */
  reject(error: unknown, options?: CallOptions<Duration>): Promise<void>
  /** Gives the message back to the queue. The attempt does not count. */
  release(options?: CallOptions<Duration>): Promise<void>
  /** Sets the end of the lease to this long from now. */
  extend(lease: Duration, options?: CallOptions<Duration>): Promise<void>
  /** Stores a value with the message, up to 64 KiB. `inspect` shows the latest one. */
  progress(value: unknown, options?: CallOptions<Duration>): Promise<void>
}

/** Options of `message.acknowledge`. */
export interface AcknowledgeOptions extends CallOptions<Duration> {
  /**
   * Adds a result, messages, records and changes of maps, which take effect together with the acknowledgement, or not
   * at all. The function must not be asynchronous. After `CONFLICT` or `FULL` you still have the message.
   */
  readonly effects?: (
    context: Pick<HandlerContext, 'emit' | 'set' | 'delete' | 'publish' | 'signalRun' | 'result'>,
  ) => void
}

/** Options of `queue.receive`. */
export interface ReceiveOptions {
  /** Ends the loop when it aborts. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal
  /** The most messages that may be received and not yet settled. Default 1. */
  readonly prefetch?: number
  /** The name of the receiver in `stats`. Default: that of the program, such as `billing@n1`. */
  readonly consumer?: string
  /**
   * How long each message may stay unsettled, or Infinity. Then its attempt has failed, and its `signal` aborts.
   * Default: the `attemptTimeout` of the queue.
   */
  readonly attemptTimeout?: Duration
  /** Aborts when no further messages should come. Those that have come can still be settled while the loop goes on. */
  readonly draining?: AbortSignal
}

/** Options of `queue.stats`. */
export interface StatsOptions extends CallOptions<Duration> {
  /** Counts only the messages with this key, or with `''` those without a key. The workers are those of the queue. */
  readonly key?: string
}

/** Options of `queue.peek`. */
export interface PeekOptions extends CallOptions<Duration> {
  /** The state of the messages to show; `'leased'` are those that workers have. Default `'waiting'`. */
  readonly state?: 'waiting' | 'delayed' | 'leased' | 'dead'
  /** Shows only the messages with this key, or with `''` those without a key. */
  readonly key?: string
  /** The most messages to show. Default: all. */
  readonly limit?: number
  /**
   * The id of the last message of the previous page, after which the new page begins. Default: from the first message.
   */
  readonly after?: string
}

/** Options of `queue.redrive`, which say which dead letters to send back, and how fast. */
export interface RedriveOptions extends DeadLetterOptions {
  /** The ids of the dead letters to send back. Cannot be combined with other options than `signal` and `timeout`. */
  readonly ids?: readonly string[]
  /**
   * Another queue, to whose end the dead letters are moved. Each dead letter is in exactly one of the two queues,
   * whatever fails. A moved dead letter becomes a new message with a new id. A flow, or a message above 1 MiB, stays
   * where it is.
   */
  readonly to?: Pick<QueueDefinition<unknown>, 'kind' | 'name' | 'rules'>
  /**
   * The rate at which dead letters are sent back: at most `limit` at a time, with a pause of `per` in
   * between. A message that dies again meanwhile stays dead.
   */
  readonly rate?: QueueRate
}

/**
 * A handle on a queue. The handle keeps no state and costs next to nothing, so make one wherever you need it.
 *
 * When `send` has resolved, the message is delivered at least once, and again until it is settled, whatever fails. A
 * value is anything that structured clone can copy, up to 256 MiB with `send` and 1 MiB elsewhere. A value above 1 MiB
 * is kept on the disks of its nodes, not in their memory.
 *
 * Calls fail with a `TroupeError`. `INVALID_ARGUMENT`, `VALIDATION`, `TOO_LARGE` and `UNSERIALIZABLE` come before
 * anything is sent. After `FULL`, `FENCED`, `UNSUPPORTED`, `NO_QUORUM`, `TIMEOUT`, `OVERLOADED`, `UNREACHABLE` and
 * `CLOSED`, nothing has changed. After `OUTCOME_UNKNOWN`, the change may have happened.
 */
export interface TroupeQueue<Value, Input = Value, Result = unknown> {
  /** The name of the queue. */
  readonly name: string
  /**
   * Sends a message. Resolves when a majority of the replicas has it on disk. A `timeout` covers the whole call;
   * without one, each piece of a large message may take 10,000 ms.
   *
   * @example
   * await queue.send({ to: 'ann@example.org' }, { key: 'tenant-7', delay: '30s', deduplicate: 'welcome-ann' })
   */
  send(value: Input, options?: SendOptions): Promise<Sent>
  /**
   * Sends any number of messages with the same options, and in order if they have a key. After a failure the call sends
   * no further ones, but later messages may already be on their way. If none was sent, the call rejects with the first error, otherwise
   * with `OUTCOME_UNKNOWN`: `details.sent` then has the id of each sent message at the index of its value, and
   * `undefined` at the others. Send only the others again. `deduplicate` is refused for more than one value.
   */
  sendAll(values: Iterable<Input>, options?: SendOptions): Promise<readonly Sent[]>
  /**
   * Sends a flow: a message that is delivered when all its children are done. The children are messages of any queues,
   * and the flow and its children are sent together or not at all.
   *
   * The handler of the flow gets the children's results, up to 64 KiB each, with `context.children()`. While a child is
   * a dead letter, the flow waits, unless the child's option `ifDead` says otherwise.
   *
   * @example
   * await queue.sendFlow({ month: 7 }, (children) => { for (const page of pages) children.send(renders, page) })
   */
  sendFlow(value: Input, children: (children: FlowChildren) => void, options?: FlowOptions): Promise<Sent>
  /**
   * Sends a message, waits until it is done, and resolves with the result that its handler left (undefined if it left
   * none). Fails like `result`, but with the outcome `unknown`, because a handler may have changed something. After the
   * `timeout` the call fails with `OUTCOME_UNKNOWN`, because the message may still be handled.
   *
   * The result has the type that the queue's definition names: `defineQueue<Order, number>('totals')`.
   *
   * @example
   * const total = await queue.request({ order: 7 }, { timeout: '5s' })
   */
  request(value: Input, options?: SendOptions): Promise<Result>
  /**
   * Waits until a message is done, and resolves with its result. A message from `send` has a result only if its
   * handler calls `context.result`. Fails with `NOT_FOUND` if there is none, if it has expired, or if the message was
   * removed; with `DEAD_LETTER` when the message becomes a dead letter; with `UNSERIALIZABLE` or `TOO_LARGE` when its
   * result could not be stored; and with `TIMEOUT` when it is not done in time.
   */
  result(id: MessageName, options?: CallOptions<Duration>): Promise<Result | undefined>
  /**
   * Runs a handler for each message, and as many at once as `concurrency` says. The message is done when the handler
   * returns. If the handler throws, the attempt has failed, and the queue's retry policy decides when the next one
   * follows.
   *
   * @example
   * await using worker = queue.work(async ({ value }, { signal }) => deliver(value, signal), { concurrency: 16 })
   */
  work(handler: Handler<Value, HandlerContext<Result>>, options?: WorkOptions<Value>): Worker
  /**
   * Runs a handler for batches of messages. The handler is called when `size` messages are there, or when the first one
   * has waited for `linger`. Each message succeeds or fails by itself.
   *
   * @example
   * queue.workBatches(async (messages) => index(messages.map(({ value }) => value)), { size: 100, linger: '50ms' })
   */
  workBatches(handler: BatchHandler<Value, HandlerContext<Result>>, options: BatchWorkOptions<Value>): Worker
  /**
   * Yields messages one by one. Your code settles them itself. Call `extend` if the work takes longer than the lease,
   * because nothing else extends it. Messages that are unsettled when the loop ends go back to the queue.
   *
   * @example
   * for await (const message of queue.receive({ prefetch: 8 })) await message.acknowledge()
   */
  receive(options?: ReceiveOptions): AsyncIterable<ReceivedMessage<Value>>
  /**
   * Runs a handler for each message that becomes a dead letter, whatever the cause: once in the whole cluster, however
   * many programs set the hook. A handler that throws, or whose program dies, is called again; the effects of its
   * context happen once. From the first call on, deaths wait for a hook for 14 days.
   *
   * @example
   * queue.onDeadLetter(({ value, lastError }, { set }) => set(failures, value.order, lastError?.message))
   */
  onDeadLetter(handler: DeadLetterHandler<Value>, options?: DeadLetterWorkOptions): Worker
  /**
   * Yields the messages that were completed or became dead letters, the newest first. An entry appears a moment after
   * its message has finished. Fails with `NOT_FOUND` unless a definition of the queue has the option `history`.
   *
   * @example
   * for await (const { id, result } of queue.history({ text: 'ann@example.org', limit: 20 })) console.log(id, result)
   */
  history(options?: HistoryOptions): AsyncIterable<FinishedMessage>
  /**
   * Yields the events of the queue's messages, whichever program handles them. Fails with `NOT_FOUND` unless a
   * definition of the queue has the option `history`, and with `COMPACTED` if events were deleted before the loop read
   * them.
   *
   * @example
   * for await (const { type, id } of queue.events({ signal })) console.log(id, type)
   */
  events(options?: QueueEventOptions): AsyncIterable<QueueEvent>
  /** Counts waiting, delayed, leased and dead messages, and lists the workers and the holds. */
  stats(options?: StatsOptions): Promise<QueueStats>
  /** Yields the messages of the queue in their order, and changes nothing. */
  peek(options?: PeekOptions): AsyncIterable<InspectedQueueMessage>
  /**
   * Shows a message with its attempts, errors, progress and result. Resolves with undefined if the message is not
   * known.
   */
  inspect(id: MessageName, options?: CallOptions<Duration>): Promise<InspectedQueueMessage | undefined>
  /**
   * Changes the time at which a message is delivered. A worker that has the message loses it. Resolves with false if
   * the message does not exist, or is a flow that waits for its children. A time after the end of the message's
   * `ttl` is refused with `INVALID_ARGUMENT`.
   */
  move(id: MessageName, to: { readonly at: WallMillis }, options?: CallOptions<Duration>): Promise<boolean>
  /**
   * Removes a message, whatever its state. If a handler works on it, the handler's `signal` aborts. Resolves with false
   * if the message does not exist.
   *
   * @example
   * await queue.remove({ deduplicate: 'welcome-ann' })
   */
  remove(id: MessageName, options?: CallOptions<Duration>): Promise<boolean>
  /** Stops the deliveries of the queue, or of one key, until `resume`. Sending still works. */
  pause(options?: CallOptions<Duration> & { readonly key?: string }): Promise<void>
  /** Ends the `pause` of the queue and all holds of `slowDown`, or with `key` the pause or hold of that key. */
  resume(options?: CallOptions<Duration> & { readonly key?: string }): Promise<void>
  /**
   * Removes messages, and resolves with the number of removed messages. `'waiting'` (the default) removes all messages
   * that are not dead, including those that workers have. `'dead'` removes the dead letters, of which the options can
   * select some. `'all'` removes both. With `key`, each of them removes only the messages of that key, and `'all'`
   * also deletes the key's results, history and events.
   *
   * @example
   * await queue.purge('all', { key: 'tenant-7' })
   * await queue.purge('dead', { error: 'unknown address', signal, onProgress: ({ changed }) => console.log(changed) })
   */
  purge(what?: 'waiting' | 'dead' | 'all', options?: DeadLetterOptions): Promise<number>
  /**
   * Deletes the queue with its messages, dead letters, results, history and rules, and resolves with the number of messages.
   * Fails with `CONFLICT` while the queue has workers, receivers or schedules: end them first. The next use of the name
   * creates a new queue.
   */
  delete(options?: CallOptions<Duration>): Promise<number>
  /**
   * Yields all dead letters, each with its reason and its first and last error. The same as `peek` with `state:
   * 'dead'`.
   */
  deadLetters(options?: CallOptions<Duration> & { readonly limit?: number }): AsyncIterable<InspectedQueueMessage>
  /**
   * Sends dead letters back to the queue, oldest first and with 0 attempts, or moves them to another queue. Resolves
   * with their number.
   *
   * @example
   * await queue.redrive({ reason: 'attempts', rate: { limit: 100, per: '1s' } })
   */
  redrive(options?: RedriveOptions): Promise<number>
}
