/** A call of a workflow's code that has no outcome in the history yet. */

import type { HeapEntry } from '../../../base/collection/heap.ts'
import type { Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { findCallers, withCallers } from '../../../call/caller-stack.ts'
import type { RetryPolicy } from '../../message/retry.ts'
import type { UndoContext, WorkflowDefinition } from '../definition/workflow.ts'
import type { LabelChange } from '../history/labels.ts'
import { type CallKind, callKey, callTitle, type HistoryRecord } from '../history/record.ts'
import type { Scope } from './scope.ts'

export const DEFAULT_ATTEMPTS = 3
const CALL = Symbol('call')

/** The function of a step or an `undo`, with its rules. */
export interface Work {
  readonly run: (context: UndoContext) => unknown
  readonly maxAttempts: number
  readonly retry: RetryPolicy<Duration>
  readonly timeout: Millis
  readonly heartbeatTimeout: Millis
  readonly undo: ((result: never, context: UndoContext) => unknown) | undefined
  readonly isUncancellable: boolean
  /** The key and the `Call.source` of the step that an `undo` reverses. That key is the result of the `undo`. */
  readonly undoes?: string
  readonly source?: number
  /** Why an `undo` runs. */
  readonly cause?: unknown
}

export interface ChildStart {
  readonly definition: WorkflowDefinition
  readonly id: string
  readonly input: Uint8Array
  readonly labels: readonly LabelChange[] | undefined
  readonly priority: number | undefined
  readonly isDetached: boolean
  /** Whether a run with this id may exist already. */
  readonly isNamed: boolean
  readonly isAdopted: boolean
}

/** A signal for another run. */
export interface Message {
  readonly workflow: string
  readonly id: string
  readonly value: Uint8Array
}

export type CallDetails = Partial<
  Pick<Call, 'work' | 'child' | 'message' | 'until' | 'otherwise' | 'condition' | 'isDated'>
>

export type Executor = ConstructorParameters<typeof Promise<unknown>>[0]

export interface Unread {
  readonly signal: HistoryRecord<'signal'>
  readonly position: number
}

export class Call {
  readonly key: string
  readonly kind: CallKind
  readonly name: string
  readonly count: number
  scope: Scope
  readonly promise: Promise<unknown>
  work: Work | undefined
  child: ChildStart | undefined
  message: Message | undefined
  /** The result of a wait whose time is over. Without it, the wait fails. */
  otherwise: { readonly value: unknown } | undefined
  condition: (() => boolean) | undefined
  /** Whether the code has named the end of a sleep, and not its length. */
  isDated = false
  /** Whether a wait has ended because its time was over. */
  isExpired = false
  /** See `OpenCalls.mute`. */
  isMuted = false
  /** How the promise has settled. A cancelled step or child stays open after that, until it has ended. */
  outcome: 'resolved' | 'rejected' | undefined
  /** The signal that a wait has taken, and has not put back. */
  taken: Unread | undefined
  /** The place of an open wait in the order of the deadlines. */
  deadline: HeapEntry<Call> | undefined
  /** The time of the run when the code made the call. */
  began: WallMillis = 0
  /** A hash of the run and of the inputs that the code had got by then. The idempotency keys of the call follow from it. */
  source = 0
  /** How often the code had been continued by then. */
  activation = 0
  /** When the wait ends, when the next attempt may begin, or when a cancelled child needs the next look. */
  until: WallMillis = 0
  /** How many attempts have failed. */
  attempts = 0
  /** How many of these attempts have ended with `slowDown`. */
  spared = 0
  /** Whether an attempt, or the commit of a record, is under way. */
  isBusy = false
  /** Whether a program that has ended may have begun the next attempt. */
  mayHaveBegun = false
  #callers: readonly string[] | undefined
  #resolve: (value: unknown) => void = ignore
  #reject: (error: unknown) => void = ignore

  /** Returns the call whose promise this is. */
  static of(promise: unknown): Call | undefined {
    return (promise as { [CALL]?: Call } | undefined)?.[CALL]
  }

  constructor(
    { kind, count, name, scope }: Pick<Call, 'kind' | 'count' | 'name' | 'scope'>,
    rules: { promiseOf(call: Call, executor: Executor): Promise<unknown> },
  ) {
    this.scope = scope
    this.key = callKey(kind, count, name)
    this.kind = kind
    this.name = name
    this.count = count
    this.promise = rules.promiseOf(this, (resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    void Object.assign(this.promise, { [CALL]: this })
  }

  get isWait(): boolean {
    return this.kind === 'sleep' || this.kind === 'signal' || this.kind === 'until'
  }

  /** Notes the functions that await this call, for the stack of its error. The code of the run notices nothing. */
  async noteCallers(): Promise<void> {
    this.#callers = await new Promise((found) => findCallers(this.#resolve, found))
  }

  resolve(value: unknown): void {
    this.outcome ??= 'resolved'
    this.#resolve(value)
  }

  reject(error: unknown): void {
    this.outcome ??= 'rejected'
    this.#reject(withCallers(error, this.#callers ?? [], 'handler'))
    // The code may await the call later, or never.
    this.promise.catch(ignore)
  }
}

function ignore(): void {}

/** The end of a call that is stopped. `attempts` counts those that have begun, and lets the history say "cancelled". */
export function givenUp({ key }: Call, attempts = 0, cause?: unknown): TroupeError {
  const message = `${callTitle(key)} was given up, because it is cancelled or its run is being undone`
  return new TroupeError('CANCELLED', message, { details: { attempts }, cause })
}
