/** A message that the application settles itself, with the time limit of its attempt. */

import { checkFunction } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { PROGRESS_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { forCaller } from '../../../call/caller-stack.ts'
import { DENIAL_MS } from '../../../call/denial.ts'
import { publicCall } from '../../../call/public-call.ts'
import type { CallOptions, Delivery } from '../../../contract/contract.ts'
import { committing } from '../../data/cache/followed-driver.ts'
import { CALL_OPTIONS, callOf, checkedCall, NO_OPTIONS } from '../../data/call.ts'
import { afterwards, isPromise } from '../../data/waiting.ts'
import { EffectBuffer, isAwaited } from '../effects.ts'
import { encodeFailure } from '../failure-record.ts'
import type { MessageParts, Working } from '../parts.ts'
import type { QueueDefinition, QueueMessage } from '../queue.ts'
import { decideFor } from '../retry.ts'
import { commit, failed, hold, progress, settleReliably, tracedEffects } from '../settlement.ts'
import type { SignalCall } from '../signal-run.ts'
import { slowDownOf } from '../slow-down.ts'
import { attemptTimeout, overrunError } from '../worker/attempt-limit.ts'
import { RetryingConsumer } from '../worker/retrying-consumer.ts'
import { isAsync } from './dead-letters.ts'
import type { AcknowledgeOptions, ReceivedMessage } from './troupe-queue.ts'

const ACKNOWLEDGE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'effects'])
const RETRY_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'delay'])

export interface ReceivedParts extends MessageParts {
  readonly definition: Pick<QueueDefinition<unknown>, 'name' | 'retry' | 'values'>
  /** How long the message may stay unsettled; undefined or Infinity for no limit. */
  readonly attemptMs: Millis | undefined
  readonly unsettled: Unsettled
}

/** The consumer of a `receive` loop. The application settles its messages during a drain, and the driver ends it. */
export class LoopConsumer extends RetryingConsumer implements Working {
  readonly #leave: () => void

  constructor(parts: MessageParts, queue: string, consume: () => AsyncIterable<Delivery>) {
    super(parts, queue, consume, DENIAL_MS)
    parts.workers.add(this)
    this.#leave = () => parts.workers.delete(this)
  }

  override next(): Promise<IteratorResult<Delivery>> {
    const next = super.next()
    next.then(({ done }) => done === true && this.#leave(), this.#leave)
    return next
  }

  override return(): Promise<IteratorResult<Delivery>> {
    this.#leave()
    return super.return()
  }

  giveBack(): Promise<unknown> {
    return this.return()
  }

  async drain(): Promise<void> {}

  async close(): Promise<void> {}
}

/** The messages that a loop has received, and has not begun to settle. */
export class Unsettled {
  readonly deliveries: Set<Delivery> = new Set()
  readonly #prefetch: number

  constructor(prefetch: number) {
    this.#prefetch = prefetch
  }

  get isFull(): boolean {
    if (this.deliveries.size < this.#prefetch) return false
    for (const delivered of this.deliveries) if (delivered.lost.aborted) this.deliveries.delete(delivered)
    return this.deliveries.size >= this.#prefetch
  }
}

export function receivedMessage<Value>(
  message: QueueMessage<Value>,
  delivered: Delivery,
  parts: ReceivedParts,
): ReceivedMessage<Value> {
  const { codec, attemptMs = Number.POSITIVE_INFINITY } = parts
  const attempt = attemptMs === Number.POSITIVE_INFINITY ? undefined : new LimitedAttempt(delivered, attemptMs, parts)
  const { deliveries } = parts.unsettled
  deliveries.add(delivered)
  const settle = ({ signal }: CallOptions, act: () => Promise<void>): Promise<void> => {
    deliveries.delete(delivered)
    return forCaller(attempt === undefined ? act() : attempt.settle(act), signal)
  }
  const checked = (name: string, options: CallOptions<Duration>): CallOptions =>
    checkedCall(`message.${name}`, options, CALL_OPTIONS)
  return {
    ...message,
    get signal() {
      return attempt?.signal ?? delivered.lost
    },
    acknowledge: async (given: AcknowledgeOptions = NO_OPTIONS) => {
      const options = checkedCall('message.acknowledge', given, ACKNOWLEDGE_OPTIONS)
      const effects =
        options.effects === undefined ? undefined : publicCall(collect, 'application')(options.effects, parts)
      if (effects?.isEmpty === false || (isAwaited(message.headers) && delivered.commit !== undefined))
        return settle(options, () =>
          commitAll(effects ?? new EffectBuffer(parts), message, delivered, { parts, options }),
        )
      return settle(options, () => delivered.acknowledge('effects' in options ? callOf(options) : options))
    },
    retry: async (error: unknown, given: CallOptions<Duration> & { readonly delay?: Duration } = NO_OPTIONS) => {
      const options = checkedCall('message.retry', given, RETRY_OPTIONS)
      const delay = options.delay === undefined ? undefined : checkedDuration('delay', options.delay)
      return settle(options, () => retry(delivered, { error, delay }, parts, callOf(options)))
    },
    reject: async (error: unknown, given = NO_OPTIONS) => {
      const options = checked('reject', given)
      return settle(options, () => delivered.reject('rejected', encodeFailure(error), options))
    },
    release: async (given = NO_OPTIONS) => {
      const options = checked('release', given)
      return settle(options, () => delivered.release(options))
    },
    extend: async (lease: Duration, options = NO_OPTIONS) => {
      const leaseMs = checkedDuration('lease', lease, 1)
      return forCaller(delivered.extend(leaseMs, checked('extend', options)), options.signal)
    },
    progress: publicCall(async (value: unknown, options: CallOptions<Duration> = NO_OPTIONS) =>
      progress(
        delivered,
        codec.for(parts.definition).encode(value, PROGRESS_LIMIT_BYTES),
        checked('progress', options),
      ),
    ),
  }
}

async function retry(
  delivered: Delivery,
  { error, delay }: { readonly error: unknown; readonly delay: Millis | undefined },
  parts: ReceivedParts,
  options: CallOptions,
): Promise<void> {
  const pause = delay === undefined ? slowDownOf(error) : undefined
  if (pause !== undefined) return hold(delivered, pause, error, options)
  const decision = delay ?? (await decideFor(delivered, parts.definition.retry, error, parts))
  return failed(delivered, decision, error)(options)
}

/** Fails the attempt if the message is not settled in time. */
class LimitedAttempt {
  readonly #delivered: Delivery
  readonly #parts: ReceivedParts
  readonly #limit: Millis
  readonly #end: Millis
  readonly #controller = new AbortController()
  #timer: Timer | undefined
  #isSettled = false
  #overrun: Error | undefined

