/** A call of a workflow's code that has no outcome in the history yet. */

import type { Millis, WallMillis } from '../../../base/time.ts'
import type { RetryPolicy } from '../../message/retry.ts'
import type { ErrorClass, StepContext } from '../definition/workflow.ts'
import { type CallKind, callKey } from '../history/record.ts'
import { Awaitable, type Races } from './awaitable.ts'

/** The function of a step or an `undo`, with its rules. */
export interface Work {
  readonly run: (context: StepContext) => unknown
  readonly maxAttempts: number
  readonly retry: RetryPolicy
  readonly timeout: Millis
  readonly undo: ((result: never, context: StepContext) => unknown) | undefined
  readonly isUncancellable: boolean
  /** Names the effect in the idempotency key. */
  readonly effect: string
}

export interface ChildStart {
  readonly id: string | undefined
  readonly input: Uint8Array
  readonly isDetached: boolean
  readonly errors: readonly ErrorClass[]
}

interface Caller {
  readonly races: Races
  /** Called when the code stops awaiting a call, and when it awaits the call again. */
  awaits(call: Call, isAwaited: boolean): void
}

export class Call {
  readonly key: string
  readonly kind: CallKind
  readonly name: string
  readonly count: number
  readonly promise: Promise<unknown>
  resolve: (value: unknown) => void = ignore
  work: Work | undefined
  child: ChildStart | undefined
  /** The time of the run when the code made the call. */
  began: WallMillis = 0
  /** How often the code had been continued by then. */
  turn = 0
  /** When the sleep or the wait for the signal ends, or when the next attempt may begin. */
  until: WallMillis = 0
  /** How many attempts have failed. */
  attempts = 0
  /** Whether an attempt, or the commit of a record, is under way. */
  isBusy = false
  /** Whether a program that has ended may have begun the next attempt. */
  mayHaveBegun = false
  #reject: (error: unknown) => void = ignore

  constructor(kind: CallKind, count: number, name: string, caller: Caller) {
    this.key = callKey(kind, count, name)
    this.kind = kind
    this.name = name
    this.count = count
    const keep = (resolve: Call['resolve'], reject: Call['reject']): void => {
      this.resolve = resolve
      this.#reject = reject
    }
    this.promise = new Awaitable(keep).watch(caller.races, (isAwaited) => caller.awaits(this, isAwaited))
  }

  get isWait(): boolean {
    return this.kind === 'sleep' || this.kind === 'signal'
  }

  reject(error: unknown): void {
    this.#reject(error)
    // The code may await the call later, or never.
    this.promise.catch(ignore)
  }
}

function ignore(): void {}
