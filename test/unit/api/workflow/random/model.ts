/**
 * Models the manual's rules for waits with plain promises. The model has no history and no replay. The interpreter tells
 * it how the code uses each promise. Keep the model independent of Troupe's source.
 */

import { combine, type Host, Interpreter, ignore, type Racer, type Run, type StepOptions } from './interpret.ts'
import { type Outcome, outcomeOf } from './outcome.ts'
import type { Combinator, Program } from './program.ts'

/** An event that the model counts, at most once for each run. */
type Occurrence =
  /** A signal has passed a wait over, by rule 1. */
  | 'passedOver'
  /** `run.race` has put a signal back. */
  | 'putBack'
  /** A signal has gone to the older of two waits that both wanted it. */
  | 'contested'
  /** The run has paused, by rule 2. */
  | 'paused'

interface Signal {
  readonly name: string
  readonly value: string
  readonly at: number
  /** The wait that has taken the signal. */
  taker?: Call | undefined
}

/** A function of `run.race`, a `run.scope`, or the whole run. */
interface Scope {
  readonly parent?: Scope
  isCancelled: boolean
}

/** A call of a combinator, or of `run.race`. */
interface Group {
  isDecided: boolean
}

class Call {
  readonly promise: Promise<unknown>
  readonly scope: Scope
  readonly activation: number
  readonly groups: Group[] = []
  /** The name of the signal, if the call is a wait. */
  name?: string
  /** Resolves when the step has ended, with its `undo` if that is due. */
  step?: Promise<StepOptions['undo']>
  /** When a wait has ended because its time was over. */
  expiredAt?: number
  isRace = false
  mayUndo = false
  state: 'open' | 'fulfilled' | 'rejected' = 'open'
  isAwaited = false
  #resolve: (value: unknown) => void = ignore
  #reject: (error: unknown) => void = ignore

  constructor(scope: Scope, activation: number) {
    this.scope = scope
    this.activation = activation
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.promise.catch(ignore)
  }

  get hasListener(): boolean {
    return this.isAwaited || this.groups.some(({ isDecided }) => !isDecided)
  }

  /** Rule 1: a wait takes no signal if all its uses are combinators that are decided. */
  get takesSignal(): boolean {
    return this.hasListener || this.groups.length === 0
  }

  /** Settles an open call. An error rejects it. */
  end(value: unknown): void {
    if (this.state !== 'open') return
    this.state = value instanceof Error ? 'rejected' : 'fulfilled'
    if (value instanceof Error) this.#reject(value)
    else this.#resolve(value)
  }
}

export class Model implements Host {
  readonly occurred = new Set<Occurrence>()
  readonly #signals: Signal[] = []
  /** All calls, the oldest first. */
  readonly #calls = new Map<Promise<unknown>, Call>()
  /** For each chain, the promise at its beginning. */
  readonly #roots = new Map<Promise<unknown>, Promise<unknown>>()
  /** The expired waits in `run.race`, which let the signals pass that came in time. */
  readonly #overdue: { at: number; happen: () => void }[] = []
  readonly #agenda: { at: number; happen: () => void }[] = []
  readonly #undone: string[] = []
  #now = 0
  #activation = 0

