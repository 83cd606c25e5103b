import {
  badArgument,
  checkChoice,
  checkFlag,
  checkInteger,
  checkIntegerOrInfinity,
  invalidArgument,
  refuseUnknownOptions,
  shown,
} from '../../base/argument.ts'
import { checkedDuration, checkedDurationOrInfinity, type Duration } from '../../base/duration.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { Unchecked } from '../../base/unchecked.ts'
import type {
  CallOptions,
  DeduplicationMode,
  Fence,
  Overflow,
  QueueOrder,
  QueueRules,
} from '../../contract/contract.ts'
import { explicit, omittedOf } from '../../contract/convention/retention.ts'
import { DEFAULT_QUEUE_RULES } from '../../contract/model/rules.ts'
import { checkBound } from '../data/key.ts'
import type { SchemaOption, SelfFitting } from '../data/map/map.ts'
import { checkName, checkSchema, placedName } from '../data/name.ts'
import type { InputOf, OutputOf, StandardSchema } from '../data/schema.ts'
import { checkedValues, type Jsonified, type JsonOptions, type ValuesOption } from '../data/values.ts'
import { type HistoryLimits, type HistoryRules, historyLimitsOf } from './history.ts'
import type { ExponentialDelayOptions, RetryPolicy } from './retry.ts'
import { exponentialDelay, inMillis } from './retry.ts'

/**
 * The name, schema and rules of a queue. Made by {@link defineQueue}; share one definition among all modules that use
 * the queue.
 */
export interface QueueDefinition<Value, Input = Value, Result = unknown> extends ValuesOption {
  /** Tells the definition of a queue from that of a map or topic. */
  readonly kind: 'queue'
  /** The name of the queue with its placement, if it has one: `name@placement`. */
  readonly name: string
  /** The schema that checks values; undefined if any value is allowed. */
  readonly schema: StandardSchema<Input, Value> | undefined
  /** The rules of the queue. If they are undefined, the queue keeps the rules that it has. */
  readonly rules: QueueRules | undefined
  /** The retry policy, which decides when a failed message is tried again. */
  readonly retry: RetryPolicy
  /** The schema that checks results when they are read; absent if any result is allowed. */
  readonly result?: StandardSchema<unknown, Result>
  /** The option `history` with its defaults. Without it, workers follow other definitions; with `'stored'`, at once. */
  readonly history?: HistoryRules | false | 'stored'
}

/**
 * At most `limit` messages in any period of the length `per`. They may be delivered at once. Each further message waits
 * until an earlier one is a period old.
 */
export interface QueueRate {
  /** How many messages the rate allows in each period. */
  readonly limit: number
  /** The length of a period. */
  readonly per: Duration
}

/**
 * Options of a queue. Except for `placement`, `retry` and `history`, they are rules that all processes share. A process sends its
 * definition when it first uses the queue, and the definition that was sent last counts. But `limit`, `perKey.limit` and
 * `deadLetter` keep their stored values if it omits them.
 */
