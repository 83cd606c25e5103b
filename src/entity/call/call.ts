/** A call that this program has made. */

import type { ValueCodec } from '../../base/codec.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import type { CallOptions } from '../../driver/contract.ts'
import type { TraceScope } from '../../telemetry/trace/scope.ts'
import { RETRY_MS } from '../peer/answered.ts'
import type { OutgoingCall } from '../peer/network.ts'
import type { Abortable, DueTimer, Order, Request } from '../run/request.ts'
import type { AwaitedCall, EntityRun } from '../run/run.ts'
import type { Input } from '../state/copy.ts'
import type { Timed } from './times.ts'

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
  /** Gives the call its number, unless it has one already. */
  number(call: EntityCall): void
  /** The id of this program. */
  readonly program: string
  readonly codec: ValueCodec
  /** The name of the entity's definition. */
  readonly entity: string
  now(): Millis
}

export interface Asked {
  readonly id: string
  readonly handler: string
  readonly input: Input
  readonly due?: DueTimer | undefined
  readonly order?: Order | undefined
  readonly trace?: TraceScope | undefined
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
] as const
/** The number of a shard that is not known yet. */
export const NO_SHARD = -1

/** Stands for the run of a call that has left this program. `Route.ended` tells the other program to stop it. */
const ELSEWHERE: Abortable = Object.freeze({ abort: () => {} })

export class EntityCall implements Request, OutgoingCall, Timed, AwaitedCall {
  readonly id: string
  readonly handler: string
  readonly due: DueTimer | undefined
  readonly order: Order | undefined
  readonly trace: TraceScope | undefined
  readonly isQuery: boolean
  readonly callers: readonly string[]
  readonly signal: AbortSignal | undefined
  readonly timeout: Millis
  readonly deadline: Millis
  readonly result: Promise<unknown>
  isOver = false
  /** The shard of the entity; `NO_SHARD` until it is known. */
  shard: number = NO_SHARD
  aborted: (() => void) | undefined
  /** Whether a program that runs the entity was found. */
  isPlaced = false
  number = 0
  sentTo: OutgoingCall['sentTo']
  /** The call before this one among those with the same timeout. */
  earlier: Timed | undefined
  later: Timed | undefined
  isRepeat = false
  readonly #madeAt: Millis
  readonly #input: Input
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
    this.due = asked.due
    this.order = asked.order
    this.trace = asked.trace
    this.isQuery = asked.isQuery
    this.signal = options.signal
    this.timeout = options.timeout ?? DEFAULT_TIMEOUT_MS
    this.#madeAt = route.now()
    this.deadline = this.#madeAt + this.timeout
    this.callers = caller?.callers ?? NOBODY
    this.#route = route
    this.#caller = caller
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    caller?.wait(this)
    this.aborted = this.signal && (() => this.#giveUp(this.signal?.reason))
  }

  identify(): NonNullable<Request['origin']> {
    this.#route.number(this)
    // End the call at once if its caller has given up while the handler runs.
    if (this.isOver) this.#route.ended(this)
    return { program: this.#route.program, number: this.number }
  }

  /** The id of a call that has left this program, so that the call takes effect only once. */
  get origin(): Request['origin'] {
    return this.number === 0 ? undefined : { program: this.#route.program, number: this.number }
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
    if (this.#end()) this.#resolve?.(result)
  }

  answer(encoded: Uint8Array): void {
    if (!this.isOver) this.resolve(this.#route.codec.decode(encoded))
  }

  reject(error: unknown): void {
    const isUnsure = this.#isRepeatedChange && isTroupeError(error, ...REFUSALS)
    if (this.#end()) this.#reject?.(isUnsure ? this.#unknown(error) : error)
  }

  moved(): void {
    this.#run = undefined
    if (!this.isOver) this.#route.seek(this)
  }

  lost(): void {
    this.isRepeat = true
    this.#run = undefined
    if (!this.isOver) this.#route.send(this)
  }

  isOf(route: Route): boolean {
    return this.#route === route
  }

  /** Whether the call may go to its entity. An old call is not repeated, because the entity may have forgotten it. */
  mayRun(): boolean {
    this.isPlaced = true
    if (this.#isRepeatedChange && this.#route.now() - this.#madeAt > RETRY_MS) this.reject(this.#unknown(undefined))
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
      new TroupeError('TIMEOUT', `${this.name} did not answer '${this.handler}' within ${this.timeout} ms${hint}`),
    )
  }

  /**
   * Rejects the call for this reason, or with `OUTCOME_UNKNOWN` if a handler has begun: then only the entity knows
   * whether its changes will be committed.
   */
  #giveUp(reason: unknown): void {
    const run = this.#run
    const mayHappen = (run !== undefined || this.isRepeat) && !this.isQuery
    this.reject(mayHappen ? this.#unknown(reason) : reason)
    run?.abort(reason)
  }

  #unknown(cause: unknown): TroupeError {
    return new TroupeError(
      'OUTCOME_UNKNOWN',
      `${this.name} may have carried out '${this.handler}', but its answer did not come in time: read the entity to see`,
      { cause },
    )
  }

  /** Ends the call. Returns false if the call has ended before. */
  #end(): boolean {
    if (this.isOver) return false
    this.isOver = true
    this.#caller?.awaited?.delete(this)
    this.#route.ended(this)
    return true
  }
}
