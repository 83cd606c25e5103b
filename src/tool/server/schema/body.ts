/** Declares the bodies of requests to the HTTP API. All of them are JSON. */

import type { Duration } from '../../../base/duration.ts'
import type { JsonValue } from './answer/basic.ts'

/** The body of each route that takes a body, by its method and path. */
export interface Bodies {
  /** The new value of the map's entry, in the form that `value` has in the answer of `GET /api/value`. */
  'PUT /api/value': JsonValue
  /** The value that replaces those in conflict, in the same form. */
  'PUT /api/conflict': JsonValue
  /** The new value, in the same form. */
  'POST /api/value/get-and-set': JsonValue
  'POST /api/values/get': KeysBody
  'POST /api/values/set': EntriesBody
  'POST /api/values/delete': KeysBody
  'POST /api/transaction': TransactionBody
  'POST /api/messages': MessageBody
  'POST /api/messages/send': MessagesBody
  'POST /api/request': MessageBody
  'POST /api/settle': SettleBody
  'POST /api/messages/settle': SettlementsBody
  'PUT /api/schedule': ScheduleBody
  'POST /api/records': RecordBody
  'POST /api/records/publish': RecordsBody
  'POST /api/entity/call': EntityCallBody
  'POST /api/entity/query': EntityCallBody
  'POST /api/runs': StartBody
  'POST /api/run/signal': SignalBody
  'POST /api/run/update': UpdateBody
  'POST /api/run/query': QueryBody
  /** Spans of an OpenTelemetry SDK, in OpenTelemetry's form `ExportTraceServiceRequest`. */
  'POST /v1/traces': { readonly resourceSpans?: readonly JsonValue[] }
}

export interface KeysBody {
  /** At most 10,000 keys. */
  readonly keys: readonly string[]
}

export interface EntriesBody {
  /** At most 10,000 keys with their values. */
  readonly entries: readonly { readonly key: string; readonly value: JsonValue }[]
}

/** A transaction. It may have 1,023 keys, messages and records together, and may change each key once. */
export interface TransactionBody {
  /** The request fails with `CONFLICT` unless each of these keys has its revision. */
  readonly if?: readonly Condition[]
  /** The keys whose entries the answer has. */
  readonly get?: readonly KeyOfMap[]
  readonly set?: readonly KeyWrite[]
  readonly delete?: readonly KeyOfMap[]
  /** Each message arrives exactly once if the transaction commits, perhaps a moment later. */
  readonly send?: readonly QueueMessage[]
  readonly publish?: readonly TopicRecord[]
}

export interface KeyOfMap {
  /** The name of a strong map. */
  readonly map: string
  readonly key: string
}

interface Condition extends KeyOfMap {
  /** The `revision` of an entry; `"0"` if the key must be absent. */
  readonly revision: string
}

interface KeyWrite extends KeyOfMap {
  readonly value: JsonValue
  /** The key expires this long after the commit. Default: as programs define the map. */
  readonly ttl?: Duration | 'never'
  /** Whether a present key keeps its own expiry, or its lack of one. */
  readonly keepTtl?: boolean
}

interface QueueMessage extends MessageBody {
  readonly queue: string
}

interface TopicRecord extends RecordBody {
  readonly topic: string
}

/** A message to send. The rules for the options are those of `TroupeQueue.send`. */
export interface MessageBody {
  readonly value: JsonValue
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Deliver the message after this long. */
  readonly delay?: Duration
  /** Deliver the message at this time. */
  readonly at?: number
  /** The message becomes a dead letter after this long. */
  readonly ttl?: Duration
  /** The priority of the message, from 0 to 9. Higher priorities are delivered first. */
  readonly priority?: number
  /** Messages with the same id count as one, by default for five minutes. */
  readonly deduplicate?: string | Deduplication
  /** After how many failed attempts the message becomes a dead letter. Default: as programs define the queue. */
  readonly maxAttempts?: number
  /** The pause before each further attempt: a fixed one, or one that grows from `first` to `most`. */
  readonly retry?:
    | Duration
    | { readonly first?: Duration; readonly factor?: number; readonly most?: Duration; readonly jitter?: number }
}