export interface QueueOptions {
  /**
   * Maps, queues and topics with the same placement have their equal keys in the same shard, which makes transactions
   * over them faster. 1 to 128 characters, as in a name.
   */
  readonly placement?: string
  /**
   * The order of deliveries. `'key'` (the default): the messages of one key are delivered one at a time, oldest first,
   * even while one waits for its next attempt. `'none'`: any free worker takes any message.
   */
  readonly order?: QueueOrder
  /** How many attempts may fail before a message becomes a dead letter. Default 5. */
  readonly maxAttempts?: number
  /**
   * The retry policy, which decides when a failed message is tried again. Default: {@link exponentialDelay} from one
   * second with a jitter of 0.2.
   */
  readonly retry?: RetryPolicy<Duration>
  /**
   * How long a message stays with a worker that does not answer. Then another worker gets it. Default `'30s'`. A worker
   * extends the lease while its handler runs.
   */
  readonly lease?: Duration
  /**
   * How long an attempt may take. Then the handler's `signal` aborts with `TIMEOUT`, the attempt has failed, and the
   * retry policy applies. Default: no limit.
   *
   * If the handler goes on nevertheless, nothing that it commits takes effect, and its worker begins with the next
   * message beside it.
   */
  readonly attemptTimeout?: Duration
  /** The most messages that may wait in each shard of the queue. Default 1,000,000. */
  readonly limit?: number
  /**
   * The reaction to a new message at the limit. `'reject'` (the default): `send` fails with `FULL`. `'drop-oldest'`:
   * the oldest message of the key with the most messages becomes a dead letter. `'block'`: `send` waits for room.
   */
  readonly overflow?: Overflow
  /**
   * The most messages that are handled at once in the whole cluster. Such a queue lives in one shard.
   *
   * Let handlers stop when their `signal` aborts. The message then goes to another worker, and a handler that continued
   * would exceed the limit.
   */
  readonly concurrency?: number
  /** The most deliveries per period in the whole cluster. Such a queue lives in one shard. */
  readonly rate?: QueueRate
  /** Limits for each key. The queue still uses all shards. */
  readonly perKey?: PerKeyOptions
  /** How long dead letters are kept. Default: until somebody removes them. */
  readonly deadLetter?: { readonly retention?: Duration }
  /** Whether all messages lie in one shard, so that `limit` and deduplication hold across all keys. Default false. */
  readonly single?: boolean
  /**
   * Whether the queue keeps the rules that it has, as with a definition without rules, and the options that would
   * change them are refused. Only `schema`, `result`, `placement`, `retry` and `history` can be combined with this
   * option.
   */
  readonly keepRules?: boolean
  /**
   * Whether the queue keeps its finished messages for `queue.history`, by default the latest 1,000, and publishes
   * `queue.events`. Workers without this option record too. `false` turns off a history that the queue had.
   */
  readonly history?: boolean | HistoryLimits
}

/** Limits and weights for each key of a queue. */
export interface PerKeyOptions {
  /**
   * The most messages of a key that wait, are delayed or are being handled. At this limit, `overflow` applies to this
   * key alone. Messages without a key have only the `limit` of the queue.
   */
  readonly limit?: number
  /** The most messages of a key that are handled at once. With order `'key'` this is always one. */
  readonly concurrency?: number
  /** The most deliveries of a key per period. */
  readonly rate?: QueueRate
  /**
   * How many messages a key may deliver in each of its turns, 1 (the default) to 1,000, for at most 1,000 keys. Keys
   * take turns, so a key with weight 3 gets three times as many deliveries as others.
   */
  readonly weights?: Readonly<Record<string, number>>
}

/** Options of a queue whose values have a schema. */
export interface QueueSchemaOptions<Schema> extends QueueOptions, ValuesOption {
  /**
   * Checks values when they are sent and when they are received. A message that no longer fits goes back to the queue
   * for 30 seconds, because it may fit the schema of another worker. Then it becomes a dead letter.
   */
  readonly schema: Schema
}

/** Options of a queue whose results have a schema. */
export interface QueueResultOptions<Schema> extends QueueOptions {
  /** Gives `request`, `result` and `context.result` their type, and checks a result when it is read. */
  readonly result: Schema
}

/** All options of a queue. The compiler explains a wrong option by this type. */
export interface AnyQueueOptions<Schema extends StandardSchema = StandardSchema, Result = StandardSchema>
  extends QueueOptions,
    ValuesOption {
  /** See {@link QueueSchemaOptions}. */
  readonly schema?: SchemaOption<Schema>
  /** See {@link QueueResultOptions}. */
  readonly result?: Result
}

