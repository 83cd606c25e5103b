/** The types that all facets of the driver contract share. */

import type { Millis } from '../../base/time.ts'
import type { TracedCall } from '../../telemetry/span.ts'

/** Options of every call. Applications give `CallOptions<Duration>`, and drivers get milliseconds. */
export interface CallOptions<Time = Millis> {
  /**
   * Aborts the call, which then rejects with the signal's reason, or with `OUTCOME_UNKNOWN` if a write was already
   * sent.
   */
  readonly signal?: AbortSignal
  /** The call fails after this time. Default 10 seconds. */
  readonly timeout?: Time
}

/** The options with which Troupe itself calls a driver. */
export interface TracedOptions extends CallOptions {
  /**
   * The trace of the call, if the call is traced. A driver may pass the trace context on to its engine, and add how
   * long the engine took.
   */
  readonly trace?: TracedCall | undefined
}

/** An iterator of a driver, as Troupe itself reads it. */
export interface PolledIterator<Item> extends AsyncIterator<Item> {
  /** Returns the next item without a promise, if it has arrived. After undefined, call `next`. */
  poll?(): Item | undefined
}

/**
 * A number that grows with every change of a shard: the time of the shard's leader in microseconds since 1970, raised
 * where needed. Compare only revisions of the same key, because leaders' clocks differ.
 */
export type Revision = bigint

/** The guarantees that an operation really gave. Calls on all kinds of maps return receipts of this form. */
export interface Receipt {
  /**
   * `'linearizable'`: the answer includes every write that was acknowledged before the call. `'local'`: it comes from a
   * replica that may be behind, and whose state was the newest one `ageMs` ago. `'eventual'`: it comes from one node of
   * an eventually consistent map. `'leader'`: only the leader is known to have the write, which can still be lost.
   * `'cached'`: it comes from the memory of this program, and was the newest one `ageMs` ago or later.
   */
  readonly guarantee: 'linearizable' | 'local' | 'eventual' | 'leader' | 'cached'
  /** The shard that answered; -1 for maps without shards. */
  readonly shard: number
  /**
   * The age of the answer: how many milliseconds ago the replica or cache last had every acknowledged write. 0 for
   * writes and for `'linearizable'`; Infinity if the replica does not know.
   */
  readonly ageMs: Millis
  /** Where the nodes that count as `copies` have the data: on disk, in the operating system's cache, or in memory. */
  readonly durability: 'disk' | 'os' | 'memory'
  /** How many nodes have the data, at least. Undefined if the engine does not tell. */
  readonly copies?: number
}

/**
 * The name and token of a lock that a write relies on. The write is refused with `FENCED` unless the token holds the
 * lock. The lock's next holder finds every write that was accepted.
 */
export interface Fence {
  readonly name: string
  readonly token: bigint
}

/**
 * The outcome of an operation that ended with `OUTCOME_UNKNOWN`. `'not-committed'`: it has not happened, and will not
 * happen later.
 */
export type OperationOutcome = 'committed' | 'not-committed' | 'unknown'

/** When a written key expires. Without these options it never does. */
export interface ExpiryOptions<Time = Millis> {
  /** The time to live: the key expires this long after the write. */
  readonly ttl?: Time
  /** Whether a present key keeps its expiry, or its lack of one. `ttl` then counts only for a new key. */
  readonly keepTtl?: boolean
}
