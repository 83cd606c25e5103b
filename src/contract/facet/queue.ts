/** The facet of message queues. */

import type { Millis, WallMillis } from '../../base/time.ts'
import type { QueueRules } from '../model/rules.ts'
import type { CallOptions, ExpiryOptions, Fence, Receipt, Revision } from './call.ts'
import type { NamedTopic } from './topic.ts'

/**
 * The treatment of a message whose deduplication id is known. `'drop'`: the new message is dropped. `'replace'`: its
 * value replaces the earlier one. `'debounce'`: its value replaces the earlier one, and the delay starts again.
 * `'requeue'`: the new message waits, and is sent when the earlier message is done or dead. Of several such messages
 * only the latest is sent.
 */
export type DeduplicationMode = 'drop' | 'replace' | 'debounce' | 'requeue'
/**
 * Why a message became a dead letter: it failed `maxAttempts` times, was rejected, was not done within its `ttl`, had
 * to make room in a full queue, or no longer fits the schema.
 */
export type DeathReason = 'attempts' | 'rejected' | 'expired' | 'overflow' | 'validation'

/** A queue with its rules. The engine learns the rules with the first call, and whenever they change. */
export interface NamedQueue {
  /** The name with its placement, if it has one: `name` or `name@placement`. */
  readonly name: string
  /** The rules of the queue. If they are undefined, the queue keeps the rules that it has. */
  readonly rules?: QueueRules | undefined
}

/** A message to send. */
export interface OutgoingMessage {
  /**
   * The key of the message, by which messages keep their order; `''` for none: the message may then go to any shard.
   */
  readonly key: string
  /** The encoded value: at most 256 MiB, or 1 MiB in an effect, a flow or a schedule. */
  readonly payload: Uint8Array
  /**
   * Strings that travel with the message. `traceparent` and `tracestate` are W3C trace context. `troupe-max-attempts`
   * replaces `maxAttempts` of the queue. `troupe-retry` is the message's backoff: `first factor most jitter`.
   * `troupe-cold` says that the payload is seldom read, so an engine may treat it as a large one and keep it on disk.
   */
  readonly headers: Readonly<Record<string, string>>
  /** The delay of the message in milliseconds, or the time of its delivery. 0 means now. */
  readonly delay: Millis | { readonly at: WallMillis }
  /**
   * Milliseconds after which the message becomes a dead letter unless it is acknowledged, even while a worker has it.
   * Infinity for never.
   */
  readonly ttl: Millis
  /** The priority of the message, 0 to 9. Higher priorities are delivered first. */
  readonly priority: number
  /**
   * The id by which duplicates are recognised, what happens to them, and for how many milliseconds the id is
   * remembered. With `maxDelay`, `'debounce'` keeps the `sentAt` of the earlier message, and delays it until at most so
   * many milliseconds after that time. From then on, the mode is `'requeue'`.
   */
  readonly deduplication:
    | { readonly id: string; readonly mode: DeduplicationMode; readonly window: Millis; readonly maxDelay?: Millis }
    | undefined
  /** Whether the message takes the place of the one whose commit sends it, and so needs no room. Only drivers set this. */
  readonly isSuccessor?: boolean
}

/** The result of sending a message. */
export interface Sent {
  /** The id of the message, for `inspect`, `remove` and others. */
  readonly id: string
  /** True if the queue knew the deduplication id already. */
  readonly isDuplicate: boolean
  /** Tells how safely the message is stored. */
  readonly receipt: Receipt
}

/** A large payload that the engine still keeps. */
export interface LargePayload {
  /** The length of the payload. */
  readonly bytes: number
  /**
   * Fetches the whole payload, and extends the lease of its message meanwhile. Rejects with `FENCED` when the lease is
   * over, and with `DATA_DAMAGED` when the payload cannot be read.
   */
  fetch(): Promise<Uint8Array>
}