const DEFINITION_OPTIONS: ReadonlySet<string> = new Set([
  'schema',
  'values',
  'placement',
  'order',
  'maxAttempts',
  'retry',
  'lease',
  'attemptTimeout',
  'limit',
  'overflow',
  'concurrency',
  'rate',
  'perKey',
  'deadLetter',
  'single',
  'keepRules',
  'history',
  'result',
])
/** The names of the options that are no rules of the queue. */
const RULELESS_OPTIONS: ReadonlySet<string> = new Set([
  'schema',
  'values',
  'placement',
  'retry',
  'keepRules',
  'history',
  'result',
])
const PER_KEY_OPTIONS: ReadonlySet<string> = new Set(['limit', 'concurrency', 'rate', 'weights'])
const RATE_OPTIONS: ReadonlySet<string> = new Set(['limit', 'per'])
const DEAD_LETTER_OPTIONS: ReadonlySet<string> = new Set(['retention'])
const ORDERS: readonly QueueOrder[] = ['key', 'none']
const OVERFLOWS: readonly Overflow[] = ['reject', 'drop-oldest', 'block']
const NO_LIMIT = Number.POSITIVE_INFINITY
const WEIGHTS_LIMIT = 1000
const WEIGHT_LIMIT = 1000

/**
 * Defines a queue. This creates nothing in the cluster: a queue exists from its first use. A definition without any
 * rules, such as that of a process that only sends, leaves the queue the rules that it has.
 *
 * @param name 1 to 128 characters of `A–Z a–z 0–9 . _ : / -`; the same name is the same queue in the whole cluster
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const emails = defineQueue('emails', { schema: z.object({ to: z.string() }), maxAttempts: 8, perKey: { concurrency: 2
 * } })
 */
export function defineQueue(
  this: never,
  name: string,
  options: AnyQueueOptions,
): QueueDefinition<Unchecked, Unchecked, Unchecked>
export function defineQueue<Schema extends StandardSchema, Result extends StandardSchema>(
  name: string,
  options: QueueSchemaOptions<Schema & SelfFitting<Schema>> & QueueResultOptions<Result & SelfFitting<Result>>,
): QueueDefinition<OutputOf<Schema>, InputOf<Schema>, OutputOf<Result>>
export function defineQueue<Schema extends StandardSchema>(
  name: string,
  options: QueueSchemaOptions<Schema & SelfFitting<Schema>>,
): QueueDefinition<OutputOf<Schema>, InputOf<Schema>>
export function defineQueue<Value = unknown, Result = unknown>(
  name: string,
  options: QueueOptions & JsonOptions & { readonly result: StandardSchema<unknown, Result> },
): QueueDefinition<Jsonified<Value>, Value | Jsonified<Value>, Result>
export function defineQueue<Value = unknown, Result = unknown>(
  name: string,
  options: QueueOptions & JsonOptions,
): QueueDefinition<Jsonified<Value>, Value | Jsonified<Value>, Jsonified<Result>>
export function defineQueue<Value = unknown, Result = unknown>(
  name: string,
  options?: QueueOptions & { readonly result?: StandardSchema<unknown, Result> },
): QueueDefinition<Value, Value, Result>
// The first and the last signature serve only wrong calls: see decision 128.
export function defineQueue<
  Value = unknown,
  Result = unknown,
  Schema extends StandardSchema = never,
  ResultSchema extends StandardSchema = never,
  Mark = never,
>(
  name: string,
  options?: AnyQueueOptions<
    Schema,
    [ResultSchema] extends [never] ? StandardSchema<unknown, Result> : SelfFitting<ResultSchema>
  > &
    // No call fits. `Parameters<typeof defineQueue>` takes the first branch.
    (unknown extends Mark ? unknown : { readonly error: 'the type of an option must not depend on a condition' }),
): QueueDefinition<Value, Value, Result>
export function defineQueue(name: string, given: object = {}): QueueDefinition<unknown> {
  const options: AnyQueueOptions = given
  checkName('the name of a queue', name)
  refuseUnknownOptions('defineQueue', options, DEFINITION_OPTIONS)
  const { schema, result, history, placement, keepRules = false, retry = exponentialDelay({ jitter: 0.2 }) } = options
  checkFlag('keepRules', keepRules)
  checkSchema(`queue '${name}'`, schema)
  checkSchema(`the results of queue '${name}'`, result)
  if (typeof retry !== 'function') throw badArgument('retry', "a function, such as fixedDelay('1s')", retry)
  return {
    kind: 'queue',
    name: placedName(name, placement),
    schema,
    rules: keepRules ? noRules(options) : hasRules(options) ? rulesOf(options) : undefined,
    retry: inMillis(retry),
    ...checkedValues(options),
    ...(result && { result }),
    ...(history === undefined ? keepRules && { history: 'stored' } : { history: historyLimitsOf(history) }),
  }
}