  constructor(delivered: Delivery, limit: Millis, parts: ReceivedParts) {
    this.#delivered = delivered
    this.#parts = parts
    this.#limit = limit
    this.#end = parts.clock.now() + limit
    this.#watch()
    delivered.onLost((reason) => {
      this.#timer?.cancel()
      this.#controller.abort(reason)
    })
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Settles the message. A settlement that begins in time counts, unless it fails. */
  async settle(act: () => Promise<void>): Promise<void> {
    if (this.#overrun !== undefined) throw overrunError(this.#delivered.id, this.#overrun)
    this.#timer?.cancel()
    try {
      await act()
      this.#isSettled = true
      this.#timer?.cancel()
    } catch (error) {
      if (!this.#isSettled && !this.signal.aborted) this.#watch()
      throw error
    }
  }

  #watch(): void {
    this.#timer = this.#parts.scheduler.at(this.#end, () => void this.#fail().catch(() => undefined))
  }

  async #fail(): Promise<void> {
    this.#overrun = attemptTimeout(this.#parts.definition.name, this.#limit)
    this.#controller.abort(this.#overrun)
    this.#parts.unsettled.deliveries.delete(this.#delivered)
    const decision = await decideFor(this.#delivered, this.#parts.definition.retry, this.#overrun, this.#parts)
    await settleReliably(this.#parts, this.#delivered, failed(this.#delivered, decision, this.#overrun))
  }
}

function collect(add: NonNullable<AcknowledgeOptions['effects']>, parts: ReceivedParts): EffectBuffer {
  checkFunction('effects', add)
  const effects = new EffectBuffer(parts)
  const returned: unknown = add({
    emit: publicCall((queue, value, options = NO_OPTIONS) => effects.send(queue, value, options)),
    set: publicCall((map, key, value, options = NO_OPTIONS) => effects.set(map, key, value, options)),
    delete: publicCall((map, key) => effects.delete(map, key)),
    publish: publicCall((topic, value, options = NO_OPTIONS) => effects.publish(topic, value, options)),
    signalRun: publicCall((...signal: SignalCall) => effects.signalRun(...signal)),
    result: publicCall((value, options = NO_OPTIONS) => effects.result(parts.definition, value, options)),
  })
  if (isPromise(returned)) throw isAsync('effects')
  return effects
}

async function commitAll(
  effects: EffectBuffer,
  { headers }: Pick<ReceivedMessage<unknown>, 'headers'>,
  delivered: Delivery,
  { parts, options }: { readonly parts: MessageParts; readonly options: CallOptions },
): Promise<void> {
  if (isAwaited(headers)) effects.addResult({}, headers)
  const checked = { promised: effects.all(), what: 'the schema of what was emitted' }
  await afterwards(checked, callOf(options), parts, (all, left) =>
    committing(parts.caches, all, () => commit(delivered, tracedEffects(parts.tracer, all), left)),
  ).finally(() => effects.noteWritten())
}
