/** A process with a state and handlers, like a GenServer of Erlang/OTP. */

import { invalidArgument, unknownName } from '../../../base/argument.ts'
import { detached, type Millis, type Timer } from '../../../base/time.ts'
import { rpcStart } from '../../../telemetry/trace/scope.ts'
import type { Tracer } from '../../../telemetry/trace/tracer.ts'
import { isPromise } from '../../data/waiting.ts'
import { ActorCall } from '../process/call.ts'
import { ENVELOPE, Envelope, type EnvelopeTrace } from '../process/envelope.ts'
import { type ExitReason, Rejection, readable, reasonOf } from '../process/exit-reason.ts'
import { Mailbox } from '../process/mailbox.ts'
import type { DownSignal, ExitSignal } from '../process/notice.ts'
import { Process, type ProcessKind } from '../process/process.ts'
import { endedError, type Target } from '../process/target.ts'
import { ActorSelf, type Caller, type Running, type Step } from './self.ts'

type Self = ActorSelf<unknown>
type Handler = (self: Self, ...given: readonly unknown[]) => unknown

/** The checked functions of a definition. */
export interface Behaviour {
  readonly state: (input: unknown, self: Self) => unknown
  readonly handlers: ReadonlyMap<string, Handler>
  readonly message?: Handler
  readonly exited?: (self: Self, signal: ExitSignal) => unknown
  readonly down?: (self: Self, signal: DownSignal) => unknown
  readonly idle?: (self: Self) => unknown
  readonly terminate?: (self: Self, reason: ExitReason) => unknown
  readonly trapExits: boolean
}

/** After how many messages in a row an actor lets other processes run. */
const MESSAGES_A_SLICE = 128

const NOTHING: readonly unknown[] = Object.freeze([])
const NOBODY: Caller = Object.freeze({ isWaiting: false, reply: () => {}, reject: () => {} })

export class Server extends Process implements Running {
  readonly #behaviour: Behaviour
  readonly #self: Self
  /** The call whose handler runs now. */
  #call: ActorCall | undefined = undefined
  /** The call that the present handler keeps waiting with `hold`. If the handler throws, this call rejects too. */
  #holding: ActorCall | undefined = undefined
  /** The calls that get their replies after their handlers have returned. */
  #held: Set<ActorCall> | undefined = undefined
  /** The steps that run before the next message. */
  #steps: Mailbox | undefined = undefined
  #run: AbortController | undefined = undefined
  #signals: CallSignals | undefined = undefined
  /** When the present handler began, if it is timed. */
  #began: Millis | undefined = undefined
  #idleMs: Millis | undefined = undefined
  #idleTimer: Timer | undefined = undefined
  /** The reason with which the actor ends after the present function; undefined if it goes on. */
  #stop: { readonly reason: ExitReason } | undefined = undefined
  #thrown: { readonly value: unknown } | undefined = undefined
  #isCleanedUp = false

  constructor(kind: ProcessKind, parent: Target | undefined, behaviour: Behaviour) {
    super(kind, parent)
    this.#behaviour = behaviour
    this.trapsExits = behaviour.trapExits
    this.#self = new ActorSelf(this)
  }

