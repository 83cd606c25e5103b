/**
 * Finds the waits that have lost a race behind a promise of the language: inside a `Promise.all` or an async function.
 * Nothing shows whether the code still awaits such a promise, so this file infers it from the order of the calls.
 *
 * The calls just before a race are its *rivals*. When another member wins, their waits stand back while the code does
 * other work. A new wait for the same signal then replaces them. Otherwise they go on, so a wrong guess only delays them.
 */

import type { Call } from './call.ts'
import type { Inbox, Unread } from './inbox.ts'

/** The waits stand back for at most so many calls, because a loop in the background never ends. */
const MOST_CALLS = 100

/** A call of `Promise.race`, `all`, `any` or `allSettled`, as far as its members are calls of the run. */
interface Combinator {
  readonly members: Set<Call>
  onValue: object
  onError: object
  /** Whether it is known to wait for all members. */
  isAll: boolean
  /** How many calls the turn had made before it. */
  readonly made: number
  /** The rivals that are open, or whose signals the code has not seen. */
  readonly rivals: Set<Call>
  /** The call with which the rivals began. */
  first?: Call
}

/** The rivals of a race that is decided, and the calls since then. */
interface Doubt {
  readonly rivals: Set<Call>
  readonly first: Call | undefined
  readonly later: Call[]
}

interface RacePorts {
  readonly open: ReadonlyMap<string, Call>
  readonly inbox: Inbox
  awaits(call: Call, isAwaited: boolean): void
}

export class Races {
  readonly #ports: RacePorts
  /** The undecided race of each member, and the race of each rival. */
  readonly #joined = new Map<Call, Combinator>()
  readonly #rivalled = new Map<Call, Combinator>()
  /** The waits whose signals go straight into a combinator, each with the signal that it has taken. */
  readonly #bare = new WeakMap<Call, Unread | undefined>()
  readonly #doubts = new Set<Doubt>()
  /** The waits that stand back, also those that newer ones have replaced. */
  readonly #back = new Set<Call>()
  /** The answered call, the new calls and the combinators of this turn. */
  #cause: Call | undefined
  readonly #made: Call[] = []
  readonly #combinators: Combinator[] = []

  constructor(ports: RacePorts) {
    this.#ports = ports
  }

  made(call: Call): void {
    this.#made.push(call)
  }

  /** The members of one combinator come one after the other, and share a function. Those of `allSettled` share none. */
  combined(call: Call, isBare: boolean, onValue: object, onError: object): void {
    const last = this.#combinators.at(-1)
    if (isBare && call.kind === 'signal') this.#bare.set(call, undefined)
    if (last?.onValue === onValue || last?.onError === onError) {
      last.members.add(call)
      last.isAll = last.onValue !== onValue
      return
    }
    const made = this.#made.length
    this.#combinators.push({ members: new Set([call]), onValue, onError, isAll: false, made, rivals: new Set() })
  }

  answered(call: Call, taken?: Unread): void {
    this.#cause = call
    if (taken !== undefined && this.#bare.has(call)) this.#bare.set(call, taken)
  }

  /** Call this when the code has made all calls of a turn. */
  endTurn(): void {
    if (this.#cause !== undefined) this.#follow(this.#cause)
    for (const doubt of this.#doubts) this.#review(doubt)
    for (const [at, race] of this.#combinators.entries()) if (!race.isAll) this.#findRivals(race, at)
    // The code can only be waiting for one of these.
    if (this.#ports.open.size === 0) for (const call of this.#back) this.#goOn(call)
    this.#cause = undefined
    this.#made.length = 0
    this.#combinators.length = 0
  }

  #follow(cause: Call): void {
    const [won, rivalled] = [this.#joined.get(cause), this.#rivalled.get(cause)]
    this.#rivalled.delete(cause)
    if (rivalled !== undefined) {
      // The code has gone on, so it may have seen the signals. An async function goes on with further rivals.
      if (this.#made.length > 0)
        for (const call of rivalled.rivals) if (!this.#isOpen(call)) rivalled.rivals.delete(call)
      for (const call of this.#made) this.#addRival(rivalled, call)
    }
    if (won === undefined) return
    for (const member of won.members) if (this.#joined.get(member) === won) this.#joined.delete(member)
    const waits = [...won.rivals].filter((call) => call.kind === 'signal' && this.#isOpen(call))
    const lost = waits.filter((call) => !this.#made.includes(call))
    if (lost.length === 0 || this.#made.length === 0) return
    for (const call of lost) {
      this.#back.add(call)
      this.#ports.awaits(call, false)
    }
    this.#doubts.add({ rivals: new Set(won.rivals), first: won.first, later: [] })
  }

  #review(doubt: Doubt): void {
    const { rivals, first, later } = doubt
    const asked = new Set(this.#made.filter(({ kind }) => kind === 'signal').map(({ name }) => name))
    for (const call of rivals) {
      if (call.kind !== 'signal' || !asked.has(call.name)) continue
      const taken = this.#bare.get(call)
      if (taken !== undefined) this.#ports.inbox.put(taken)
      this.#bare.delete(call)
      rivals.delete(call)
    }
    later.push(...this.#made)
    const isBusy = later.some((call) => this.#isOpen(call) && keepsBusy(call))
    const isLoop = later.length > MOST_CALLS || later.filter(({ kind }) => kind === 'sleep').length > 1
    const isRacing = this.#combinators.some(({ isAll }) => !isAll)
    if (isBusy && !isLoop && !isRacing) return
    this.#doubts.delete(doubt)
    // An async function that begins with a step asks for its signal only later.
    const isRepeated =
      isRacing && this.#made.some(({ kind, name }) => kind === 'step' && kind === first?.kind && name === first.name)
    if (!isRepeated) for (const call of rivals) this.#goOn(call)
  }

  /** A race with a single known member has an unknown one. Any other race may have a `Promise.all` just before it. */
  #findRivals(race: Combinator, at: number): void {
    let before = race.made - 1
    while (before >= 0 && race.members.has(this.#made[before] as Call)) before--
    const nearest = this.#made[before]
    if (nearest === undefined || this.#combinators[at + 1]?.made === race.made) return
    // The members of one `allSettled` look like combinators that have no call between them.
    const { made, isAll = false } = this.#combinators[at - 1] ?? {}
    const inner: Call[] = []
    for (let back = at - 1; back >= 0 && this.#combinators[back]?.made === made; back--)
      inner.push(...(this.#combinators[back]?.members ?? []))
    const isNested = inner.includes(nearest)
    if (race.members.size > 1 && !(isNested && isAll)) return
    for (const call of isNested ? inner : [nearest]) this.#addRival(race, call)
    race.first = nearest
    for (const member of race.members) this.#joined.set(member, race)
  }

  #addRival(race: Combinator, call: Call): void {
    this.#rivalled.get(call)?.rivals.delete(call)
    this.#rivalled.set(call, race)
    race.rivals.add(call)
  }

  #goOn(call: Call): void {
    if (this.#back.delete(call)) this.#ports.awaits(call, true)
  }

  #isOpen(call: Call): boolean {
    return this.#ports.open.has(call.key)
  }
}

/** Whether the code does not await a rival while this call is open. A listener may wait in the background for ever. */
function keepsBusy({ kind, promise }: Call): boolean {
  return kind === 'step' || (kind !== 'signal' && kind !== 'until' && promise.hasAwait)
}
