/** Runs a handler for the death notices of a queue, as soon as the engine sends them. */

import { checkFunction, checkInteger, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDurationOrInfinity, type Duration } from '../../../base/duration.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { ValueCodec } from '../../../base/value/codec.ts'
import { onAbort } from '../../../call/aborts.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { isTransient, retryDelay } from '../../../call/retry.ts'
import type { DeathReason, QueueRules } from '../../../contract/contract.ts'
import { deathOf, type Listener, noticeQueueOf } from '../../../contract/convention/death-notice.ts'
import type { QueueEngine } from '../../../contract/middleware/combined.ts'
import { DEFAULT_QUEUE_RULES } from '../../../contract/model/rules.ts'
import { checkSignal, NO_OPTIONS } from '../../data/call.ts'
import { checkBound } from '../../data/key.ts'
import { validate } from '../../data/schema.ts'
import type { HandledWork } from '../around.ts'
import { decodeFailure, type FailureRecord, failureRecord, isReported } from '../failure-record.ts'
import type { MessageParts } from '../parts.ts'
import type { QueueDefinition, QueueMessage } from '../queue.ts'
import { exponentialDelay } from '../retry.ts'
import { slowDownOf } from '../slow-down.ts'
import type { DrainResult, Handler, HandlerContext, Worker, WorkOptions } from './handler.ts'
import { QueueWorker } from './worker.ts'

/** A message that has become a dead letter, as `queue.onDeadLetter` tells it. */
export interface DeadLetter<Value> {
  /** The id of the message. */
  readonly id: string
  /** The key of the message; `''` for none. */
  readonly key: string
  /** The value of the message. Undefined if it does not fit the schema, or has more than 1 MiB. */
  readonly value: Value | undefined
  /** The headers of the message. They are left out if they and twice the error have more than 16,000 bytes. */
  readonly headers: Readonly<Record<string, string>>
  /** The number of failed attempts to handle the message. */
  readonly attempts: number
  /** When the message was sent, by the clock of its shard's leader. */
  readonly sentAt: WallMillis
  /** When the message became a dead letter, by the same clock. */
  readonly diedAt: WallMillis
  /** Why the message became a dead letter. */
  readonly death: DeathReason
  /** The error of the latest failed attempt; undefined if none has failed. */
  readonly lastError: FailureRecord | undefined
}

/** The function that handles a dead letter. If it throws, it is called again later. */
export type DeadLetterHandler<Value> = (letter: DeadLetter<Value>, context: HandlerContext) => unknown

/** Options of `queue.onDeadLetter`. */
export type DeadLetterWorkOptions = Pick<WorkOptions, 'concurrency' | 'consumer' | 'attemptTimeout' | 'signal'>

export interface Listening<Value> {
  readonly definition: Pick<QueueDefinition<Value, unknown>, 'name' | 'schema'>
  readonly listener: Listener
  readonly handler: DeadLetterHandler<Value>
}

/** A notice is tried until its `ttl` is over, and never makes the death of a message fail. */
const RULES: QueueRules = {
  ...DEFAULT_QUEUE_RULES,
  order: 'none',
  maxAttempts: Number.POSITIVE_INFINITY,
  overflow: 'drop-oldest',
  deadKeepMs: 1,
}
const PAUSES = { firstMs: 100, longestMs: 10_000 }
/** The least time between two warnings of a worker. */
const QUIET_MS: Millis = 60_000
const NOTHING_DONE: DrainResult = { finished: 0, released: 0, abandoned: 0 }
const HOOK_OPTIONS: ReadonlySet<string> = new Set(['concurrency', 'consumer', 'attemptTimeout', 'signal'])

export function onDeadLetter<Value>(
  parts: MessageParts,
  definition: Listening<Value>['definition'],
  handler: DeadLetterHandler<Value>,
  options: DeadLetterWorkOptions,
): Worker {
  refuseUnknownOptions('queue.onDeadLetter', options, HOOK_OPTIONS)
  const { concurrency = 1, consumer = 'worker', attemptTimeout = Number.POSITIVE_INFINITY } = options
  checkFunction('handler', handler)
  checkInteger('concurrency', concurrency, 1)
  checkBound('consumer', consumer)
  checkedDurationOrInfinity('attemptTimeout', attemptTimeout, 1)
  checkSignal(options.signal)
  const engine = engineOf(parts, definition.name)
  if (engine.reportsDeaths) return new NoticeWorker(parts, { definition, listener: 'hook', handler }, options)
  throw new TroupeError(
    'UNSUPPORTED',
    `the driver '${engine.name}' does not report dead letters: use \`onFailure\` of a worker, or keep the queue in Troupe's own engine or in PostgreSQL`,
  )
}

export class NoticeWorker<Value> implements Worker {
  readonly ended: Promise<void>
  readonly #parts: MessageParts
  readonly #listening: Listening<Value>
  readonly #ending = new AbortController()
  #worker: Worker | undefined
  #quietUntil: Millis = Number.NEGATIVE_INFINITY