  async execute(program: Program): Promise<Outcome> {
    for (const each of program.happenings)
      if (each.kind === 'signal') this.#at(each.at, () => this.#signals.push({ ...each }))
    const interpreter = new Interpreter(this, 0)
    let outcome: Outcome | undefined
    void interpreter.execute(this.#run({ isCancelled: false }), program).then(() => {
      outcome = outcomeOf('completed', interpreter.trace, this.#undone)
    })
    for (;;) {
      await microtasks()
      if (outcome !== undefined) return outcome
      if (this.#hasRivals()) return outcomeOf('paused: no result', interpreter.trace, this.#undone)
      this.#activation++
      if (this.#giveSignal()) continue
      const event = this.#agenda.shift()
      if (event === undefined) throw new Error('the model has no event left')
      this.#now = event.at
      event.happen()
    }
  }

  listen(promise: Promise<unknown>): Promise<unknown> {
    const call = this.#calls.get(promise)
    if (call !== undefined) call.isAwaited = true
    return promise
  }

  keep(): void {}

  derive(promise: Promise<unknown>, chain: Promise<unknown>): Promise<unknown> {
    this.#roots.set(chain, this.#rootOf(promise))
    return chain
  }

  combine(method: Combinator, members: readonly Promise<unknown>[]): Promise<unknown> {
    // By the manual, only a failed step, wait or child decides a `Promise.all` early.
    this.#group(method, method === 'all' ? members.filter((member) => this.#isOfCall(member)) : members, ignore)
    return combine(method, members)
  }

  now(): number {
    return this.#now
  }

  sleepUntil(time: number): Promise<void> {
    return new Promise((resolve) => this.#at(time, resolve))
  }

  undone(step: string): void {
    this.#undone.push(step)
  }

  /** Events of the same time happen in the order of their creation. */
  #at(time: number, happen: () => void): void {
    const at = Math.max(time, this.#now)
    this.#agenda.splice(this.#agenda.findLastIndex((each) => each.at <= at) + 1, 0, { at, happen })
  }

  /** Rule 2: whether this activation has opened a wait while an earlier one of its name and scope has a listener. */
  #hasRivals(): boolean {
    const waits = [...this.#calls.values()].filter(({ name }) => name !== undefined)
    const opened = waits.filter(({ activation }) => activation === this.#activation)
    const isRival = (older: Call): boolean =>
      opened.some(({ name, scope }) => name === older.name && scope === older.scope && !opened.includes(older))
    if (waits.some((wait) => wait.state === 'open' && wait.hasListener && isRival(wait))) this.occurred.add('paused')
    return this.occurred.has('paused')
  }

  /** Gives the oldest signal that finds a wait to its oldest wait. */
  #giveSignal(): boolean {
    for (const signal of this.#signals.filter(({ taker }) => taker === undefined)) {
      const waits = [...this.#calls.values()].filter((call) => call.name === signal.name && call.state === 'open')
      const taker = waits.find((wait) => wait.takesSignal)
      if (taker !== undefined && this.#endOverdue(signal.at)) return true
      signal.taker = taker
      if (signal.taker !== waits[0]) this.occurred.add('passedOver')
      if (signal.taker === undefined) continue
      if (waits.filter((wait) => wait.takesSignal).length > 1) this.occurred.add('contested')
      signal.taker.end(signal.value)
      return true
    }
    return this.#endOverdue(Number.POSITIVE_INFINITY)
  }

  #endOverdue(before: number): boolean {
    const first = this.#overdue.findIndex(({ at }) => at < before)
    if (first >= 0) this.#overdue.splice(first, 1)[0]?.happen()
    return first >= 0
  }

  #putBack(call: Call): void {
    const signal = this.#signals.find(({ taker }) => taker === call)
    if (signal === undefined) return
    signal.taker = undefined
    this.occurred.add('putBack')
  }

  #run(scope: Scope): Run {
    const call = (begin: (call: Call) => void): Promise<unknown> => {
      const made = new Call(scope, this.#activation)
      this.#calls.set(made.promise, made)
      if (isCancelled(scope)) made.end(failure('CANCELLED'))
      else begin(made)
      return made.promise
    }
    const endAfter = (made: Call, duration: number, value: unknown): void =>
      this.#at(this.#now + duration, () => {
        if (made.state === 'open') made.expiredAt = this.#now
        made.end(value)
      })
    return {
      now: () => this.#now,
      sleep: (duration) => call((made) => endAfter(made, duration, undefined)),
      until: (_, { timeout }) => call((made) => endAfter(made, timeout, false)),
      signal: (name, options) =>
        call((made) => {
          made.name = name
          if (options !== undefined) endAfter(made, options.timeout, options.otherwise ?? failure('TIMEOUT'))
        }),
      step: (_, work, { undo }) =>
        call((made) => {
          made.mayUndo = undo !== undefined
          made.step = work({ attempt: 1 })
            .catch((error: unknown) => error)
            .then((result) => {
              made.end(result)
              return result instanceof Error ? undefined : undo
            })
        }),
      race: (members) => call((made) => this.#race(made, members)),
      scope: (part) => Object.assign(part(this.#run({ parent: scope, isCancelled: false })), { cancel: lacking }),
      child: lacking,
      handle: lacking,
    }
  }

  /** Follows the members until one of them decides the group. */
  #group(
    method: Combinator | 'run.race',
    members: readonly Promise<unknown>[],
    decided: (by: Promise<unknown>) => void,
  ): void {
    const group: Group = { isDecided: false }
    let left = members.length
    for (const member of members) {
      this.#calls.get(member)?.groups.push(group)
      const settled = (isError: boolean): void => {
        const goesOn = method === 'allSettled' || method === (isError ? 'any' : 'all')
        if (group.isDecided || (--left > 0 && goesOn)) return
        group.isDecided = true
        decided(member)
      }
      member.then(
        () => settled(false),
        () => settled(true),
      )
    }
  }

  #rootOf(promise: Promise<unknown>): Promise<unknown> {
    return this.#roots.get(promise) ?? promise
  }

  /** Whether a promise is that of a step, wait or child, or a chain of it. */
  #isOfCall(member: Promise<unknown>): boolean {
    return this.#calls.get(this.#rootOf(member))?.isRace === false
  }

  #race(race: Call, members: Record<string, Racer>): void {
    race.isRace = true
    const entries = Object.entries(members).map(([name, member]) => {
      if (typeof member !== 'function') return { name, promise: this.#postponed(member) }
      const scope = { parent: race.scope, isCancelled: false }
      return { name, scope, promise: member(this.#run(scope)) }
    })
    const promises = entries.map(({ promise }) => promise)
    this.#group('run.race', promises, (first) => {
      const winner = entries.find(({ promise }) => promise === first)
      const steps = entries.filter((entry) => entry !== winner).flatMap((loser) => this.#cancel(loser))
      const end = (): Promise<void> =>
        first.then(
          (value) => race.end({ name: winner?.name, value }),
          (error: unknown) => race.end(error),
        )
      void (steps.length === 0 ? end() : undoInReverse(steps).then(end))
    })
  }

  #postponed(member: Promise<unknown>): Promise<unknown> {
    const at = this.#calls.get(member)?.expiredAt
    return at === undefined
      ? member
      : new Promise<void>((happen) => this.#overdue.push({ at, happen })).then(() => member)
  }

  /** Cancels a loser of `run.race`, and returns its steps that have an `undo`. */
  #cancel({ scope, promise }: { scope?: Scope; promise: Promise<unknown> }): Call[] {
    if (scope !== undefined) scope.isCancelled = true
    const calls = [...this.#calls.values()].filter((call) =>
      scope === undefined ? call.promise === promise && call.step !== undefined : isWithin(call.scope, scope),
    )
    for (const call of calls) {
      call.end(failure('CANCELLED'))
      this.#putBack(call)
    }
    return calls.filter((call) => call.mayUndo)
  }
}

/** A running step finishes first, and is undone if it succeeds. */
async function undoInReverse(steps: readonly Call[]): Promise<void> {
  for (const { step } of steps.toReversed()) await (await step)?.()
}

function isCancelled(scope: Scope | undefined): boolean {
  return scope !== undefined && (scope.isCancelled || isCancelled(scope.parent))
}

function isWithin(scope: Scope | undefined, outer: Scope): boolean {
  return scope !== undefined && (scope === outer || isWithin(scope.parent, outer))
}

function lacking(): never {
  throw new Error('the model lacks this call of `run`')
}

function failure(code: string): Error {
  return Object.assign(new Error(code), { code })
}

async function microtasks(): Promise<void> {
  await Promise.resolve()
  // From within a promise's reaction, the next tick comes after all reactions that follow.
  await new Promise((resolve) => process.nextTick(resolve))
}
