/** A call that this program has made. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Clock } from '../../../base/time.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type TimePorts, type WallMillis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { rejectForCaller } from '../../../call/caller-stack.ts'
import type { DeadlineList, Expiring } from '../../../call/deadlines.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { UNKNOWABLE_OPERATION } from '../../../contract/convention/known-outcome.ts'
import { SUSPECT_LOSSES } from '../../../contract/convention/message.ts'
import type { TraceScope } from '../../../telemetry/trace/scope.ts'
import { RETRY_MS } from '../peer/answered.ts'
import type { EntityNetwork, OutgoingCall } from '../peer/network.ts'
import type { OtherProgram } from '../peer/program.ts'
import type { Abortable, DueTimer, Order, Request, Suspicion } from '../run/request.ts'
import type { AwaitedCall, EntityRun } from '../run/run.ts'
import type { StepCall } from '../run/steps.ts'
import type { Input } from '../state/copy.ts'

/** How a call reaches the program that runs the called entity. */
export interface Route {
  /** Finds the program that runs the entity, and passes the call on. */
  send(call: EntityCall): void
  /** Finds the program that runs the entity, like `send`, but a moment later. */
  seek(call: EntityCall): void
  /** Called when the call has ended, or its caller has given up. */
  ended(call: EntityCall): void
  /** Returns the present run of an entity, if this program runs it. */
  runOf(id: string): EntityRun | undefined
  /** The name of the entity's definition. */
  readonly entity: string
  readonly network: EntityNetwork
  readonly parts: TimePorts & { readonly codec: ValueCodec; readonly engineClock: Clock }
}

export interface Asked {
  readonly id: string
  readonly handler: string
  readonly input: Input
  readonly due?: DueTimer | undefined
  readonly order?: Order | undefined
  readonly trace?: TraceScope | undefined
  readonly since?: WallMillis | undefined
  readonly placed?: (() => void) | undefined
  readonly context: unknown
  /** Whether the call changes nothing, so that it can be repeated. */
  readonly isQuery: boolean
}

const NOBODY: readonly string[] = Object.freeze([])
/** The errors that can end a call before its entity has looked whether it has carried out the call already. */
const REFUSALS = [
  'CLOSED',
  'OVERLOADED',
  'NO_QUORUM',
  'UNREACHABLE',
  'TIMEOUT',
  'DEADLOCK',
  'DATA_DAMAGED',
  'VERSION_SKEW',
  'MIGRATED',
] as const
/** The number of a shard that is not known yet. */
export const NO_SHARD = -1

/** Stands for the run of a call that has left this program. `Route.ended` tells the other program to stop it. */
const ELSEWHERE: Abortable = Object.freeze({ abort: () => {} })

export class EntityCall implements Request, OutgoingCall, Expiring, AwaitedCall, StepCall {
  readonly id: string
  readonly handler: string
  readonly due: DueTimer | undefined
  readonly order: Order | undefined
  readonly trace: TraceScope | undefined
  readonly isQuery: boolean
  readonly step: string | undefined
  context: unknown
  readonly signal: AbortSignal | undefined
  readonly timeout: Millis
  readonly madeAt: Millis
  readonly result: Promise<unknown>
  isOver = false
  /** The shard of the entity; `NO_SHARD` until it is known. */
  shard: number = NO_SHARD
  aborted: (() => void) | undefined
  /** Whether a program that runs the entity was found. */
  isPlaced = false
  number = 0
  sentTo: OutgoingCall['sentTo']
  deadline: Millis = 0
  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined
  isRepeat = false
  isAlone = false
  /** Whether each program that this call has lost has been silent since, by its id. */
  #lost: Map<string, () => boolean> | undefined
  since: WallMillis | undefined
  mayLinger = false
  /** Whether an earlier run of the caller may have made this step. */
  readonly #isRepeatedStep: boolean
  readonly #input: Input
  readonly #placed: Asked['placed']
  readonly #route: Route
  readonly #caller: EntityRun | undefined
  #resolve: ((result: unknown) => void) | undefined
  #reject: ((error: unknown) => void) | undefined
  #run: Abortable | undefined

