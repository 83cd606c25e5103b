/**
 * The rules of new runs. A signal goes to the oldest wait, as it would in plain JavaScript, with two exceptions:
 *
 * 1. A wait takes no signal while it has no listener, and all combinators that have it as a member have settled.
 * 2. A `Promise.all` of signals replaces one with the same signals that has lost.
 */

import { isAwaited } from '../../../call/caller-stack.ts'
import type { HistoryRecord } from '../history/record.ts'
import { Awaitable, type Combinator, type Settle, type Watcher } from './awaitable.ts'
import { Call, type Executor } from './call.ts'
import type { RulePorts, Rules, Signal } from './rules.ts'

type Wait = Call & { readonly promise: Awaitable }

export class Losers implements Rules, Watcher {
  readonly #ports: RulePorts
  /** The combinators that this activation has made, and those whose last member it has resolved. */
  readonly #made: Combinator[] = []
  readonly #completed: Combinator[] = []
  /** Each `Promise.all` that another one may yet replace, by the names of its signals. */
  readonly #alls = new Map<string, Set<Combinator>>()
  /** The latest `Promise.all` that no function has awaited yet. */
  #spare: Combinator | undefined
  /** The waits that have taken a signal for a `Promise.all` which the code may not have read. */
  readonly #holding = new Set<Wait>()
  readonly #earlier: Signal[] = []
  #hasCalled = false
  #count = 0

  constructor(ports: RulePorts) {
    this.#ports = ports
  }

