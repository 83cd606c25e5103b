/** Declares the answers that describe queues and their messages. */

import type { QueueStats } from '../../../../contract/facet/queue-admin.ts'
import type { ConsumerStatus } from '../../../../contract/model/status.ts'
import type { Changed, JsonValue, Page, Warned } from './basic.ts'
import type { ScheduleItem } from './schedules.ts'

/** An item of `GET /api/queues`, whose answer is a `Page`. */
export interface QueueItem extends Omit<QueueStats, 'consumers'> {
  readonly queue: string
  readonly consumers: number
}

/** An item of `GET /api/messages?queue=…&state=…`. */
export interface MessageItem {
  readonly id: string
  readonly key: string
  readonly state: 'waiting' | 'delayed' | 'leased' | 'dead' | 'done'
  readonly attempts: number
  readonly sentAt: number
  readonly dueAt: number
  readonly priority: number
  readonly death?: string
  readonly diedAt?: number
  /** Set if the message is a flow or a child of one. `GET /api/flow` shows both. */
  readonly flowRole?: 'flow' | 'child'
  /** The worker that has the message; absent if none has it. */
  readonly holder?: HolderItem
  /** The message's value; present only if the request asked for payloads with `payloads=true`. */
  readonly value?: JsonValue
  /** Stands instead of a `value` that is longer than `valueLimit`: the beginning of its JSON. */
  readonly valueStart?: string
  /** Comes with `valueStart`: the length of the whole JSON. Absent if JSON cannot hold the value. */
  readonly valueCharacters?: number
  /** The size of a value above 1 MiB, which stands here instead of the value. Only a worker gets such a value. */
  readonly valueBytes?: number
  readonly headers?: Readonly<Record<string, string>>
  /** The class, the codes, the status and the refused port of the latest error, such as `Error ECONNRESET`. */
  readonly errorKind?: string
  /** The latest error. It needs `payloads=true`. */
  readonly error?: JsonValue
}

/** The answer of `GET /api/message?queue=…&id=…`. Its further members need `payloads=true`. */
export interface MessageAnswer extends MessageItem {
  readonly firstError?: JsonValue
  readonly progress?: JsonValue
  readonly result?: JsonValue
}

/** The answer of `GET /api/causes?queue=…`: the most frequent causes of failures. */
export interface CausesAnswer extends Page<CauseItem> {
  /** How many messages the request has read. */
  readonly read: number
  /** Whether the queue has further messages: a request reads for a second. */
  readonly isPartial: boolean
}

export interface CauseItem extends Pick<MessageItem, 'death' | 'errorKind'> {
  /** Selects these messages as the parameter `cause` of a list or an action. */
  readonly cause: string
  readonly count: number
  /** The message of the errors, with `…` for ids and numbers if they differ. It needs `payloads=true`. */
  readonly message?: string
  readonly lastDiedAt?: number
}

/** The answer of `GET /api/flow?queue=…&id=…`. */
export interface FlowAnswer extends Partial<Pick<MessageItem, 'id'>> {
  /** `gone`: neither its queue nor its history has the flow. */
  readonly state: MessageItem['state'] | 'gone'
  /** Set for a flow that has finished or is gone. Then only children that are dead letters are known. */
  readonly isPartial?: boolean
  readonly queue: string
  readonly name?: string
  /** The children, in the order in which they were sent. */
  readonly children: readonly ChildItem[]
}

/** A child of a flow. Its `value` is the result of a child that is done. */
export interface ChildItem
  extends Partial<Pick<MessageItem, 'id' | 'key' | 'attempts' | 'errorKind' | 'error'>>,
    Pick<MessageItem, 'value' | 'valueStart' | 'valueCharacters'> {
  /** `unknown`: the child has not ended, and a search of 3 s has not found it. */
  readonly state: MessageItem['state'] | 'removed' | 'unknown'
  /** The place of a child in its flow, from 1, if a search has found the child. */
  readonly number?: number
  readonly queue?: string
}

/** The worker that has a message. */
export interface HolderItem {
  readonly consumer: string
  /** The number of this attempt to handle the message, from 1. */
  readonly attempt: number
  /** When a handler began with the message; absent while the message waits in the worker for a free handler. */
  readonly startedAt?: number
}

/** The answer of `GET /api/queue?queue=…`, which describes one queue. */
export interface QueueAnswer extends QueueItem {
  readonly workers: readonly ConsumerStatus[]
  readonly schedules: readonly ScheduleItem[]
}

/**
 * The answer of `GET /api/messages?queue=…&state=…`. For dead letters, `reason` and `filter` select as in `POST
 * /api/queue/redrive`.
 */
export interface MessagesAnswer extends Page<MessageItem> {
  /**
   * Whether more messages may fit `reason` or `filter` than `total` counts: a request with one of them reads at most
   * 100,000 messages. Continue with `next`, even if `items` is empty.
   */
  readonly isTotalMinimum?: boolean
  /** With `order=time`: `diedAt` descends, and `sentAt` ascends. More than 20,000 unfiltered dead letters have `sentAt`. */
  readonly sortedBy?: 'diedAt' | 'sentAt'
  /** With `order=time`: whether the list is sorted in sections, each with the messages that a request reads in 5 s. */
  readonly isOrderPartial?: boolean
  /** Gives the next messages if the next request has this value as its parameter `after`; absent at the end. */
  readonly next?: string
}

/** The answer of an action on dead letters, which ends after a few seconds even if it is not finished. */
export interface ChangedSome extends Changed {
  /** Set if there are more messages. Repeat the request with this value as `after`. */
  readonly next?: string
  /** With `background=true`: the task that does the rest. `GET /api/tasks` shows its progress. */
  readonly task?: string
}

/** The answer of `GET /api/selection`, which counts messages for a few seconds. */
export interface SelectionAnswer extends Warned {
  /** How many messages this request has counted. */
  readonly total: number
  /** Names all counted messages. An action with this value as `shown` changes no message that came or died later. */
  readonly shown: string
  /** Set if more messages may fit. Repeat the request with this value as `after`, and with `shown`. */
  readonly next?: string
}
