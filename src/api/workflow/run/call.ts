/** A call of a workflow's code that has no outcome in the history yet. */

import type { HeapEntry } from '../../../base/collection/heap.ts'
import type { Duration } from '../../../base/duration.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { findCallers, withCallers } from '../../../call/caller-stack.ts'
import type { RetryPolicy } from '../../message/retry.ts'
import type { UndoContext, WorkflowDefinition } from '../definition/workflow.ts'
import type { LabelChange } from '../history/labels.ts'
import { type CallKind, callKey } from '../history/record.ts'
import { Awaitable, type Releases, type Source } from './awaitable.ts'
import type { Scope } from './scope.ts'

export const DEFAULT_ATTEMPTS = 3

/** The function of a step or an `undo`, with its rules. */
export interface Work {
  readonly run: (context: UndoContext) => unknown
  readonly maxAttempts: number
  readonly retry: RetryPolicy<Duration>
  readonly timeout: Millis
  readonly heartbeatTimeout: Millis
  readonly undo: ((result: never, context: UndoContext) => unknown) | undefined
  /** Names the effect in the idempotency key. */
  readonly effect: string
  /** Why an `undo` runs. */
  readonly cause?: unknown
}

export interface ChildStart {
  readonly definition: WorkflowDefinition
  readonly id: string
  readonly input: Uint8Array
  readonly labels: readonly LabelChange[] | undefined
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

export interface Caller {
  readonly releases: Releases
  /** Called when the code stops awaiting a call, and when it awaits the call again. */
  awaits(call: Call, isAwaited: boolean): void
  combined(call: Call, onValue: object, onError: object): void
}

export class Call implements Source {
  readonly key: string
  readonly kind: CallKind
  readonly name: string
  readonly count: number
  readonly scope: Scope
  readonly promise: Awaitable
  resolve: (value: unknown) => void = ignore
  work: Work | undefined
  child: ChildStart | undefined
  message: Message | undefined
  /** The result of a wait whose time is over. Without it, the wait fails. */
  otherwise: { readonly value: unknown } | undefined
  condition: (() => boolean) | undefined
  /** Whether the code has named the end of a sleep, and not its length. */
  isDated = false
  isRejected = false
  /** The place of an open wait in the order of the deadlines. */
  deadline: HeapEntry<Call> | undefined
  /** The time of the run when the code made the call. */
  began: WallMillis = 0
  /** How often the code had been continued by then. */
  turn = 0
  /** When the wait ends, when the next attempt may begin, or when a cancelled child needs the next look. */
  until: WallMillis = 0
  /** How many attempts have failed. */
  attempts = 0
  /** Whether an attempt, or the commit of a record, is under way. */
  isBusy = false
  /** Whether a program that has ended may have begun the next attempt. */
  mayHaveBegun = false
  #callers: readonly string[] | undefined
  #reject: (error: unknown) => void = ignore
  readonly #caller: Caller

  constructor({ kind, count, name, scope }: Pick<Call, 'kind' | 'count' | 'name' | 'scope'>, caller: Caller) {
    this.scope = scope
    this.#caller = caller
    this.key = callKey(kind, count, name)
    this.kind = kind
    this.name = name
    this.count = count
    const keep = (resolve: Call['resolve'], reject: Call['reject']): void => {
      this.resolve = resolve
      this.#reject = reject
    }
    this.promise = new Awaitable(keep).watch(this, (isAwaited) => caller.awaits(this, isAwaited))
  }

  get isWait(): boolean {
    return this.kind === 'sleep' || this.kind === 'signal' || this.kind === 'until'
  }

  get releases(): Releases {
    return this.#caller.releases
  }

  combined(onValue: object, onError: object): void {
    this.#caller.combined(this, onValue, onError)
  }

  /** Notes the functions that await this call, for the stack of its error. The code of the run notices nothing. */
  async noteCallers(): Promise<void> {
    this.#callers = await new Promise((found) => findCallers(this.resolve, found))
  }

  reject(error: unknown): void {
    this.isRejected = true
    this.#reject(withCallers(error, this.#callers ?? [], 'handler'))
    // The code may await the call later, or never.
    this.promise.catch(ignore)
  }
}

function ignore(): void {}
