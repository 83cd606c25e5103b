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
  /** A signal was given again, by rule 2. */
  | 'givenAgain'
  /** `run.race` has put a signal back. */
  | 'putBack'
  /** A `Promise.all` was asked again, and the calls of `run` do not show rightly whether it had lost. */
  | 'hidden'
  /** A signal has gone to a `Promise.all` that a helper has rejected. */
  | 'swallowed'

interface Signal {
  readonly name: string
  readonly value: string
  readonly at: number
  /** The wait that has taken the signal. */
  taker?: Call | undefined
}

/** A function of `run.race`, or the whole run. */
interface Scope {
  readonly parent?: Scope
  isCancelled: boolean
}

/** A call of a combinator, or of `run.race`. */
interface Group {
  readonly method: Combinator | 'run.race'
  readonly activation: number
  readonly members: readonly Promise<unknown>[]
  /** The members that have settled while the group was undecided. */
  readonly seen: Set<Promise<unknown>>
  promise?: Promise<unknown>
  isDecided: boolean
  /** The activation in which the group was decided. */
  lastActivation?: number
  /** Whether a `Promise.all` has rejected in truth, and as far as Troupe can see. */
  hasRejected: boolean
  seemsRejected: boolean
  /** Whether the group has lost a race in truth, and as far as Troupe can see. */
  hasLost: boolean
  seemsLost: boolean
  isReplaced: boolean
}

class Call {
  readonly promise: Promise<unknown>
  readonly scope: Scope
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
  hasListener = false
  #resolve: (value: unknown) => void = ignore
  #reject: (error: unknown) => void = ignore

  constructor(scope: Scope) {
    this.scope = scope
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.promise.catch(ignore)
  }

  /** Rule 1: a wait takes no signal if all its uses are combinators that are decided or replaced. */
  get takesSignal(): boolean {
    return this.hasListener || this.groups.length === 0 || this.groups.some(isWaiting)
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
  readonly #groups: Group[] = []
  /** For each chain, the promise at its beginning. */
  readonly #roots = new Map<Promise<unknown>, Promise<unknown>>()
  readonly #returned = new Map<Promise<unknown>, readonly Promise<unknown>[]>()
  /** The expired waits in `run.race`, which let the signals pass that came in time. */
  readonly #overdue: { at: number; happen: () => void }[] = []
  readonly #agenda: { at: number; happen: () => void }[] = []
  readonly #undone: string[] = []
  /** The activations in which the code has made a call. */
  readonly #busyActivations = new Set<number | undefined>()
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
    if (call !== undefined) call.hasListener = true
    return promise
  }

  keep(): void {}

  derive(promise: Promise<unknown>, chain: Promise<unknown>): Promise<unknown> {
    this.#roots.set(chain, this.#rootOf(promise))
    return chain
  }

  adopt(promise: Promise<unknown>, returned: readonly Promise<unknown>[]): Promise<unknown> {
    this.#returned.set(promise, returned)
    return promise
  }

  combine(method: Combinator, members: readonly Promise<unknown>[]): Promise<unknown> {
    // Troupe can tell when a race is decided, but follows a `Promise.all` only through its visible members.
    const followed = method === 'all' ? members.filter((member) => this.#isVisible(member)) : members
    const group = this.#group(method, followed, (winner) => {
      if (isRace(group)) this.#markLosers(members.filter((member) => member !== winner))
    })
    if (isRace(group)) this.#watchAsTroupe(group)
    if (method === 'all') this.#replaceLosers(group)
    group.promise = combine(method, members)
    this.#returned.set(group.promise, members)
    if (method === 'all')
      for (const member of members)
        member.catch(() => {
          group.hasRejected = true
          this.#markLosers(members)
        })
    return group.promise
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

  /** Gives the oldest signal that finds a wait to its oldest wait. */
  #giveSignal(): boolean {
    for (const signal of this.#signals.filter(({ taker }) => taker === undefined)) {
      const waits = [...this.#calls.values()].filter((call) => call.name === signal.name && call.state === 'open')
      const taker = waits.find((wait) => wait.takesSignal)
      if (taker !== undefined && this.#endOverdue(signal.at)) return true
      signal.taker = taker
      if (signal.taker !== waits[0]) this.occurred.add('passedOver')
      if (signal.taker === undefined) continue
      const { hasListener, groups } = signal.taker
      const waiting = groups.filter(isWaiting)
      if (!hasListener && waiting.length > 0 && waiting.every((all) => all.hasRejected)) this.occurred.add('swallowed')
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

  #giveBack(call: Call, occurrence: Occurrence): void {
    const signal = this.#signals.find(({ taker }) => taker === call)
    if (signal === undefined) return
    signal.taker = undefined
    this.occurred.add(occurrence)
  }

  #run(scope: Scope): Run {
    const call = (begin: (call: Call) => void): Promise<unknown> => {
      const made = new Call(scope)
      this.#calls.set(made.promise, made)
      this.#busyActivations.add(this.#activation)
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
      scope: lacking,
      child: lacking,
      handle: lacking,
    }
  }

  /** Follows the members until one of them decides the group. */
  #group(method: Group['method'], members: Group['members'], decided: (by: Promise<unknown>) => void): Group {
    const flags = {
      isDecided: false,
      hasRejected: false,
      seemsRejected: false,
      hasLost: false,
      seemsLost: false,
      isReplaced: false,
    }
    const group: Group = { method, members, activation: this.#activation, seen: new Set(), ...flags }
    this.#groups.push(group)
    let left = members.length
    for (const member of members) {
      this.#calls.get(member)?.groups.push(group)
      const settled = (isError: boolean): void => {
        if (group.isDecided) return
        group.seen.add(member)
        const goesOn = method === 'allSettled' || method === (isError ? 'any' : 'all')
        if (--left > 0 && goesOn) return
        group.isDecided = true
        group.lastActivation = this.#activation
        group.seemsRejected = isError
        decided(member)
      }
      member.then(
        () => settled(false),
        () => settled(true),
      )
    }
    return group
  }

  #rootOf(promise: Promise<unknown>): Promise<unknown> {
    return this.#roots.get(promise) ?? promise
  }

