import { badArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDurationOrInfinity, millisOf } from '../../../base/duration.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import { UNSTORABLE } from '../../../base/value/simple-value.ts'
import { LISTENERS } from '../../../call/aborts.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { nextStep } from '../../../telemetry/trace/headers.ts'
import { rpcStart } from '../../../telemetry/trace/scope.ts'
import { checkSignal } from '../../data/call.ts'
import type { ActorCallOptions, ActorRef, Calls, Casts, Handlers } from './actor-ref.ts'
import { ActorCall } from './call.ts'
import { ENVELOPE, Envelope, type EnvelopeTrace } from './envelope.ts'
import type { ExitReason } from './exit-reason.ts'
import type { Sender } from './protocol.ts'
import { endedError, type Monitor, type Target } from './target.ts'

const CALL_OPTIONS: ReadonlySet<string> = new Set(['signal', 'timeout'])
const NO_OPTIONS: ActorCallOptions = Object.freeze({})
const NO_LIMIT: ActorCallOptions = Object.freeze({ timeout: Number.POSITIVE_INFINITY })

export function referenceTo(target: Target): ActorRef {
  target.reference ??= new Reference(target, NO_OPTIONS)
  return target.reference as Reference
}

/** Finds the target of a reference that an application passes. `name` is the argument, for the error. */
export function targetOf(reference: ActorRef, name: string): Target {
  if (reference instanceof Reference) return reference.target
  throw badArgument(name, 'a reference to an actor, as `spawn` returns it', reference)
}

/** Finds the target of a value; undefined if the value is no reference to an actor. */
export function referredTarget(value: object): Target | undefined {
  return value instanceof Reference ? value.target : undefined
}

class Reference implements ActorRef, Sender {
  readonly target: Target
  readonly #options: ActorCallOptions
  #calls: Calls<Handlers> | undefined = undefined
  #casts: Casts<Handlers> | undefined = undefined

  constructor(target: Target, options: ActorCallOptions) {
    this.target = target
    this.#options = options
  }

  get [UNSTORABLE](): string {
    return 'is a reference to an actor, which may have ended when it is read: store a name or the id of an entity'
  }

  get id(): string {
    return this.target.id
  }

  get call(): Calls<Handlers> {
    this.#calls ??= this.target.protocol.calls(this) as Calls<Handlers>
    return this.#calls
  }

  get cast(): Casts<Handlers> {
    this.#casts ??= this.target.protocol.casts(this) as Casts<Handlers>
    return this.#casts
  }

  with(options: ActorCallOptions): ActorRef {
    checkOptions('with', options)
    return new Reference(this.target, options)
  }

  ask(name: string, given: readonly unknown[]): Promise<unknown> {
    const { tracer } = this.target.world
    const scope = tracer?.scope
    if (tracer === undefined || scope === undefined) return this.#ask(name, given)
    const span = tracer.part(() => rpcStart('client', `${this.target.type}/${name}`))
    if (span === undefined) return this.#ask(name, given, { scope, at: tracer.now })
    return span.follow(this.#ask(name, given, { scope: { ...span.context, steps: scope.steps }, at: tracer.now }))
  }

  #ask(name: string, given: readonly unknown[], trace?: EnvelopeTrace): Promise<unknown> {
    const { target } = this
    return new Promise((resolve, reject) => {
      refuseWithin(this.target.world, 'a message to an actor')
      const call = new ActorCall(name, given, resolve, reject)
      call.trace = trace
      call.caller = target.world.current
      call.target = target
      const error = call.caller === undefined ? undefined : target.world.hopeless(target, name)
      if (error !== undefined) call.fail(error)
      else if (this.#limit(call, this.#options)) target.deliver(call)
    })
  }

  tell(name: string, given: readonly unknown[]): void {
    this.#post(new Envelope(ENVELOPE.cast, name, given))
  }

  send(message: unknown): void {
    this.#post(new Envelope(ENVELOPE.message, '', message))
  }

  #post(envelope: Envelope): void {
    refuseWithin(this.target.world, 'a message to an actor')
    const { tracer } = this.target.world
    const present = tracer?.scope
    const scope = present && nextStep(present)
    if (tracer !== undefined && scope !== undefined) envelope.trace = { scope, at: tracer.now }
    this.target.deliver(envelope)
  }

  async stop(reason: ExitReason = 'normal', options: ActorCallOptions = NO_LIMIT): Promise<void> {
    const error = this.target.world.hopeless(this.target, 'stop')
    if (error !== undefined) throw error
    refuseWithin(this.target.world, 'a message to an actor')
    checkOptions('stop', options)
    options.signal?.throwIfAborted()
    const ended = this.ended(options)
    this.target.deliver(new Envelope(ENVELOPE.stop, '', reason))
    const actual = await ended
    if (!isSame(actual, reason)) throw endedError(this.target, actual, 'unknown')
  }

  exit(reason: ExitReason = 'shutdown'): void {
    refuseWithin(this.target.world, 'a message to an actor')
    this.target.exit(undefined, reason)
  }

  ended(options: ActorCallOptions = NO_LIMIT): Promise<ExitReason> {
    const { target } = this
    return new Promise((resolve, reject) => {
      checkOptions('ended', options)
      // This call is never sent. It only gives the wait for the actor's end a time limit and a signal.
      const waiting = new ActorCall('ended', [], resolve, reject)
      waiting.target = target
      const monitor: Monitor = { target, down: (reason) => waiting.reply(reason) }
      waiting.onSettled(() => target.removeMonitor(monitor))
      const { timeout = Number.POSITIVE_INFINITY } = options
      if (this.#limit(waiting, { ...options, timeout })) target.addMonitor(monitor)
    })
  }

  toString(): string {
    return `${this.target.type} ${this.target.id}`
  }

  /** Ends the call after its timeout, or when its signal aborts. Returns false if the call has ended already. */
  #limit(call: ActorCall, { signal, timeout = DEFAULT_TIMEOUT_MS }: ActorCallOptions): boolean {
    const { deadlines } = this.target.world
    if (timeout !== Number.POSITIVE_INFINITY) call.waitIn(deadlines, millisOf(timeout))
    if (signal === undefined) return true
    if (signal.aborted) {
      call.fail(signal.reason, 'signal')
      return false
    }
    const abort = (): void => call.fail(signal.reason, 'signal')
    call.onSettled(() => LISTENERS.remove(abort, signal))
    LISTENERS.add(abort, signal)
    return true
  }
}

function checkOptions(name: string, options: ActorCallOptions): void {
  refuseUnknownOptions(name, options, CALL_OPTIONS)
  const { timeout, signal } = options
  if (timeout !== undefined) checkedDurationOrInfinity('timeout', timeout)
  checkSignal(signal)
}

/** Whether two exit reasons are equal: `['shutdown', 1]` equals another such array. */
function isSame(one: ExitReason, other: ExitReason): boolean {
  if (!Array.isArray(one) || !Array.isArray(other)) return Object.is(one, other)
  return one.length === other.length && one.every((part, at) => isSame(part, other[at]))
}