  get doubtful(): Signal[] {
    const held = [...this.#holding].flatMap((wait) => (wait.promise.listeners === 0 && wait.taken?.signal) || [])
    return [...this.#earlier, ...held]
  }

  doubt(signal: Signal): void {
    this.#earlier.push(signal)
  }

  get held(): string[] {
    return this.doubtful.map(({ name }) => name)
  }

  promiseOf(call: Call, executor: Executor): Promise<unknown> {
    this.#hasCalled = true
    return new Awaitable(executor).watch(call, this)
  }

  used(call: Call): void {
    this.#ports.calls.reopen(call)
  }

  joined(member: Awaitable, onValue: Settle, onError: Settle, name: () => string): readonly [Settle, Settle] {
    const last = this.#made.at(-1)
    const first = last?.members[0]
    const isLast = last !== undefined && (first?.onValue === onValue || first?.onError === onError)
    const combinator: Combinator = isLast
      ? last
      : { name: name(), number: ++this.#count, members: [], pending: new Set(), last }
    // The functions that two members share identify the combinator, even if the stack has an unknown format.
    if (isLast) combinator.name = first?.onError !== onError ? 'any' : first.onValue === onValue ? 'race' : 'all'
    else this.#made.push(combinator)
    const place = combinator.members.push({ promise: member, onValue, onError }) - 1
    combinator.pending.add(place)
    member.combinators.push(combinator)
    return [this.#passing(combinator, place, 'onValue'), this.#passing(combinator, place, 'onError')]
  }

  #passing(combinator: Combinator, place: number, way: 'onValue' | 'onError'): Settle {
    return (outcome) => {
      const { name, members, pending } = combinator
      if (way === 'onValue' ? isRace(combinator) : name === 'race' || name === 'all') this.#settle(combinator)
      else if (!isRace(combinator) && pending.delete(place) && pending.size === 0) this.#completed.push(combinator)
      return members[place]?.[way](outcome)
    }
  }

  takerOf(signal: Signal, value: unknown, waiting: readonly Call[]): Call | undefined {
    const { calls, history } = this.#ports
    const oldest = waiting.reduce((one, other) => (one.count < other.count ? one : other)) as Wait
    const takers = history.takers.get(signal.id)?.map((key) => calls.get(key))
    const recorded = takers?.find((call) => call?.name === signal.name)
    const open = openOf(oldest)
    const isRaced = open?.every(isRace) === true
    if (isRaced && ((recorded ?? oldest) !== oldest || !open.some((race) => wins(race, value)))) {
      calls.setAside(oldest)
      return undefined
    }
    if (waiting.length > 1 && oldest.promise.isOutrun)
      this.#ports.warn(
        `signal '${signal.name}' has gone to an older wait, whose \`then\` has lost a race: use \`run.race\``,
      )
    this.#ports.owe({ type: 'took', call: (recorded ?? oldest).key, id: signal.id })
    return recorded ?? oldest
  }

  answered(call: Call): void {
    const open = call.taken && openOf(call as Wait)
    if (open?.length === 1 && open[0]?.name === 'all') this.#holding.add(call as Wait)
  }

  /** Looks at the `Promise.all`s that are new, are asked again, or may get their last signal now. */
  look(): Promise<unknown> | undefined {
    if (this.#made.length + this.#alls.size === 0) return undefined
    const next = (this.#ports.calls.inbox.next?.waiting[0] as Wait | undefined)?.promise.combinators ?? []
    const made = this.#made.filter(isOfSignals)
    const earlier = [...new Set(made.map(namesOf))].flatMap((names) => [...(this.#alls.get(names) ?? [])])
    const alls = new Set([...next.filter(isOfSignals), ...earlier, this.#spare ?? [], ...made].flat())
    return Promise.all([...alls].map((all) => this.#look(all)))
  }

  endActivation(_record: HistoryRecord, isOver: boolean): void {
    // Only a listener of a `Promise.all` can have let the code go on in the activation that has completed it.
    const read = this.#completed.splice(0).filter(({ hasLost }) => hasLost !== true || this.#hasCalled || isOver)
    for (const wait of read.flatMap(signalsOf)) this.#holding.delete(wait)
    this.#hasCalled = false
    for (const all of this.#made.splice(0).filter(isOfSignals)) this.#replace(all)
    for (const all of read.filter(isOfSignals)) this.#forget(all)
    for (const wait of isOver ? this.#holding : [])
      if (wait.promise.combinators.every(({ pending }) => pending.size > 0)) this.#putBack(wait)
  }

  #settle(combinator: Combinator): void {
    if (combinator.isSettled) return
    combinator.isSettled = true
    for (const wait of waitsOf(combinator)) if (openOf(wait)?.length === 0) this.#ports.calls.setAside(wait)
    this.#lose(combinator)
    if (!isRace(combinator)) return
    for (const { promise } of combinator.members)
      if (promise.listeners === 0 && promise.source?.promise !== promise)
        (promise.source as Wait).promise.isOutrun = true
    // JavaScript hides the other members of a race. So each `Promise.all` since the activation's last race counts as a member.
    for (let other = combinator.last; other !== undefined; other = other.last) {
      if (branchOf(other) !== branchOf(combinator)) continue
      if (isRace(other)) break
      this.#lose(other, combinator)
    }
    Object.assign(combinator, { members: [], last: undefined })
  }

  #lose(all: Combinator, race: Combinator = all): void {
    if (all.name !== 'all' || all.pending.size === 0) return
    all.hasLost = true
    all.lostAt ??= race.number
  }

  /** A `Promise.all` has lost if a function awaited it earlier, and none awaits it now. */
  async #look(all: Combinator): Promise<void> {
    const [place = -1] = all.isSettled ? [] : all.pending
    const resolve = all.members[place]?.onValue
    if (this.#spare === all) this.#spare = undefined
    if (resolve === undefined) return
    const isNeeded = await isAwaited(resolve)
    all.hasLost = !isNeeded && (all.hasLost === true || all.wasAwaited === true)
    all.wasAwaited ||= isNeeded
    if (!all.wasAwaited && !all.hasLost) this.#spare = all
  }

  #replace(all: Combinator): void {
    const alls = this.#alls.get(namesOf(all)) ?? new Set()
    const losers = [...alls].filter(({ hasLost, lostAt = 0 }) => hasLost && lostAt < all.number)
    this.#alls.set(namesOf(all), alls.add(all))
    for (const loser of losers) {
      alls.delete(loser)
      loser.isSettled = true
      for (const wait of signalsOf(loser).filter((each) => openOf(each)?.length === 0)) {
        this.#ports.calls.mute(wait)
        this.#putBack(wait)
      }
    }
  }

  #forget(all: Combinator): void {
    const alls = this.#alls.get(namesOf(all))
    if (alls?.delete(all) === true && alls.size === 0) this.#alls.delete(namesOf(all))
  }

  #putBack(wait: Wait): void {
    if (this.#holding.delete(wait) && wait.promise.listeners === 0) this.#ports.calls.putBack(wait)
  }
}

function isRace({ name }: Combinator): boolean {
  return name === 'race' || name === 'any'
}

/** Returns the combinators that may still use a wait; undefined if it has a listener, or may get its first one. */
function openOf({ promise: { listeners, combinators } }: Wait): Combinator[] | undefined {
  return listeners > 0 || combinators.length === 0 ? undefined : combinators.filter(({ isSettled }) => !isSettled)
}

/** The waits that are members themselves. */
function waitsOf({ members }: Combinator): Wait[] {
  return members.flatMap(({ promise }) => (Call.of(promise)?.isWait ? promise.source : [])) as Wait[]
}

/** The function of a `run.race` to which a combinator belongs. The race inside `run.race` has one of its own. */
function branchOf({ members }: Combinator): unknown {
  return members[0]?.promise.source?.scope.path.find(({ onLoss }) => onLoss !== undefined)
}

function signalsOf(all: Combinator): Wait[] {
  return waitsOf(all).filter(({ kind }) => kind === 'signal')
}

function isOfSignals(all: Combinator): boolean {
  return all.name === 'all' && signalsOf(all).length > 0
}

function namesOf(all: Combinator): string {
  return JSON.stringify(
    signalsOf(all)
      .map(({ name }) => name)
      .sort(),
  )
}

/**
 * Lets a value win a race, unless a member that is no call of the run has won it. The resolving function of a promise
 * reads `then` at once, but only if the promise is not resolved yet.
 */
function wins({ members: [first] }: Combinator, value: unknown): boolean {
  let isOpen = false
  const then = (resolve: Settle): unknown => resolve(value)
  const get = (): typeof then => {
    isOpen = true
    return then
  }
  first?.onValue(Object.defineProperty({}, 'then', { get }))
  return isOpen
}