/** A message that a consumer has under a lease until it settles the message. */
export interface Delivery {
  /** The id of the message. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** The encoded value of the message; empty if the payload is `large`. */
  readonly payload: Uint8Array
  /** The payload, if it is too large to be delivered with the message. */
  readonly large: LargePayload | undefined
  /** The headers of the message, by their names. */
  readonly headers: Readonly<Record<string, string>>
  /**
   * The number of the attempt to handle the message, 1 for the first. A delivery does not count if its worker never
   * began to work on it.
   */
  readonly attempt: number
  /** How many workers the message has lost in a row: 0, 1, 2, or 3 for more. See {@link ConsumeOptions.isolates}. */
  readonly losses?: number | undefined
  /** When the message was sent, by the clock of its shard's leader. */
  readonly sentAt: WallMillis
  /** The full length of the lease. */
  readonly leaseMs: Millis
  /**
   * How long the attempt may take, as the queue's rules say; undefined for no limit. The consumer measures this time,
   * and settles the message as failed when it is over.
   */
  readonly attemptMs?: Millis | undefined
  /**
   * Aborts with `LEASE_LOST` when the lease is over. Removing, replacing, moving, dropping or expiring the message ends
   * the lease too.
   */
  readonly lost: AbortSignal
  /**
   * Calls `tell` when `lost` aborts, or at once if it has aborted. Call this method at most once for each delivery.
   * This method avoids the signal `lost`, which costs more than the rest of a delivery.
   */
  onLost(tell: (reason: Error) => void): void
  /**
   * Announces that work on the message begins. `begun` is called when the announcement has left this process, or when
   * the lease turns out to be over. From then on the lease has its full time, and the consumer keeps the message if its
   * connection breaks or another node becomes leader. See {@link ConsumeOptions.begins}.
   */
  begin?(begun: () => void): void
  /**
   * Settles the message as handled. `acknowledge`, `retry`, `reject`, `release`, `postpone`, `hold` and `commit`
   * settle the message. Only the first of these calls takes effect. After the end of the lease, all reject with `FENCED`.
   */
  acknowledge(options: CallOptions): Promise<void>
  /** Settles the message as failed. The next attempt follows after `delay` milliseconds. */
  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void>
  /** Turns the message into a dead letter. */
  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void>
  /** Gives the message back to the queue. The attempt does not count. */
  release(options: CallOptions): Promise<void>
  /**
   * Delivers the message again after `delay` milliseconds, and does not count the attempt. Workers use this when this
   * process cannot read the message but another may, and when a handler emitted to a full queue.
   */
  postpone?(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void>
  /**
   * Like `postpone` without a delay, but for `duration` no consumer gets a message of the key. With the scope `'all'`,
   * or if the message has no key, that applies to the whole queue. A hold never shortens an earlier one. An engine
   * may omit this method.
   */
  hold?(duration: Millis, scope: 'key' | 'all', error: Uint8Array, options: CallOptions): Promise<void>
  /** Makes the lease end this many milliseconds from now. */
  extend(lease: Millis, options: CallOptions): Promise<void>
  /**
   * Stores the progress of the message, a value that `inspect` shows. An engine without the facet `messages` may omit
   * it.
   */
  progress?(value: Uint8Array, options: CallOptions): Promise<void>
  /**
   * Acknowledges the message and applies the effects, or does neither. An engine without the facets `transactions` and
   * `flows` may omit this method: then handlers can only return or throw.
   */
  commit?(effects: readonly Effect[], options: CallOptions): Promise<void>
}

/** A delivery of an engine that can commit effects and store progress. */
export interface Delivered extends Delivery {
  progress(value: Uint8Array, options: CallOptions): Promise<void>
  commit(effects: readonly Effect[], options: CallOptions): Promise<void>
}

/**
 * A change that takes effect together with the acknowledgement of a message. It may name any key of any strong map. An
 * engine that changes only keys in the message's own shard refuses others with `INVALID_ARGUMENT`. Messages and records
 * for other shards follow a moment later, each exactly once.
 */
export type Effect =
  | (ExpiryOptions & {
      readonly type: 'set'
      readonly map: string
      readonly key: string
      readonly value: Uint8Array
      readonly ifRevision?: Revision
    })
  | { readonly type: 'delete'; readonly map: string; readonly key: string; readonly ifRevision?: Revision }
  | {
      readonly type: 'send'
      readonly queue: NamedQueue
      readonly message: OutgoingMessage
      /** Whether the message only needs to follow those of its key that commits in the same shard have sent. */
      readonly isLoose?: boolean
    }
  | {
      readonly type: 'publish'
      readonly topic: NamedTopic
      readonly key: string
      readonly payload: Uint8Array
      readonly headers: Readonly<Record<string, string>>
      /** If true, the engine keeps the order of the record's key only among the commits of one shard. */
      readonly isLoose?: boolean
    }
  | { readonly type: 'result'; readonly value: Uint8Array; readonly keep: Millis }
  /** The result of a child of a flow. `parent` is the child's header `troupe-parent`. */
  | { readonly type: 'arrive'; readonly parent: string; readonly value: Uint8Array }

/** An effect that sends a message or publishes a record. */
export type OutgoingEffect = Extract<Effect, { readonly type: 'send' | 'publish' }>

/** How to consume a queue. */
export interface ConsumeOptions {
  /** Ends the consumption when it aborts. The loop then rejects with the signal's reason. */
  readonly signal?: AbortSignal
  /** The name of the worker, shown in `stats`. */
  readonly consumer: string
  /**
   * The most messages that this consumer may have unsettled at once, over all shards. In a cluster, a burst can bring
   * more, because two nodes may use the same credit while it moves between them.
   */
  readonly credit: number
  /**
   * Whether the consumer calls `begin` before it works on a message, so that a delivery that ends earlier costs no
   * attempt. Default false: each delivery is an attempt.
   */
  readonly begins?: boolean
  /**
   * Whether the consumer, which also `begins`, works alone on each message with three `losses`. The end of a lease then
   * costs only such a message an attempt. An engine without `postpone` ignores this.
   */
  readonly isolates?: boolean
  /**
   * Aborts when the consumer drains. The engine then delivers nothing more, except messages that are already on their
   * way. The consumer can still settle the messages that it has.
   */
  readonly draining?: AbortSignal
  /**
   * Called when `draining` aborts, by an engine that cannot take messages back without counting an attempt. The consumer
   * then handles the messages that still come. `arrived` resolves after the last one.
   */
  readonly onLastMessages?: (arrived: Promise<void>) => void
  /** The longest time for which a request may wait for messages, if the end of the driver has to wait for it. */
  readonly longestWait?: Millis | undefined
}

/**
 * Queues.
 *
 * An engine promises that a message whose `send` resolved is delivered at least once and until it is settled, whatever
 * fails. With order `'key'` no message is delivered before an older one of the same key is settled or dead. Settling a
 * message after its lease is over is refused.
 *
 * When a queue is full, `send` rejects with `FULL` under overflow `'reject'`, and waits for room under `'block'`.
 */
export interface Queues {
  /**
   * Sends a message. With a `fence`, the call rejects with `FENCED` unless the token holds its lock.
   */
  send(queue: NamedQueue, message: OutgoingMessage, options: CallOptions & { readonly fence?: Fence }): Promise<Sent>
  /**
   * Yields the messages of a queue as they are delivered. When the consumer leaves the loop, unsettled messages are
   * released and their `lost` signals abort.
   */
  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery>
}
