/** The run of a handler: its message, and what the handler can do with it. */

import { badArgument, invalidArgument } from '../../../base/argument.ts'
import { type Headers, ORIGIN_HEADER } from '../../../base/binary/headers.ts'
import type { Place } from '../../../base/collection/linked-list.ts'
import { checkedDuration } from '../../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { PROGRESS_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { forCaller } from '../../../call/caller-stack.ts'
import { publicCall } from '../../../call/public-call.ts'
import type { Delivery, Effect } from '../../../contract/contract.ts'
import { dueTimeOf } from '../../../contract/convention/schedule.ts'
import type { TracedOptions } from '../../../contract/facet/call.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import type { Span } from '../../../telemetry/trace/span.ts'
import { committing } from '../../data/cache/followed-driver.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { ValuesOption } from '../../data/values.ts'
import { endOfCall, within } from '../../data/waiting.ts'
import { EffectBuffer, idempotencyKeyOf, isAwaited } from '../effects.ts'
import { outcomeOf, resultOf } from '../flow.ts'
import { lostResult } from '../lost-result.ts'
import { NO_HEADERS } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'
import type { QueueMessage } from '../queue.ts'
import {
  acknowledge,
  commit,
  isKeyConflict,
  noEffects,
  progress,
  settlementSpan,
  settleReliably,
  tracedEffects,
} from '../settlement.ts'
import type { SignalCall } from '../signal-run.ts'
import type { Permit } from '../solitude.ts'
import { overrunError } from './attempt-limit.ts'
import type { BatchContext, HandlerContext } from './handler.ts'

const DAY_MS: Millis = 24 * 3_600_000
/** How long an acknowledgement waits for room in a full queue that the handler emitted to, or for its keys. */
const ROOM_MS: Millis = 10_000
const RUNNING: unique symbol = Symbol('running')
const EARLY_COMMIT = 'its handler has called `commit` before it gave a result: call `context.result` first'

/**
 * The run of a handler for one message. Each message needs one of these objects, so the signal and the effects are
 * created only when they are used.
 */
export class HandlerRun implements HandlerContext {
  readonly delivered: Delivery
  isCommitted = false
  /** Whether the last commit belongs to a transaction of the application, and counts only if that commits. */
  isTentative = false
  /** The settlement, if the next handler does not wait for it. */
  trailing: Promise<void> | undefined
  /** Whether the handler runs in a sampled trace. */
  isSampled = false
  /** The error of the last commit if a queue was full. */
  full: unknown
  /** The handler's return value, or `RUNNING` until it returns. */
  returned: unknown = RUNNING
  /** The reason why the attempt has failed, if it has. */
  failure: unknown
  /** How long the message waits for its next attempt. */
  retryDelay: Millis | undefined
  /** The message, once it has been decoded and validated. */
  message: QueueMessage<unknown> | undefined
  /** The place among the worker's running handlers. */
  running: Place<HandlerRun> | undefined
  begunAt: Millis = 0
  /** The permit of a suspect, which lasts until its message is settled. */
  permit: Permit | undefined
  /** When the lease must be extended. */
  renewAt: Millis
  #leaseMs: Millis
  #end: Error | undefined
  /** The error that ends the attempt, once it has taken longer than its limit. */
  #overrun: Error | undefined
  readonly #parts: MessageParts
  readonly #queue: ValuesOption & { readonly name: string }
  readonly #renewEarlier: (at: Millis) => void
  #effects: EffectBuffer | undefined
  #controller: AbortController | undefined
  /** The acknowledgement that is on its way. Effects are refused meanwhile. */
  #committing: Promise<void> | undefined