function noRules(options: QueueOptions): undefined {
  const given = Object.keys(options).find((option) => !RULELESS_OPTIONS.has(option))
  if (given === undefined) return
  throw invalidArgument(`\`${given}\` cannot be combined with \`keepRules\`: leave one of them out`)
}

function hasRules(options: QueueOptions): boolean {
  return Object.entries(options).some(([option, value]) => !RULELESS_OPTIONS.has(option) && value !== undefined)
}

function rulesOf(options: QueueOptions): QueueRules {
  const defaults = DEFAULT_QUEUE_RULES
  const { order = defaults.order, overflow = defaults.overflow, single = defaults.single } = options
  const { perKey = {}, deadLetter = {} } = options
  refuseUnknownOptions('perKey', perKey, PER_KEY_OPTIONS)
  refuseUnknownOptions('deadLetter', deadLetter, DEAD_LETTER_OPTIONS)
  checkFlag('single', single)
  checkChoice('order', order, ORDERS)
  checkChoice('overflow', overflow, OVERFLOWS)
  const rate = rateOf(options.rate)
  const keyRate = rateOf(perKey.rate)
  const keyWeights = weightsOf(perKey.weights ?? {})
  const keyLimit = whole('perKey.limit', perKey.limit ?? NO_LIMIT)
  const concurrency = whole('concurrency', options.concurrency ?? defaults.concurrency)
  return {
    order,
    maxAttempts: whole('maxAttempts', options.maxAttempts ?? defaults.maxAttempts),
    leaseMs: checkedDuration('lease', options.lease ?? defaults.leaseMs, 1),
    limit: whole('limit', options.limit ?? defaults.limit),
    overflow,
    concurrency,
    keyConcurrency: whole('perKey.concurrency', perKey.concurrency ?? defaults.keyConcurrency),
    rate: rate.limit,
    ratePeriodMs: rate.per,
    keyRate: keyRate.limit,
    keyRatePeriodMs: keyRate.per,
    deadKeepMs: deadLetter.retention === undefined ? defaults.deadKeepMs : keepOf(deadLetter.retention),
    single: single || concurrency !== NO_LIMIT || rate.limit !== NO_LIMIT,
    keyWeights,
    ...attemptRule(options.attemptTimeout),
    ...(keyLimit !== NO_LIMIT && { keyLimit }),
    omitted: omittedOf({ limit: options.limit, keyLimit: perKey.limit, deadKeepMs: deadLetter.retention }),
  }
}

function weightsOf(weights: Readonly<Record<string, number>>): Readonly<Record<string, number>> {
  if (Object.prototype.toString.call(weights) !== '[object Object]')
    throw badArgument('perKey.weights', 'a plain object of numbers', weights)
  const entries = Object.entries(weights)
  checkInteger('the number of keys in `perKey.weights`', entries.length, 0, WEIGHTS_LIMIT)
  for (const [key, weight] of entries) {
    checkBound('a key of `perKey.weights`', key)
    checkInteger(`the weight of ${shown(key)}`, weight, 1, WEIGHT_LIMIT)
  }
  return weights
}

/** Returns the given rate limit, or one that limits nothing. */
export function rateOf(rate: QueueRate | undefined): QueueRate & { readonly per: Millis } {
  if (rate === undefined) return { limit: NO_LIMIT, per: DEFAULT_QUEUE_RULES.ratePeriodMs }
  refuseUnknownOptions('rate', rate, RATE_OPTIONS)
  return { limit: whole('rate.limit', rate.limit), per: checkedDuration('rate.per', rate.per, 1) }
}

function whole(option: string, value: number): number {
  checkIntegerOrInfinity(option, value, 1)
  return value
}

function attemptRule(value: Duration | undefined): Pick<QueueRules, 'attemptMs'> {
  if (value === undefined) return {}
  const valueMs = checkedDurationOrInfinity('attemptTimeout', value, 1)
  return valueMs === NO_LIMIT ? {} : { attemptMs: Math.ceil(valueMs) }
}