  /** @param caller the run that waits for the call */
  constructor(route: Route, asked: Asked, options: CallOptions, caller?: EntityRun) {
    this.id = asked.id
    this.handler = asked.handler
    this.#input = asked.input
    this.#placed = asked.placed
    this.due = asked.due
    this.order = asked.order
    this.trace = asked.trace
    this.isQuery = asked.isQuery
    this.signal = options.signal
    this.timeout = options.timeout ?? DEFAULT_TIMEOUT_MS
    this.madeAt = route.parts.clock.now()
    this.context = asked.context
    this.#route = route
    this.#caller = caller
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.step = asked.isQuery ? undefined : caller?.stepping().begin(this)
    this.since = asked.since ?? caller?.request.since
    this.#isRepeatedStep = this.step !== undefined && this.since !== undefined
    caller?.wait(this)
    this.aborted = this.signal && (() => this.#giveUp(this.signal?.reason))
  }

  /** A step is part of the run that makes it, and would wait for that run's turn. */
  get isSuspect(): boolean {
    return this.#losses >= SUSPECT_LOSSES && this.#caller === undefined
  }

  /** A program that speaks again has not crashed: it has handed its shard over, or lost a connection. */
  get #losses(): number {
    return this.#lost?.values().reduce((sum, isSilent) => sum + Number(isSilent()), 0) ?? 0
  }

  get suspicion(): Suspicion | undefined {
    return this.isSuspect ? this : undefined
  }

  get callers(): readonly string[] {
    return this.#caller?.callers ?? NOBODY
  }

  settle(delay: Millis): void {
    if (this.step !== undefined) this.#route.network.settle(this.#route.entity, this.shard, this.step, delay)
  }

