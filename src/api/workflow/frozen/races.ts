/**
 * Finds the waits that have lost a race behind a promise of the language: inside a `Promise.all` or an async function.
 * Nothing shows whether the code still awaits such a promise, so this file infers it from the order of the calls.
 *
 * The calls just before a race are its *rivals*. When another member wins, their waits stand back while the code does
 * other work. A new wait for the same signal then replaces them. Otherwise they go on. A wrong guess delays a signal, so
 * only two shapes count: a race after a `Promise.all`, and a race whose only known member is a sleep. A wait that an
 * async function awaits never stands back, because the function may act on its signal.
 */

import type { Unread } from '../replay/call.ts'
import type { Inbox } from '../replay/inbox.ts'
import type { FrozenCall as Call } from './awaitable.ts'
import type { HeldSignals } from './held.ts'

/** The waits stand back for at most so many calls, because a loop in the background never ends. */
const MOST_CALLS = 100

/** A call of `Promise.race`, `all`, `any` or `allSettled`, as far as its members are calls of the run. */
interface Combinator {
  readonly members: Set<Call>
  onValue: object
  onError: object
  /** Whether it is known to wait for all members. */
  isAll: boolean
  /** How many calls the activation had made before it. */
  readonly made: number
  readonly rivals: Set<Call>
  /** Earlier waits of the activation, which may belong to further async functions in the race, or to listeners. */
  others?: readonly Call[]
}

/** The rivals of a race that is decided, and the calls since then. */
interface Doubt {
  readonly rivals: Set<Call>
  readonly later: Call[]
}

interface RacePorts {
  readonly open: ReadonlyMap<string, Pick<Call, 'isWait' | 'until'>>
  readonly held: HeldSignals
  readonly inbox: Inbox
  made(): readonly Call[]
  awaits(call: Call, isAwaited: boolean): void
}

export class Races {
  readonly #ports: RacePorts
  /** The undecided race of each member, and the race of each rival. */
  readonly #joined = new WeakMap<Call, Combinator>()
  readonly #rivalled = new WeakMap<Call, Combinator>()
  readonly #doubts = new Set<Doubt>()
  /** The waits that stand back, also those that newer ones have replaced. */
  readonly #back = new Set<Call>()
  /** The answered call and the combinators of this activation. */
  #cause: Call | undefined
  #taken: Unread | undefined
  readonly #combinators: Combinator[] = []

  constructor(ports: RacePorts) {
    this.#ports = ports
  }

  /** The members of one combinator come one after the other, and share a function. Those of `allSettled` share none. */
  combined(call: Call, onValue: object, onError: object): void {
    const last = this.#combinators.at(-1)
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
    this.#taken = taken
  }

  /**
   * Call this when the code has made all calls of an activation.
   *
   * @param isFormer whether version 0.3.0 has executed the activation, in which no wait stood back
   */
  endActivation(hasCodeEnded: boolean, isFormer: boolean): void {
    const { held } = this.#ports
    const cause = this.#cause
    if (cause !== undefined) held.answered(cause, this.#taken, hasCodeEnded || this.#made.length > 0)
    if (cause !== undefined && !isFormer) this.#follow(cause)
    for (const doubt of this.#doubts) this.#review(doubt)
    held.giveBack(hasCodeEnded ? undefined : this.#made)
    for (const [at, combinator] of this.#combinators.entries())
      if (combinator.isAll)
        held.group(
          [...combinator.members].filter((call) => this.#isOpen(call)),
          false,
        )
      else this.#findRivals(combinator, at)
    this.#cause = undefined
    this.#combinators.length = 0
  }

  /** Lets the replaced waits go on if only signals can continue the code. Returns whether there were any. */
  revive(): boolean {
    const { open, inbox } = this.#ports
    if (this.#back.size === 0 || (open.size > 0 && inbox.counts.size === 0)) return false
    for (const { isWait, until } of open.values()) if (!isWait || until < Number.POSITIVE_INFINITY) return false
    const revived = [...this.#back].filter(({ name }) => open.size === 0 || inbox.counts.has(name))
    for (const call of revived) this.#goOn(call)
    return revived.length > 0
  }

  #follow(cause: Call): void {
    const [won, rivalled] = [this.#joined.get(cause), this.#rivalled.get(cause)]
    // An async function goes on with further rivals.
    if (this.#made.length > 0 && rivalled?.rivals.delete(cause) === true)
      for (const call of this.#made) this.#addRival(rivalled, call)
    if (won === undefined) return
    for (const member of won.members) if (this.#joined.get(member) === won) this.#joined.delete(member)
    for (const call of [...won.rivals, ...(won.others ?? [])]) this.#ports.held.lost.add(call)
    const waits = [...won.rivals].filter(
      (call) => call.kind === 'signal' && this.#isOpen(call) && !call.promise.hasAwait,
    )
    if (this.#made.length === 0) return
    for (const call of waits) {
      this.#back.add(call)
      this.#ports.awaits(call, false)
    }
    if (waits.length > 0) this.#doubts.add({ rivals: new Set(waits), later: [] })
  }

  #review(doubt: Doubt): void {
    const { rivals, later } = doubt
    const asked = new Set(this.#made.filter(({ kind }) => kind === 'signal').map(({ name }) => name))
    for (const call of rivals) if (asked.has(call.name)) rivals.delete(call)
    later.push(...this.#made)
    const isBusy = later.some((call) => this.#isOpen(call) && keepsBusy(call))
    const isLoop = later.length > MOST_CALLS || later.filter(({ kind }) => kind === 'sleep').length > 1
    const isRacing = this.#combinators.some(({ isAll }) => !isAll)
    if (isBusy && !isLoop && !isRacing) return
    this.#doubts.delete(doubt)
    for (const call of rivals) this.#goOn(call)
  }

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
    const [only, second] = race.members
    // A `Promise.all` with one member looks like a race.
    const isRace = second !== undefined || only?.isWait === true
    const isTimed = second === undefined && only?.kind === 'sleep'
    if (!isTimed && !(isRace && isNested && isAll)) return
    if (isNested && this.#combinators[at - 1]?.members.size === 1)
      this.#ports.held.group(
        inner.filter((call) => this.#isOpen(call)),
        true,
      )
    if (!isNested) race.others = this.#made.slice(made ?? 0, before).filter(({ promise }) => promise.uses > 0)
    for (const call of isNested ? inner : [nearest]) this.#addRival(race, call)
    for (const member of race.members) this.#joined.set(member, race)
  }

  #addRival(race: Combinator, call: Call): void {
    if (call.promise.hasListener) return
    this.#rivalled.get(call)?.rivals.delete(call)
    this.#rivalled.set(call, race)
    race.rivals.add(call)
  }

  #goOn(call: Call): void {
    if (this.#back.delete(call)) this.#ports.awaits(call, true)
  }

  get #made(): readonly Call[] {
    return this.#ports.made()
  }

  #isOpen(call: Call): boolean {
    return this.#ports.open.has(call.key)
  }
}

/** Whether the code does not await a rival while this call is open. A listener may wait in the background for ever. */
function keepsBusy({ kind, promise }: Call): boolean {
  return kind === 'step' || (kind !== 'signal' && kind !== 'until' && promise.hasAwait)
}