/** How long dead letters are kept: at least 1 ms, because in stored rules 0 means for ever. */
function keepOf(retention: Duration): Millis {
  return explicit('deadKeepMs', Math.max(1, Math.ceil(checkedDurationOrInfinity('deadLetter.retention', retention))))
}

/** Options of a message. */
export interface SendOptions extends CallOptions<Duration> {
  /**
   * The key of the message. Messages with the same key are delivered in order. A message without a key goes to any free
   * worker.
   */
  readonly key?: string
  /** The delay after which the message is delivered. A negative delay means now. */
  readonly delay?: Duration
  /**
   * The time at which the message is delivered, in milliseconds since 1970. A time in the past means now. Cannot be
   * combined with `delay`.
   */
  readonly at?: WallMillis
  /**
   * The time after which the message becomes a dead letter unless it is acknowledged. It counts from the sending, so it
   * must be longer than the delay. Default: never.
   */
  readonly ttl?: Duration
  /** The priority of the message, from 0 (the default) to 9. Higher priorities are delivered first. */
  readonly priority?: number
  /** How many attempts may fail before this message becomes a dead letter. Default: `maxAttempts` of the queue. */
  readonly maxAttempts?: number
  /**
   * The delay after a failed attempt of this message: a duration, or the options of {@link exponentialDelay}. It also
   * applies if the worker crashes. The `retry` policy of the queue then only decides whether to reject the message.
   */
  readonly retry?: Duration | ExponentialDelayOptions
  /**
   * The deduplication id of the message. Messages with the same id count as one for some time:
   * see {@link DeduplicateOptions}. Give all messages with one id the same key, or none: messages with different keys
   * may be in different shards, and each shard knows only its own ids. In a `single` queue any keys will do.
   */
  readonly deduplicate?: string | DeduplicateOptions
  /** Strings that travel with the message. `traceparent` and `tracestate` are W3C trace context. */
  readonly headers?: Readonly<Record<string, string>>
  /**
   * A lock, an elected leader's `Office`, or the result of `readSequencer` on which the message relies. The call fails
   * with `FENCED` unless the lock is still held.
   */
  readonly fence?: Fence
}

/** How messages with the same id are deduplicated. */
export interface DeduplicateOptions {
  /** The id that duplicates have in common. */
  readonly id: string
  /**
   * The treatment of a message whose id is known. `'drop'` (the default): the new message is dropped. `'replace'`: its
   * value replaces that of the earlier message, which keeps its id and its time. `'debounce'`: its value replaces the
   * earlier one, and the delay starts again. `'requeue'`: the new message is sent when the earlier one is done or dead,
   * but not when that one is removed.
   *
   * With `'replace'` and `'debounce'` the message moves behind all messages of its key that were sent meanwhile, and a
   * worker that has the earlier message loses it.
   */
  readonly mode?: DeduplicationMode
  /**
   * How long the deduplication id is remembered, from `send` on (`'debounce'` starts this time again), and at least as
   * long as the message is in the queue. Default `'5m'`. Removing the message forgets its id.
   */
  readonly window?: Duration
  /**
   * The longest time for which `'debounce'` delays a message, from its first `send`, which stays its `sentAt`. After
   * that time, further messages leave it alone, and follow it as with `'requeue'`. Default: no limit.
   */
  readonly maxDelay?: Duration
}

/** A message as a handler receives it. */
export interface QueueMessage<Value> {
  /** The id of the message. It is the same at each delivery, so that you can use it as an idempotency key. */
  readonly id: string
  /** The key of the message; `''` if it was sent without a key. */
  readonly key: string
  /** The value that was sent. */
  readonly value: Value
  /** The headers of the message, by their names. */
  readonly headers: Readonly<Record<string, string>>
  /**
   * The number of the attempt to handle the message, 1 for the first. A delivery does not count if its worker never
   * began to work on it, has stopped, or has crashed before the message ran alone.
   */
  readonly attempt: number
  /** When the message was sent, by the clock of its shard's leader. */
  readonly sentAt: WallMillis
}