interface Deduplication {
  readonly id: string
  /** Whether a duplicate is dropped (the default), replaces the value, also restarts the delay, or is sent afterwards. */
  readonly mode?: 'drop' | 'replace' | 'debounce' | 'requeue'
  /** For how long the id is remembered. */
  readonly window?: Duration
  /** For `'debounce'`: the message is due at most this long after the first send. */
  readonly maxDelay?: Duration
}

export interface MessagesBody {
  /** At most 1,000 messages. Those with the same key keep their order. */
  readonly messages: readonly MessageBody[]
}

export interface SettlementsBody {
  /** At most 1,000 settlements. Each succeeds or fails by itself. */
  readonly settlements: readonly SettleBody[]
}

/**
 * How to settle a received message. With `'acknowledge'`, the changes in `set`, `delete`, `send` and `publish` take
 * effect together with the acknowledgement, or not at all. A settlement may have 1,000,000 bytes.
 */
export interface SettleBody extends Omit<TransactionBody, 'if' | 'get'> {
  readonly receipt: string
  /**
   * `'acknowledge'`: the message is done. `'retry'`: the attempt has failed. `'reject'`: the message becomes a dead
   * letter. `'release'`: the message goes back to its queue, and the attempt does not count. `'extend'`: the receiver
   * keeps the message for `lease` from now.
   */
  readonly outcome: 'acknowledge' | 'retry' | 'reject' | 'release' | 'extend'
  /**
   * For `'retry'`: the pause before the next attempt. Default: the `retry` of the message, or else a
   * pause that begins at one second and doubles.
   */
  readonly delay?: Duration
  readonly lease?: Duration
  /** For `'retry'` and `'reject'`: the reason of the failure. */
  readonly error?: string | ErrorBody
  /** For `'extend'`: a value that is stored with the message, up to 64 KiB. */
  readonly progress?: JsonValue
  /** For `'acknowledge'`: the result of the message, which its sender or its flow gets. */
  readonly result?: JsonValue
  /** For how long the `result` is kept. Default: a day. */
  readonly retention?: Duration
}

/** The error of a worker. Troupe keeps the first 512 characters of `message`, and the first 1,500 of `stack`. */
export interface ErrorBody {
  readonly message: string
  /** The class of the error. Default `'Error'`. */
  readonly name?: string
  readonly code?: string
  readonly stack?: string
}

/** A schedule. The rules for its members are those of `troupe.schedule`. */
export interface ScheduleBody {
  /**
   * When the schedule is due: `{ "cron": "0 3 * * *", "timeZone": "Europe/Berlin" }`, `{ "every": "1m" }`,
   * `{ "at": 1800000000000 }`, or a calendar such as `{ "every": "week", "on": "friday", "at": "09:00" }`.
   */
  readonly time: {
    readonly cron?: string
    readonly timeZone?: string
    readonly every?: number | string
    readonly on?: number | string | readonly (number | string)[]
    readonly at?: number | string | readonly string[]
    readonly from?: number | string
  }
  /** The value of each message. */
  readonly value: JsonValue
  readonly headers?: Readonly<Record<string, string>>
  /** Which of the times that pass during a pause or an outage still get a message. Default `'latest'`. */
  readonly missed?: 'skip' | 'latest' | 'all'
  /** The reaction to a time that comes before the last message is done. Default `'queue'`. */
  readonly overlap?: 'queue' | 'ordered' | 'skip' | 'replace'
  /** The time at which the schedule ends. */
  readonly until?: number
}

export interface RecordsBody {
  /** At most 1,000 records. Those with the same key keep their order. */
  readonly records: readonly RecordBody[]
}

export interface EntityCallBody {
  /** The arguments of the handler, without `self`. Default: none. */
  readonly input?: readonly JsonValue[]
}

export interface RecordBody {
  readonly value: JsonValue
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
}

export interface StartBody {
  /** The input of the run. Default: undefined. */
  readonly input?: JsonValue
  /** A signal that the run gets in the same commit. If the run exists, it gets only the signal. */
  readonly signal?: SignalBody
}

interface QueryBody {
  readonly name: string
  /** Default: undefined. */
  readonly input?: JsonValue
}

interface UpdateBody extends QueryBody {
  /** A repeat with this name and this deduplication id changes nothing, and gets the first answer. */
  readonly deduplicate?: string
}

interface SignalBody {
  readonly name: string
  /** Default: undefined. */
  readonly value?: JsonValue
  /** The run takes only one of the signals that have this name and this deduplication id. */
  readonly deduplicate?: string
}