  /** @param renewEarlier called when the lease must be extended earlier than `renewAt` said */
  constructor(
    parts: MessageParts,
    queue: ValuesOption & { readonly name: string },
    delivered: Delivery,
    renewEarlier: (at: Millis) => void,
  ) {
    this.delivered = delivered
    this.#queue = queue
    this.#parts = parts
    this.#renewEarlier = renewEarlier
    this.#leaseMs = delivered.leaseMs
    this.renewAt = parts.clock.now() + halfOf(delivered.leaseMs)
    delivered.onLost((error) => this.end(error))
  }

  /** The rules of the queue, for a handler in a thread. */
  get values(): ValuesOption['values'] {
    return this.#queue.values
  }

  get attempt(): number {
    return this.delivered.attempt
  }

  get dueAt(): WallMillis | undefined {
    return dueTimeOf(this.delivered.headers[FIRING_HEADER])
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      const reason = this.#end ?? this.#overrun
      if (reason !== undefined) this.#controller.abort(reason)
    }
    return this.#controller.signal
  }

  /** Whether the lease is lost or the worker has ended. */
  get isLost(): boolean {
    return this.#end !== undefined
  }

  get isCommitting(): boolean {
    return this.#committing !== undefined
  }

  /** Ends the attempt, because it has taken too long. From now on its handler commits nothing. */
  overrun(reason: Error): void {
    this.#overrun = reason
    this.#controller?.abort(reason)
  }

  /** Announces that work on the message begins. Calls `begun` when the announcement has left this process. */
  begin(now: Millis, begun: () => void): void {
    this.begunAt = now
    if (this.delivered.begin === undefined) begun()
    else this.delivered.begin(begun)
  }

  end(reason: Error): void {
    this.#end ??= reason
    this.#controller?.abort(reason)
  }

  /** Extends the lease, and keeps trying until the lease is over, so that a short outage does no harm. */
  renew(now: Millis): void {
    const half = halfOf(this.#leaseMs)
    this.delivered.extend(this.#leaseMs, { timeout: half }).catch(() => undefined)
    this.renewAt = now + half
  }

  // These getters return bound functions, because handlers destructure their context.

  get idempotencyKey(): HandlerContext['idempotencyKey'] {
    return (effect) =>
      idempotencyKeyOf(this.#queue.name, this.delivered.headers[ORIGIN_HEADER] ?? this.delivered.id, effect)
  }

  get emit(): HandlerContext['emit'] {
    return publicCall((queue, value, options = NO_OPTIONS) => this.#open().send(queue, value, options))
  }

  get set(): HandlerContext['set'] {
    return publicCall((map, key, value, options = NO_OPTIONS) => this.#open().set(map, key, value, options))
  }

  get delete(): HandlerContext['delete'] {
    return publicCall((map, key) => this.#open().delete(map, key))
  }

  get signalRun(): HandlerContext['signalRun'] {
    return publicCall((...signal: SignalCall) => this.#open().signalRun(...signal))
  }

  get publish(): HandlerContext['publish'] {
    return publicCall((topic, value, options = NO_OPTIONS) => this.#open().publish(topic, value, options))
  }

  get result(): HandlerContext['result'] {
    return publicCall((value, options = NO_OPTIONS) => this.#open().result(this.#queue, value, options))
  }

  get commit(): HandlerContext['commit'] {
    return () => {
      const commit = forCaller(this.acknowledge())
      // The handler need not await its commit, because the worker joins it and handles its error.
      this.#committing?.catch(() => commit.catch(() => undefined))
      return commit
    }
  }

  get children(): HandlerContext['children'] {
    return publicCall(async () => {
      const { driver, codec } = this.#parts
      const { name } = this.#queue
      const ends =
        (await driver.flows.outcomes?.(name, this.delivered.id, {})) ??
        (await driver.flows.children(name, this.delivered.id, {})).map(
          (result) => result && { state: 'done' as const, result },
        )
      return ends.map((end, at) => resultOf(outcomeOf(end, codec), at))
    })
  }

  get childOutcomes(): HandlerContext['childOutcomes'] {
    return publicCall(async () => {
      const { driver, codec } = this.#parts
      const ends = await driver.flows.outcomes?.(this.#queue.name, this.delivered.id, {})
      if (ends === undefined)
        throw new TroupeError(
          'UNSUPPORTED',
          'the driver cannot say how each child of a flow ended: call `context.children` for the results',
        )
      return ends.map((end) => outcomeOf(end, codec))
    })
  }

  get progress(): HandlerContext['progress'] {
    return publicCall(async (value) =>
      progress(this.delivered, this.#parts.codec.for(this.#queue).encode(value, PROGRESS_LIMIT_BYTES), {}),
    )
  }

  get extend(): HandlerContext['extend'] {
    return publicCall(async (lease) => {
      const leaseMs = checkedDuration('lease', lease, 1)
      const half = this.#parts.clock.now() + halfOf(leaseMs)
      await this.delivered.extend(leaseMs, {})
      this.#leaseMs = leaseMs
      this.renewAt = half
      this.#renewEarlier(half)
    })
  }

  /** Commits, or joins a commit that is on its way. After a failure or a rollback, the handler may commit again. */
  acknowledge(): Promise<void> {
    if (this.isCommitted) return Promise.reject(committed())
    if (this.#overrun !== undefined) return Promise.reject(overrunError(this.delivered.id, this.#overrun))
    this.#committing ??= this.#settle()
    return this.#committing
  }

  /**
   * Waits until no transaction holds the message, and resolves with whether the tentative commit was rolled back. An
   * extension of the lease tells both: it waits for the transaction, and is refused if the message is gone.
   */
  isRolledBack(ending: AbortSignal): Promise<boolean> {
    const extend = (): Promise<void> => this.delivered.extend(Math.min(this.#leaseMs, DAY_MS), NO_OPTIONS)
    return settleReliably(this.#parts, { lost: ending }, extend).then(
      () => true,
      () => false,
    )
  }

  /**
   * Whether the next handler need not wait for this commit. That handler may crash the process before the commit ends.
   * So a message that has failed or lost a worker commits first, and no crash of another one hits it twice.
   */
  get mayTrail(): boolean {
    const { attempt, losses = 0 } = this.delivered
    return attempt === 1 && losses === 0 && this.#effects?.keepsOrder !== true
  }

  #settle(): Promise<void> {
    const { headers = NO_HEADERS } = this.message ?? {}
    if (isAwaited(headers) || this.#effects?.isEmpty === false) return this.#finish(this.#sendEffects(headers))
    const span = this.#settlementSpan()
    if (span !== undefined) return this.#finish(this.#send(undefined, span))
    // Most messages take this way. It needs few promises, which are slow in a traced application.
    const first = acknowledge(this.delivered)
    return first.then(
      () => this.#ended(true),
      () => this.#finish(this.#send(undefined, undefined, first)),
    )
  }

  #settlementSpan(): Span | undefined {
    return this.isSampled ? settlementSpan(this.#parts.tracer, this.#queue.name) : undefined
  }

  async #finish(settlement: Promise<void>): Promise<void> {
    try {
      await settlement
    } catch (error) {
      this.#ended(false)
      throw error
    }
    this.#ended(true)
  }

  #ended(hasSucceeded: boolean): void {
    this.#committing = undefined
    if (!hasSucceeded) return
    this.isTentative = this.#parts.driver.isWithin?.() === true
    this.isCommitted = !this.isTentative
  }

  async #sendEffects(headers: Headers): Promise<void> {
    const effects = this.#buffer()
    if (isAwaited(headers))
      effects.addResult(this.#queue, headers, this.returned === RUNNING ? lostResult(EARLY_COMMIT) : this.returned)
    const send = async (): Promise<void> => {
      const all = effects.isEmpty ? undefined : await this.#all(effects)
      return this.#send(all, this.#settlementSpan())
    }
    try {
      await send()
    } catch (error) {
      // The result is too large for the flow. Trying the message again would only produce the same result, so an error
      // takes its place.
      if (!isTroupeError(error, 'TOO_LARGE') || !effects.replaceResult(error)) throw error
      await send()
    } finally {
      effects.noteWritten()
    }
  }

  /** @param first the first attempt, if it was made already */
  #send(all: readonly Effect[] | undefined, span: Span | undefined, first?: Promise<void>): Promise<void> {
    const { delivered } = this
    const { tracer, clock, caches } = this.#parts
    const call: TracedOptions = span === undefined ? NO_OPTIONS : { trace: span }
    const made = first === undefined ? [] : [first]
    const settle = (): Promise<void> =>
      made.pop() ??
      (all === undefined
        ? delivered.acknowledge(call)
        : committing(caches, all, () => commit(delivered, tracedEffects(tracer, all), call)))
    let end: Millis | undefined
    const settled = settleReliably(this.#parts, delivered, settle, (error) => {
      if (isTroupeError(error, 'FULL')) this.full = error
      // The changes of a handler have no conditions, so only another transaction can be in their way.
      else if (!isKeyConflict(error) || all?.some((effect) => 'map' in effect) !== true) return false
      end ??= clock.now() + ROOM_MS
      return clock.now() < end
    })
    return span === undefined ? settled : span.follow(settled)
  }

  #all(effects: EffectBuffer): Promise<Effect[]> {
    if (!effects.isAsync) return effects.all()
    return within(effects.all(), 'the schema of what was emitted', endOfCall(this.#parts, {}), this.#parts)
  }

  #open(): EffectBuffer {
    if (this.isCommitted || this.#committing !== undefined) throw committed()
    // A repeated transaction commits the same effects, so it would double those that it adds again.
    if (this.isTentative)
      throw invalidArgument(
        `the effects of message ${this.delivered.id} are fixed since its first \`commit\` in \`within\`: call \`emit\`, \`set\`, \`publish\` and others before the transaction`,
      )
    return this.#buffer()
  }

  #buffer(): EffectBuffer {
    if (this.delivered.commit === undefined) throw noEffects()
    this.#effects ??= new EffectBuffer(this.#parts)
    return this.#effects
  }
}

function committed(): Error {
  return invalidArgument(
    'the message has been committed already: call `emit`, `set`, `publish` and others before `commit`',
  )
}

/** Half of the lease, after which it is extended. A leader grants at most a day. */
function halfOf(lease: Millis): Millis {
  return Math.min(lease, DAY_MS) / 2
}

/** The run of a batch handler: its messages, and what the handler can do with them. */
export class BatchRun<Value> implements BatchContext<Value> {
  readonly messages: readonly QueueMessage<Value>[]
  readonly #runs: ReadonlyMap<QueueMessage<Value>, HandlerRun>
  readonly #failures = new Map<HandlerRun, unknown>()
  #signal: AbortSignal | undefined

  constructor(runs: ReadonlyMap<QueueMessage<Value>, HandlerRun>) {
    this.messages = [...runs.keys()]
    this.#runs = runs
  }

  get signal(): AbortSignal {
    this.#signal ??= AbortSignal.any([...this.#runs.values()].map((run) => run.signal))
    return this.#signal
  }

  get of(): BatchContext<Value>['of'] {
    return (message) => this.#runOf(message)
  }

  get fail(): BatchContext<Value>['fail'] {
    return (message, error) => {
      this.#failures.set(this.#runOf(message), error)
    }
  }

  /** Returns the error that the handler passed to `fail`, wrapped because the error may be undefined. */
  failureOf(run: HandlerRun): { readonly error: unknown } | undefined {
    return this.#failures.has(run) ? { error: this.#failures.get(run) } : undefined
  }

  #runOf(message: QueueMessage<Value>): HandlerRun {
    const run = this.#runs.get(message)
    if (run === undefined) throw badArgument('message', 'one of the messages of this batch', message)
    return run
  }
}
