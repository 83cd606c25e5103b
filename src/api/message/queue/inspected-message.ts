/** Shows a stored message to people and tools, without delivering it. */

import type { WallMillis } from '../../../base/time.ts'
import type { DeathReason, MessageHolder, MessageState } from '../../../contract/contract.ts'
import type { FailureRecord } from '../failure-record.ts'

/**
 * A message as `peek` and `inspect` show it. The value is shown even if it does not fit the schema. If the message is
 * done, only `id`, `state` and `result` are known: the value is undefined, and times and numbers are 0. A value above
 * 1 MiB is undefined too: only its worker gets it.
 */
export interface InspectedQueueMessage {
  /** The id of the message. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** Whether the message waits, is delayed, is with a consumer, is a dead letter, or is done. */
  readonly state: MessageState
  /** The value that was sent. */
  readonly value: unknown
  /** The headers of the message, by their names. */
  readonly headers: Readonly<Record<string, string>>
  /** The number of failed attempts to handle the message. */
  readonly attempts: number
  /** When the message was sent, by the clock of its shard's leader. */
  readonly sentAt: WallMillis
  /** When the message is due. A flow that waits for its children has a time after the year 2248. */
  readonly dueAt: WallMillis
  /** The priority of the message, from 0 to 9. Higher priorities are delivered first. */
  readonly priority: number
  /** Why the message is a dead letter; undefined if it is none. */
  readonly death: DeathReason | undefined
  /** When the message became a dead letter, in milliseconds since 1970. */
  readonly diedAt?: WallMillis
  /** The error of the first failed attempt. */
  readonly firstError: FailureRecord | undefined
  /** The error of the latest failed attempt. */
  readonly lastError: FailureRecord | undefined
  /** The latest value that the handler stored with `progress`. */
  readonly progress: unknown
  /** The value that the handler stored with `result`. */
  readonly result: unknown
  /** The worker that has the message, with the number and the start of its attempt; absent if none has it. */
  readonly holder?: MessageHolder
}

/**
 * The name of a message: the id that `send` resolved with, or your own id that you gave to `send` as `deduplicate`.
 *
 * The id that you passed as `deduplicate` stands for the message while it waits or a worker has it. After the message
 * is done, the id stands for it until the `window` is over, which began with `send`. The id of a dead letter stands for
 * it until the dead letter is deleted or another message gets the id. Removing a message frees its id at once. With
 * `mode: 'requeue'`, the id stands for the next message as soon as that one is sent.
 */
export type MessageName = string | { readonly deduplicate: string }