  identify(): NonNullable<Request['origin']> {
    this.#route.network.number(this)
    // End the call at once if its caller has given up while the handler runs.
    if (this.isOver) this.#route.ended(this)
    return { program: this.#route.network.id, number: this.number }
  }

  /** The id of a call that has left this program, so that the call takes effect only once. */
  get origin(): Request['origin'] {
    return this.number === 0 ? undefined : { program: this.#route.network.id, number: this.number }
  }

  get input(): readonly unknown[] {
    return this.#input.values
  }

  get encodedInput(): Uint8Array {
    return this.#input.encoded
  }

  get name(): string {
    return `${this.#route.entity} '${this.id}'`
  }

  get run(): EntityRun | undefined {
    return this.#route.runOf(this.id)
  }

  begin(run: Abortable): void {
    this.#run = run
  }

  resolve(result: unknown): void {
    if (this.#end(false)) this.#resolve?.(result)
  }

  answer(encoded: Uint8Array): void {
    if (!this.isOver) this.resolve(this.#route.parts.codec.decode(encoded))
  }

  reject(error: unknown): void {
    // A handler that returns in this turn does not wait for its call, so the call closes no cycle.
    if (isTroupeError(error, 'DEADLOCK') && error.details.entity === undefined && this.#caller !== undefined) {
      this.#run = undefined
      this.#route.parts.scheduler.defer(() => (this.callers.length === 0 ? this.moved() : this.#refuse(error)))
    } else this.#refuse(error)
  }

  #refuse(error: unknown): void {
    const { entity } = this.#route
    if (!isTroupeError(error, ...REFUSALS)) this.#fail(named(error, entity, this.id))
    else if (this.#isRepeatedChange) this.#fail(named(this.#unknown(error), entity, this.id))
    else this.#fail(named(this.#isRepeatedStep ? withUnknownOutcome(error) : error, entity, this.id))
  }

  #fail(error: unknown): void {
    if (!this.#end(true) || this.#resolve === undefined || this.#reject === undefined) return
    if (error === this.signal?.reason) this.#reject(error)
    else rejectForCaller(this.#resolve, this.#reject, error, 'handler')
  }

  moved(): void {
    this.isAlone = false
    this.#leaveRun()
    if (!this.isOver) this.#route.seek(this)
  }

  lost(program: OtherProgram): void {
    this.isRepeat = true
    this.mayLinger = true
    this.#lost ??= new Map()
    this.#lost.set(program.id, this.#route.network.silenceOf(program))
    this.#leaveRun()
    if (this.isAlone && this.#losses > SUSPECT_LOSSES) this.reject(this.#crashed())
    this.isAlone = false
    if (!this.isOver) this.#route.send(this)
  }

  /** Notes that a run of this call may have begun, and made steps. */
  #leaveRun(): void {
    const { clock, engineClock } = this.#route.parts
    if (this.#run !== undefined) this.since ??= engineClock.wallTime() - (clock.now() - this.madeAt)
    this.#run = undefined
  }

  isOf(route: Route): boolean {
    return this.#route === route
  }

  /** Whether the call may go to its entity. An old call is not repeated, because the entity may have forgotten it. */
  mayRun(): boolean {
    this.isPlaced = true
    this.#placed?.()
    if (this.#isRepeatedChange && this.#route.parts.clock.now() - this.madeAt > RETRY_MS)
      this.reject(this.#unknown(undefined))
    if (this.step !== undefined && this.#caller?.isLost === true) this.reject(this.#unknown(callerMoved()))
    return !this.isOver
  }

  /** Whether the call may go to another program. */
  mayLeave(): boolean {
    this.#run = ELSEWHERE
    return this.mayRun()
  }

  /** Whether a lost program may have committed the call. Queries and timers can be repeated at any time. */
  get #isRepeatedChange(): boolean {
    return this.isRepeat && !this.isQuery && this.due === undefined
  }

  late(): void {
    const hint = this.isPlaced
      ? ': try again, or allow more time'
      : `. No running program was found that lists the entity in the option \`entities\` of open`
    this.#giveUp(
      new TroupeError('TIMEOUT', `${this.name} did not answer '${this.#title}' within ${this.timeout} ms${hint}`),
    )
  }

  /**
   * Rejects the call for this reason, or with `OUTCOME_UNKNOWN` if a handler has begun: then only the entity knows
   * whether its changes will be committed.
   */
  #giveUp(reason: unknown): void {
    const run = this.#run
    const mayHappen = (run !== undefined || this.isRepeat || this.#isRepeatedStep) && !this.isQuery
    this.mayLinger = true
    if (mayHappen) this.reject(this.#unknown(reason))
    else if (reason === this.signal?.reason) this.#fail(reason)
    else this.reject(reason)
    run?.abort(reason)
  }

  get #title(): string {
    return this.order ?? this.due?.timer ?? this.handler
  }

  #crashed(): TroupeError {
    return new TroupeError(
      'OUTCOME_UNKNOWN',
      `${this.name} has lost ${this.#losses} programs during '${this.#title}', the last one while it ran alone: see whether the handler crashes its process`,
      { details: { operationId: UNKNOWABLE_OPERATION } },
    )
  }

  #unknown(cause: unknown): TroupeError {
    return new TroupeError(
      'OUTCOME_UNKNOWN',
      `${this.name} may have carried out '${this.#title}', but its answer did not come in time: read the entity to see`,
      { cause, details: { operationId: UNKNOWABLE_OPERATION } },
    )
  }

  /** Ends the call. Returns false if the call has ended before. */
  #end(hasFailed: boolean): boolean {
    if (this.isOver) return false
    this.isOver = true
    this.#caller?.awaited?.delete(this)
    this.#route.ended(this)
    if (this.step !== undefined) this.#caller?.steps?.ended(this.step, this, hasFailed)
    return true
  }
}

function withUnknownOutcome({ code, message, cause, details }: TroupeError): TroupeError {
  return new TroupeError(code, message, { cause, details, outcome: 'unknown' })
}

function callerMoved(): TroupeError {
  return new TroupeError('LEASE_LOST', 'another program has taken over the calling entity, and runs its handler again')
}

/** Returns a copy of an error of Troupe that names the entity. Other errors stay, and so do those of other entities. */
export function named(error: unknown, entity: string, id: string): unknown {
  if (!isTroupeError(error) || (error.details?.entity !== undefined && error.details.id !== undefined)) return error
  const name = `${entity} '${id}'`
  const message = error.message.includes(name) ? error.message : `${name}: ${error.message}`
  const { code, cause, outcome, stack } = error
  const copy = new TroupeError(code, message, { cause, outcome, details: { entity, id, ...error.details } })
  if (stack !== undefined) copy.stack = stack.replace(error.message, () => message)
  return copy
}
