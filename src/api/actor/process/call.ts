/** Calls: messages whose sender waits for a reply, for a limited time. */

import type { Clock, Millis, Scheduler, Timer } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { LETTER, Letter } from './letter.ts'

/** An actor at one end of a call. */
export interface Party {
  readonly id: string
  readonly type: string
}

/**
 * A call between actors. It is settled once: by a reply, an error, the end of its target, a timeout or its caller's
 * signal.
 */
export class Call extends Letter {
  isSettled = false
  /** The actor that waits for the reply, if it is known. `target` is the actor that owes the reply. */
  caller: Party | undefined = undefined
  target: Party | undefined = undefined
  /** The error with which the call has failed. */
  failure: unknown = undefined
  /** The list of calls with the same timeout to which this call belongs. */
  line: Line | undefined = undefined
  deadline: Millis = 0
  earlier: Call | undefined = undefined
  later: Call | undefined = undefined
  #settled: (() => void) | undefined = undefined
  readonly #resolve: (value: unknown) => void
  readonly #reject: (reason: unknown) => void

  constructor(
    name: string,
    given: readonly unknown[],
    resolve: (value: unknown) => void,
    reject: (reason: unknown) => void,
  ) {
    super(LETTER.call, name, given)
    this.#resolve = resolve
    this.#reject = reject
  }

  reply(value: unknown): void {
    if (this.isSettled) return
    this.#settle()
    this.#resolve(value)
  }

  fail(reason: unknown): void {
    if (this.isSettled) return
    this.failure = reason
    this.#settle()
    this.#reject(reason)
  }

  #settle(): void {
    this.isSettled = true
    this.line?.remove(this)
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
  keepIn(calls: Set<Call> = new Set()): Set<Call> {
    this.onSettled(() => calls.delete(this))
    return calls.add(this)
  }
}

/**
 * Calls with the same timeout. Their time is over in the order in which they began, so one timer is enough for all of
 * them, and a call that is answered leaves at once.
 */
export class Line {
  readonly #deadlines: Deadlines
  readonly timeout: Millis
  #first: Call | undefined = undefined
  #last: Call | undefined = undefined
  #timer: Timer | undefined = undefined

  constructor(deadlines: Deadlines, timeout: Millis) {
    this.#deadlines = deadlines
    this.timeout = timeout
  }

  add(call: Call): void {
    const { clock } = this.#deadlines
    call.line = this
    call.deadline = clock.now() + this.timeout
    call.earlier = this.#last
    if (this.#last === undefined) this.#first = call
    else this.#last.later = call
    this.#last = call
    if (this.#timer === undefined) this.#arm(call.deadline)
  }

  remove(call: Call): void {
    if (call.earlier === undefined) this.#first = call.later
    else call.earlier.later = call.later
    if (call.later === undefined) this.#last = call.earlier
    else call.later.earlier = call.earlier
    call.earlier = undefined
    call.later = undefined
    call.line = undefined
    if (this.#first === undefined) this.#deadlines.emptied(this)
  }

  get isEmpty(): boolean {
    return this.#first === undefined
  }

  end(): void {
    this.#timer?.cancel()
  }

  *calls(): Iterable<Call> {
    for (let call = this.#first; call !== undefined; call = call.later) yield call
  }

  #arm(at: Millis): void {
    this.#timer = atDeadline(this.#deadlines, at, (readAt) => this.#expire(readAt))
  }

  #expire(readAt: Millis): void {
    this.#timer = undefined
    for (let call = this.#first; call !== undefined && call.deadline <= readAt; call = this.#first) {
      this.#deadlines.expired(call, this.timeout)
    }
    if (this.#first === undefined) this.#deadlines.forget(this)
    else this.#arm(this.#first.deadline)
  }
}

/** Ends calls that have waited too long. */
export class Deadlines {
  readonly clock: Clock
  readonly scheduler: Scheduler
  /** Called for each call whose time is over, to settle it. */
  readonly expired: (call: Call, timeout: Millis) => void
  readonly #lines = new Map<Millis, Line>()
  #latest: Line | undefined = undefined

  constructor(ports: { readonly clock: Clock; readonly scheduler: Scheduler }, expired: Deadlines['expired']) {
    this.clock = ports.clock
    this.scheduler = ports.scheduler
    this.expired = expired
  }

  add(call: Call, timeout: Millis): void {
    if (timeout === Number.POSITIVE_INFINITY) return
    const latest = this.#latest
    const line = latest?.timeout === timeout ? latest : this.#lineOf(timeout)
    this.#latest = line
    if (latest !== line && latest?.isEmpty === true) this.forget(latest)
    line.add(call)
  }

  /** Adds a call that another program has made to `calls`. That program ends the call. */
  watch(call: Call, caller: Party, target: Party): void {
    call.caller = caller
    call.target = target
    this.#lineOf(Number.POSITIVE_INFINITY).add(call)
  }

  /** All calls that wait, except those of this program without a time limit. */
  *calls(): Iterable<Call> {
    for (const line of this.#lines.values()) yield* line.calls()
  }

  /**
   * Called when no call with this timeout waits any more. Forgets the list of these calls, unless it is the latest one,
   * which the next call probably needs.
   */
  emptied(line: Line): void {
    if (line !== this.#latest) this.forget(line)
  }

  forget(line: Line): void {
    line.end()
    if (this.#lines.get(line.timeout) === line) this.#lines.delete(line.timeout)
    if (this.#latest === line) this.#latest = undefined
  }

  #lineOf(timeout: Millis): Line {
    let line = this.#lines.get(timeout)
    if (line === undefined) {
      line = new Line(this, timeout)
      this.#lines.set(timeout, line)
    }
    return line
  }
}
