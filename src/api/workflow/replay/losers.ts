/**
 * Gives a signal to the oldest wait, as plain JavaScript would, with one exception: a wait takes no signal while it has no
 * listener, and all combinators that have it as a member have settled.
 */

import type { HistoryRecord } from '../history/record.ts'
import { Awaitable, type Combinator, type Settle, type Watcher } from './awaitable.ts'
import { Call, type Executor } from './call.ts'
import type { RulePorts, Rules, Signal } from './rules.ts'

export type Wait = Call & { readonly promise: Awaitable }
export type Way = 'onValue' | 'onError'

export abstract class Losers implements Rules, Watcher {
  protected readonly ports: RulePorts
  /** The combinators that this activation has made. */
  protected readonly made: Combinator[] = []
  readonly #earlier: Signal[] = []

  constructor(ports: RulePorts) {
    this.ports = ports
  }

  get doubtful(): Signal[] {
    return this.#earlier
  }

  doubt(signal: Signal): void {
    this.#earlier.push(signal)
  }

  get held(): string[] {
    return this.doubtful.map(({ name }) => name)
  }

  promiseOf(call: Call, executor: Executor): Promise<unknown> {
    return new Awaitable(executor).watch(call, this)
  }

  used(call: Call): void {
    this.ports.calls.reopen(call)
  }

  joined(member: Awaitable, onValue: Settle, onError: Settle, name: () => string): readonly [Settle, Settle] {
    const last = this.made.at(-1)
    const first = last?.members[0]
    const isLast = last !== undefined && (first?.onValue === onValue || first?.onError === onError)
    const combinator: Combinator = isLast ? last : { name: name(), members: [] }
    // The functions that two members share identify the combinator, even if the stack has an unknown format.
    if (isLast) combinator.name = first?.onError !== onError ? 'any' : first.onValue === onValue ? 'race' : 'all'
    else this.made.push(combinator)
    const place = combinator.members.push({ promise: member, onValue, onError }) - 1
    member.combinators.push(combinator)
    const passing = (way: Way) => (outcome: unknown) => this.pass(combinator, place, way)?.(outcome)
    return [passing('onValue'), passing('onError')]
  }

  takerOf(signal: Signal, value: unknown, waiting: readonly Call[]): Call | undefined {
    const oldest = waiting.reduce((one, other) => (one.count < other.count ? one : other)) as Wait
    const taker = this.recordedTaker(signal, waiting) ?? oldest
    const open = openOf(oldest)
    if (open?.every(isRace) === true && (taker !== oldest || !open.some((race) => wins(race, value)))) {
      this.ports.calls.setAside(oldest)
      return undefined
    }
    this.ports.owe({ type: 'took', call: taker.key, id: signal.id })
    return taker
  }

  abstract endActivation(record: HistoryRecord, isOver: boolean): void

  /** Returns the wait to which the history gives a signal. */
  protected abstract recordedTaker(signal: Signal, waiting: readonly Call[]): Call | undefined

  /** Notes the outcome of a member, and returns the function of the combinator that takes it. */
  protected pass(combinator: Combinator, place: number, way: Way): Settle | undefined {
    const { name, members, isSettled } = combinator
    const decides = way === 'onValue' ? isRace(combinator) : name === 'race' || name === 'all'
    if (decides && !isSettled) this.settle(combinator)
    return members[place]?.[way]
  }

  protected settle(combinator: Combinator): void {
    combinator.isSettled = true
    for (const wait of waitsOf(combinator)) if (openOf(wait)?.length === 0) this.ports.calls.setAside(wait)
    if (isRace(combinator)) combinator.members = []
  }
}

export function isRace({ name }: Combinator): boolean {
  return name === 'race' || name === 'any'
}

/** Returns the combinators that may still use a wait; undefined if it has a listener, or may get its first one. */
export function openOf({ promise: { listeners, combinators } }: Wait): Combinator[] | undefined {
  return listeners > 0 || combinators.length === 0 ? undefined : combinators.filter(({ isSettled }) => !isSettled)
}

/** The waits that are members themselves. */
export function waitsOf({ members }: Combinator): Wait[] {
  return members.flatMap(({ promise }) => (Call.of(promise)?.isWait ? promise.source : [])) as Wait[]
}

/**
 * Lets a value win a race, unless a member that is no call of the run has won it. The resolving function of a promise
 * reads `then` at once, but only if the promise is not resolved yet.
 */
export function wins({ members: [first] }: Combinator, value: unknown): boolean {
  let isOpen = false
  const then = (resolve: Settle): unknown => resolve(value)
  const get = (): typeof then => {
    isOpen = true
    return then
  }
  first?.onValue(Object.defineProperty({}, 'then', { get }))
  return isOpen
}