  /** The promises inside a loser have lost too, unless a function awaits them. */
  #markLosers(losers: readonly Promise<unknown>[]): void {
    for (const loser of losers) {
      const group = this.#groups.find(({ promise }) => promise === loser)
      if (group?.isDecided === true) continue
      if (group !== undefined) group.hasLost = true
      const root = this.#roots.get(loser)
      this.#markLosers([...(this.#returned.get(loser) ?? []), ...(root === undefined ? [] : [root])])
    }
  }

  /** A `Promise.all` seems to lose if it is incomplete when a visible member would decide the next race. */
  #watchAsTroupe(race: Group): void {
    const rivals = this.#groups.filter((group) => group.method === 'all' && this.#nextRace(group) === race)
    const decide = (): void => {
      for (const rival of rivals) if (!rival.isDecided) rival.seemsLost = true
    }
    for (const member of race.members.filter((each) => this.#isVisible(each))) {
      const state = this.#calls.get(member)?.state
      if (state === 'fulfilled' || (state === 'rejected' && race.method === 'race')) decide()
      else member.then(decide, race.method === 'race' ? decide : ignore)
    }
  }

  /** JavaScript shows Troupe only those members that are calls of `run`, or chains of them. `run.race` is hidden too. */
  #isVisible(member: Promise<unknown>): boolean {
    return this.#calls.get(this.#rootOf(member))?.isRace === false
  }

  /** The scope of the first visible member. */
  #scopeOf({ members }: Group): Scope | undefined {
    const first = members.find((member) => this.#isVisible(member))
    return first && this.#calls.get(this.#rootOf(first))?.scope
  }

  /** The race that Troupe takes for the one that a `Promise.all` is in. */
  #nextRace(all: Group): Group | undefined {
    return this.#groups
      .slice(this.#groups.indexOf(all))
      .filter((group) => isRace(group) && group.activation === all.activation)
      .find((race) => this.#scopeOf(race) === this.#scopeOf(all))
  }

  #waitsOf(group: Group): Call[] {
    return group.members.flatMap((member) => this.#calls.get(member) ?? []).filter(({ name }) => name !== undefined)
  }

  /** Rule 2. */
  #replaceLosers(next: Group): void {
    const namesOf = (group: Group): string =>
      this.#waitsOf(group)
        .map(({ name }) => String(name))
        .sort()
        .join()
    const names = namesOf(next)
    if (names === '') return
    const earlier = this.#groups.filter(
      (group) => group !== next && group.method === 'all' && !group.isReplaced && namesOf(group) === names,
    )
    // If the code goes on when a loser completes, then it seems to have read that loser.
    const losers = earlier.filter(
      (all) => all.hasRejected || (all.hasLost && !this.#busyActivations.has(all.lastActivation)),
    )
    const isShown = (all: Group): boolean =>
      all.members.length === this.#returned.get(all.promise as Promise<unknown>)?.length &&
      (all.hasRejected || all.hasLost) === (all.seemsRejected || all.seemsLost)
    if (!earlier.every(isShown)) this.occurred.add('hidden')
    for (const loser of losers) loser.isReplaced = true
    for (const wait of losers.flatMap((loser) => this.#waitsOf(loser))) {
      const listens = (group: Group): boolean => !group.isReplaced && (!group.isDecided || group.seen.has(wait.promise))
      if (!wait.hasListener && !wait.groups.some(listens)) this.#giveBack(wait, 'givenAgain')
    }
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
      this.#giveBack(call, 'putBack')
    }
    return calls.filter((call) => call.mayUndo)
  }
}

/** A running step finishes first, and is undone if it succeeds. */
async function undoInReverse(steps: readonly Call[]): Promise<void> {
  for (const { step } of steps.toReversed()) await (await step)?.()
}

function isRace({ method }: Group): boolean {
  return method === 'race' || method === 'any'
}

function isWaiting(group: Group): boolean {
  return !group.isDecided && !group.isReplaced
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