  constructor(parts: MessageParts, listening: Listening<Value>, options: DeadLetterWorkOptions) {
    this.#parts = parts
    this.#listening = listening
    const signals = [parts.ending, options.signal ?? parts.ending]
    if (signals.some(({ aborted }) => aborted)) this.#ending.abort()
    const leaves = signals.map((signal) => onAbort(signal, () => this.#ending.abort()))
    this.ended = this.#run(options).finally(() => {
      for (const leave of leaves) leave()
    })
    // The inner worker reports its end to the log.
    this.ended.catch(() => undefined)
  }

  async drain(options?: { readonly timeout?: Duration }): Promise<DrainResult> {
    this.#ending.abort()
    return this.#worker?.drain(options) ?? NOTHING_DONE
  }

  async close(): Promise<void> {
    this.#ending.abort()
    await this.#worker?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #run(options: DeadLetterWorkOptions): Promise<void> {
    const name = noticeQueueOf(this.#listening.definition.name, this.#listening.listener)
    const { activity = { starting: 0 } } = this.#parts
    activity.starting++
    const isRegistered = await this.#register(name)
    activity.starting--
    if (!isRegistered) return
    const retry = exponentialDelay({ jitter: 0.2 })
    const definition = { kind: 'queue', name, schema: undefined, rules: RULES, retry, history: false } as const
    const parts = { ...this.#parts, codec: new NoticeCodec(undefined, undefined, this.#parts.codec.rules) }
    const describe = this.#listening.listener === 'hook' ? this.#describe : undefined
    this.#worker = new QueueWorker(parts, definition, { handler: this.#handle, describe }, options)
    await this.#worker.ended
  }

  /** Asks the engine for notices until it agrees, such as after an upgrade. Returns false if the worker has ended. */
  async #register(name: string): Promise<boolean> {
    const { signal } = this.#ending
    let isWarned = this.#listening.listener === 'failure'
    for (let round = 0; !signal.aborted; round++) {
      try {
        await this.#parts.driver.messages.reportDeaths?.({ name, rules: RULES }, NO_OPTIONS)
        break
      } catch (error) {
        if (!(isWarned || isTransient(error) || signal.aborted)) {
          isWarned = true
          this.#warn('are not reported yet', messageOf(error))
        }
      }
      await pauseUnlessAborted(this.#parts, retryDelay(this.#parts, round, PAUSES), signal)
    }
    return !signal.aborted
  }

  readonly #describe = (notice: QueueMessage<unknown>): HandledWork => {
    return { kind: 'dead-letter', name: this.#listening.definition.name, id: deathOf(notice).id, key: notice.key }
  }

  readonly #handle: Handler<unknown> = async (notice, context) => {
    const { definition, listener, handler } = this.#listening
    const { number: _number, error, ...facts } = deathOf(notice)
    // The error of a message that expired or was dropped belongs to an earlier attempt.
    const isOfAttempt = facts.death !== 'expired' && facts.death !== 'overflow'
    if (listener === 'failure' && isOfAttempt && isReported(error)) return
    const value = await validated(definition, notice.value)
    try {
      await handler({ ...facts, key: notice.key, value, lastError: decodeFailure(error) }, context)
    } catch (thrown) {
      const why = this.#parts.log?.describe(thrown, (failure) => failureRecord(failure).message)
      if (!context.signal.aborted && slowDownOf(thrown) === undefined)
        this.#warn(`wait for their hook, which has failed for ${facts.id}`, why)
      throw thrown
    }
  }

  #warn(what: string, why: string | undefined): void {
    const { log, clock } = this.#parts
    if (clock.now() < this.#quietUntil) return
    this.#quietUntil = clock.now() + QUIET_MS
    const { name } = this.#listening.definition
    const message = `the dead letters of queue '${name}' ${what}: ${why}`
    log?.add({ level: 'warn', module: `queue:${name}`, code: 'DEAD_LETTER', message })
  }
}

/** Describes the engine that has a queue. */
export function engineOf({ driver, engineOfQueue }: MessageParts, queue: string): QueueEngine {
  return engineOfQueue?.(queue) ?? { name: driver.name, reportsDeaths: reportsDeaths(driver), canPublish: true }
}

function reportsDeaths(driver: MessageParts['driver']): boolean {
  try {
    return driver.messages.reportDeaths !== undefined
  } catch {
    // Reading a facet throws if the driver lacks it.
    return false
  }
}

async function validated<Value>(
  { schema }: Listening<Value>['definition'],
  value: unknown,
): Promise<Value | undefined> {
  try {
    return schema === undefined ? (value as Value) : await validate(schema, value, 'the dead letter')
  } catch {
    return undefined
  }
}

/** Reads a payload that is left out or damaged as undefined, so that its notice is handled nevertheless. */
class NoticeCodec extends ValueCodec {
  override decode(bytes: Uint8Array): unknown {
    try {
      return super.decode(bytes)
    } catch {
      return undefined
    }
  }
}
