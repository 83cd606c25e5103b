/** Calls: messages whose sender waits for a reply, for a limited time. */

import type { Millis } from '../../../base/time.ts'
import { type Origin, rejectForCaller } from '../../../call/caller-stack.ts'
import type { DeadlineList, Deadlines, Expiring } from '../../../call/deadlines.ts'
import { ENVELOPE, Envelope } from './envelope.ts'

/** An actor at one end of a call. */
export interface Party {
  readonly id: string
  readonly type: string
}

/**
 * A call between actors. It is settled once: by a reply, an error, the end of its target, a timeout or its caller's
 * signal.
 */
export class ActorCall extends Envelope implements Expiring {
  isSettled = false
  /** False for the call of another program, whose answer must leave at once. */
  hasPromise = true
  /** The actor that waits for the reply, if it is known. `target` is the actor that owes the reply. */
  caller: Party | undefined = undefined
  target: Party | undefined = undefined
  /** The error with which the call has failed. */
  failure: unknown = undefined
  timeout: Millis = 0
  deadline: Millis = 0
  deadlineList: DeadlineList | undefined = undefined
  earlier: Expiring | undefined = undefined
  later: Expiring | undefined = undefined
  #deadlines: Deadlines<ActorCall> | undefined = undefined
  #settled: (() => void) | undefined = undefined
  readonly #resolve: (value: unknown) => void
  readonly #reject: (reason: unknown) => void

  constructor(
    name: string,
    given: readonly unknown[],
    resolve: (value: unknown) => void,
    reject: (reason: unknown) => void,
  ) {
    super(ENVELOPE.call, name, given)
    this.#resolve = resolve
    this.#reject = reject
  }

  /** Adds this call to the waiting ones until it is settled. The search for deadlocks sees only those. */
  waitIn(deadlines: Deadlines<ActorCall>, timeout: Millis): void {
    this.timeout = timeout
    this.#deadlines = deadlines
    deadlines.add(this, timeout)
  }

  reply(value: unknown): void {
    if (this.isSettled) return
    this.#settle()
    this.#resolve(value)
  }

  fail(reason: unknown, origin: Origin | 'signal' = 'troupe'): void {
    if (this.isSettled) return
    this.failure = reason
    this.#settle()
    if (origin === 'signal' || !this.hasPromise) this.#reject(reason)
    else rejectForCaller(this.#resolve, this.#reject, reason, origin)
  }

  #settle(): void {
    this.isSettled = true
    this.#deadlines?.remove(this)
    this.#settled?.()
  }

  /** Runs `listener` once, when the call is settled, after the listeners that were added earlier. */
  onSettled(listener: () => void): void {
    const earlier = this.#settled
    this.#settled =
      earlier === undefined
        ? listener
        : () => {
            earlier()
            listener()
          }
  }

  /** Adds this call to a set until the call is settled. Returns the set. */
  keepIn(calls: Set<ActorCall> = new Set()): Set<ActorCall> {
    this.onSettled(() => calls.delete(this))
    return calls.add(this)
  }
}