  start(input: unknown): unknown {
    const state = this.#behaviour.state(input, this.#self)
    if (isPromise(state)) return Promise.resolve(state).then((value) => this.#begin(value))
    this.#begin(state)
    return undefined
  }

  started(): void {
    if (this.mailbox.count > 0 || this.#steps !== undefined) this.schedule()
    else this.#rest()
  }

  runSlice(): void {
    this.phase = 'busy'
    this.#idleTimer?.cancel()
    const { world } = this
    for (let left = MESSAGES_A_SLICE; left > 0; left--) {
      const step = this.#steps?.shift()
      if (step !== undefined) {
        if (!this.#handleApart(step)) return
        if (world.mustYield()) break
        continue
      }
      this.#steps = undefined
      const envelope = this.mailbox.shift()
      if (envelope === undefined) {
        this.#rest()
        return
      }
      this.#idleMs = undefined
      if (!(left === MESSAGES_A_SLICE ? this.#handle(envelope) : this.#handleApart(envelope))) return
      if (this.mailbox.count > 0 && world.mustYield()) break
    }
    this.schedule()
  }

  override get owesCleanUp(): boolean {
    return this.#behaviour.terminate !== undefined && !this.#isCleanedUp
  }

  get isAwaited(): boolean {
    return this.#call !== undefined
  }

  get runSignal(): AbortSignal {
    const call = this.#call
    if (call === undefined) return this.signal
    if (this.#run !== undefined) return this.#run.signal
    const run = new AbortController()
    this.#run = run
    this.#signals ??= new CallSignals()
    this.#signals.add(run)
    if (call.isSettled) run.abort(call.failure)
    call.onSettled(() => {
      // If the handler of a settled call still runs, the caller has given up.
      if (this.#call === call) run.abort(call.failure)
    })
    return run.signal
  }

  hold(): Caller {
    const call = this.#call
    this.#call = undefined
    if (call === undefined || call.isSettled) return NOBODY
    this.#holding = call
    this.#held = call.keepIn(this.#held)
    return {
      get isWaiting() {
        return !call.isSettled
      },
      reply: (value) => call.reply(value),
      reject: (error) => call.fail(error, 'application'),
    }
  }

  next(step: Step): void {
    this.#steps ??= new Mailbox()
    this.#steps.push(new Envelope(ENVELOPE.step, '', step), this.world.turnTime())
    if (this.phase === 'idle') this.schedule()
  }

  run(step: Step): void {
    this.deliver(new Envelope(ENVELOPE.step, '', step))
  }

  stopAfterwards(reason: ExitReason): void {
    this.#stop = { reason }
    // No handler runs whose end would stop the actor, so an empty step takes its place.
    if (this.phase !== 'busy') this.next(() => {})
  }

  idleAfter(delay: Millis): void {
    this.#idleMs = delay
    if (this.phase !== 'idle') return
    this.#idleTimer?.cancel()
    this.#rest()
  }

  protected release(reason: ExitReason): void {
    this.#steps = undefined
    if (this.#call === undefined && this.#held === undefined && this.#signals === undefined) return
    const error = endedError(this, reason, 'unknown')
    this.#signals?.abort(error)
    const present = this.#call ?? this.#holding
    if (this.#thrown === undefined) present?.fail(error)
    else present?.fail(this.#thrown.value, 'application')
    for (const call of this.#held ?? []) call.fail(error)
    this.#call = undefined
    this.#holding = undefined
    this.#held = undefined
  }

  #begin(state: unknown): void {
    if (!this.hasEnded) this.#self.state = state
  }

  #rest(): void {
    this.phase = 'idle'
    const { idle } = this.#behaviour
    if (this.#idleMs === undefined || idle === undefined) return
    this.#idleTimer = this.after(this.#idleMs, () => {
      // If the actor is not idle now, a message has just come.
      if (this.phase === 'idle') this.run(() => idle(this.#self))
    })
    this.#idleMs = undefined
  }

  /** Handles a message. False if the actor waits for a promise or has ended. */
  #handle(envelope: Envelope): boolean {
    const { exited, down, message } = this.#behaviour
    const { content } = envelope
    switch (envelope.kind) {
      case ENVELOPE.call:
      case ENVELOPE.cast:
        return this.#serve(envelope)
      case ENVELOPE.step:
        return this.#perform(content as Step, NOTHING)
      case ENVELOPE.stop:
        return this.#finish(content)
      case ENVELOPE.exit:
        // As in Erlang/OTP, an actor that was started without a link is its own parent.
        if ((content as ExitSignal).isFrom(this.parent ?? this)) return this.#finish((content as ExitSignal).reason)
        return exited === undefined || this.#perform(exited as Handler, [content])
      case ENVELOPE.down:
        return down === undefined || this.#perform(down as Handler, [content])
      default:
        if (message !== undefined) return this.#performFor(envelope, message, [content])
        this.world.discard(envelope, this, 'its definition has no `message`')
        return true
    }
  }

  /** Handles a message in an async context of its own, because an earlier handler may have changed that of the slice. */
  #handleApart(envelope: Envelope): boolean {
    return detached(this.world.scheduler, () => this.#handle(envelope))
  }

  #serve(envelope: Envelope): boolean {
    const call = envelope instanceof ActorCall ? envelope : undefined
    if (call?.isSettled === true) {
      this.world.discard(envelope, this, 'its caller does not wait any more')
      return true
    }
    const handler = this.#behaviour.handlers.get(envelope.name)
    if (handler !== undefined) {
      this.#call = call
      return this.#performFor(envelope, handler, envelope.content as readonly unknown[])
    }
    const known = this.#behaviour.handlers.keys()
    if (call === undefined) this.world.discard(envelope, this, 'it has no such handler')
    else call.fail(invalidArgument(unknownName(`${this.type} has no handler`, envelope.name, known)))
    return true
  }

  /** Runs the handler of a message, in the trace of its sender. */
  #performFor({ name, trace }: Envelope, handler: Handler, given: readonly unknown[]): boolean {
    if (this.takesTime()) this.#began = this.world.clock.now()
    const tracer = trace && this.world.tracer
    if (trace === undefined || tracer === undefined) return this.#perform(handler, given)
    const method = `${this.type}/${name || '(message)'}`
    return this.#perform((self) => traceHandler(tracer, trace, method, () => handler(self, ...given)), NOTHING)
  }

  #measure(): void {
    if (this.#began === undefined) return
    this.world.timed(this.type, this.world.clock.now() - this.#began)
    this.#began = undefined
  }

  #perform(perform: Handler, given: readonly unknown[]): boolean {
    try {
      const result = perform(this.#self, ...given)
      if (!isPromise(result)) return this.#returned(result)
      // `Promise.resolve` lets a promise-like object of another library settle only once.
      Promise.resolve(result).then(
        (value) => this.#returned(value) && this.schedule(),
        (thrown: unknown) => this.#threw(thrown) && this.schedule(),
      )
      return false
    } catch (thrown) {
      return this.#threw(thrown)
    }
  }

  #returned(value: unknown): boolean {
    this.#measure()
    if (this.phase !== 'busy') return false
    const call = this.#call
    const stop = this.#stop
    if (stop !== undefined) return this.#finish(stop.reason, () => call?.reply(value))
    this.#call = undefined
    this.#holding = undefined
    this.#run = undefined
    call?.reply(value)
    return true
  }

  #threw(value: unknown): boolean {
    this.#measure()
    if (this.phase !== 'busy') return false
    const thrown = readable(value)
    if (thrown instanceof Rejection) {
      const call = this.#call ?? this.#holding
      this.#call = undefined
      call?.fail(thrown.error, 'application')
      return this.#returned(undefined)
    }
    const reason = reasonOf(thrown)
    if (reason === thrown) this.#thrown = { value: thrown }
    return this.#finish(reason)
  }

  /** Cleans up and ends the actor. */
  #finish(reason: ExitReason, beforeEnd?: () => void): false {
    const { terminate } = this.#behaviour
    const end = (actual: ExitReason): void => {
      this.#isCleanedUp = true
      beforeEnd?.()
      this.end(actual)
    }
    const fail = (thrown: unknown): void => end(reasonOf(thrown))
    try {
      const cleaning = terminate?.(this.#self, reason)
      if (isPromise(cleaning)) Promise.resolve(cleaning).then(() => end(reason), fail)
      else end(reason)
    } catch (thrown) {
      fail(thrown)
    }
    return false
  }
}

/** A shorter wait in a mailbox gets no span. */
const LEAST_WAIT_MS = 1

/** Runs a handler of an actor in the trace of its message. If the trace is recorded, the wait and the run are spans. */
function traceHandler(tracer: Tracer, { scope, at }: EnvelopeTrace, method: string, work: () => unknown): unknown {
  if (!tracer.mayGrow(scope)) return tracer.run(scope, work)
  const waitMs = tracer.now - at
  if (waitMs >= LEAST_WAIT_MS) tracer.waited(scope, 'troupe.mailbox', tracer.wallTime - waitMs)
  const span = tracer.begin(rpcStart('server', method), scope)
  return span.follow(tracer.run({ ...span.context, steps: scope.steps }, async () => work()))
}

/** How many signals are listed before the first search for those that nobody uses any more. */
const FIRST_SWEEP = 64

/**
 * The signals that handlers have got for their calls. Work that a handler begins may outlive the call, and must still
 * end with the actor. The signals are held weakly, because an actor answers any number of calls.
 */
class CallSignals {
  readonly #controllers = new WeakMap<AbortSignal, AbortController>()
  #signals: WeakRef<AbortSignal>[] = []
  #nextSweep = FIRST_SWEEP

  add(controller: AbortController): void {
    this.#controllers.set(controller.signal, controller)
    if (this.#signals.push(new WeakRef(controller.signal)) < this.#nextSweep) return
    this.#signals = this.#signals.filter((signal) => signal.deref() !== undefined)
    this.#nextSweep = Math.max(FIRST_SWEEP, 2 * this.#signals.length)
  }

  abort(reason: unknown): void {
    for (const weak of this.#signals.splice(0)) {
      const signal = weak.deref()
      if (signal !== undefined) this.#controllers.get(signal)?.abort(reason)
    }
  }
}
