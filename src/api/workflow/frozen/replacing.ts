/** The rules of version 0.5.0: a `Promise.all` of signals replaces one with the same signals that has lost. */

import { findCallers, plainStack } from '../../../call/caller-stack.ts'
import type { HistoryRecord } from '../history/record.ts'
import type { Awaitable, Combinator, Settle } from '../replay/awaitable.ts'
import type { Call, Executor } from '../replay/call.ts'
import { isRace, Losers, openOf, type Wait, type Way, waitsOf } from '../replay/losers.ts'
import type { Signal } from '../replay/rules.ts'

interface Tracked extends Combinator {
  /** Counts the combinators of the run. */
  readonly number: number
  /** The places of the members that have not resolved. */
  readonly pending: Set<number>
  /** The combinator that the same activation has made before this one. */
  last: Tracked | undefined
  /** Whether it is a `Promise.all` that another one may replace, and whether a function has ever awaited it. */
  hasLost?: boolean
  wasAwaited?: boolean
  /** The number of the race that it has lost. Only later combinators replace it. */
  lostAt?: number
}

export class Rules050 extends Losers {
  protected override readonly made: Tracked[] = []
  /** The combinators whose last member this activation has resolved. */
  readonly #completed: Tracked[] = []
  /** Each `Promise.all` that another one may yet replace, by the names of its signals. */
  readonly #alls = new Map<string, Set<Tracked>>()
  /** The latest `Promise.all` that no function has awaited yet. */
  #spare: Tracked | undefined
  /** The waits that have taken a signal for a `Promise.all` which the code may not have read. */
  readonly #holding = new Set<Wait>()
  #hasCalled = false
  #count = 0

  override get doubtful(): Signal[] {
    const held = [...this.#holding].flatMap((wait) => (wait.promise.listeners === 0 && wait.taken?.signal) || [])
    return [...super.doubtful, ...held]
  }

  override promiseOf(call: Call, executor: Executor): Promise<unknown> {
    this.#hasCalled = true
    return super.promiseOf(call, executor)
  }

  override joined(member: Awaitable, onValue: Settle, onError: Settle, name: () => string): readonly [Settle, Settle] {
    const last = this.made.at(-1)
    const passing = super.joined(member, onValue, onError, name)
    const combinator = this.made.at(-1) as Tracked
    if (combinator !== last) Object.assign(combinator, { number: ++this.#count, pending: new Set(), last })
    combinator.pending.add(combinator.members.length - 1)
    return passing
  }

  answered(call: Call): void {
    const open = call.taken && openOf(call as Wait)
    if (open?.length === 1 && open[0]?.name === 'all') this.#holding.add(call as Wait)
  }

  /** Looks at the `Promise.all`s that are new, are asked again, or may get their last signal now. */
  look(): Promise<unknown> | undefined {
    if (this.made.length + this.#alls.size === 0) return undefined
    const next = combinatorsOf(this.ports.calls.inbox.next?.waiting[0] as Wait | undefined)
    const made = this.made.filter(isOfSignals)
    const earlier = [...new Set(made.map(namesOf))].flatMap((names) => [...(this.#alls.get(names) ?? [])])
    const alls = new Set([...next.filter(isOfSignals), ...earlier, this.#spare ?? [], ...made].flat())
    return Promise.all([...alls].map((all) => this.#look(all)))
  }

  endActivation(_record: HistoryRecord, isOver: boolean): void {
    // Only a listener of a `Promise.all` can have let the code go on in the activation that has completed it.
    const read = this.#completed.splice(0).filter(({ hasLost }) => hasLost !== true || this.#hasCalled || isOver)
    for (const wait of read.flatMap(signalsOf)) this.#holding.delete(wait)
    this.#hasCalled = false
    for (const all of this.made.splice(0).filter(isOfSignals)) this.#replace(all)
    for (const all of read.filter(isOfSignals)) this.#forget(all)
    for (const wait of isOver ? this.#holding : [])
      if (combinatorsOf(wait).every(({ pending }) => pending.size > 0)) this.#putBack(wait)
  }

  protected recordedTaker({ id, name }: Signal): Call | undefined {
    const takers = this.ports.history.takers.get(id)?.map((key) => this.ports.calls.get(key))
    return takers?.find((call) => call?.name === name)
  }

  protected override pass(combinator: Tracked, place: number, way: Way): Settle | undefined {
    const { name, pending } = combinator
    const counts = !isRace(combinator) && (way === 'onValue' || name !== 'all')
    if (counts && pending.delete(place) && pending.size === 0) this.#completed.push(combinator)
    return super.pass(combinator, place, way)
  }

  protected override settle(combinator: Tracked): void {
    const branch = branchOf(combinator)
    super.settle(combinator)
    this.#lose(combinator)
    if (!isRace(combinator)) return
    // JavaScript hides the other members of a race. So each `Promise.all` since the activation's last race counts as a member.
    for (let other = combinator.last; other !== undefined; other = other.last) {
      if (branchOf(other) !== branch) continue
      if (isRace(other)) break
      this.#lose(other, combinator)
    }
    combinator.last = undefined
  }

  #lose(all: Tracked, race: Tracked = all): void {
    if (all.name !== 'all' || all.pending.size === 0) return
    all.hasLost = true
    all.lostAt ??= race.number
  }

  /** A `Promise.all` has lost if a function awaited it earlier, and none awaits it now. */
  async #look(all: Tracked): Promise<void> {
    const [place = -1] = all.isSettled ? [] : all.pending
    const resolve = all.members[place]?.onValue
    if (this.#spare === all) this.#spare = undefined
    if (resolve === undefined) return
    const isNeeded = await isAwaited(resolve)
    all.hasLost = !isNeeded && (all.hasLost === true || all.wasAwaited === true)
    all.wasAwaited ||= isNeeded
    if (!all.wasAwaited && !all.hasLost) this.#spare = all
  }

  #replace(all: Tracked): void {
    const alls = this.#alls.get(namesOf(all)) ?? new Set()
    const losers = [...alls].filter(({ hasLost, lostAt = 0 }) => hasLost && lostAt < all.number)
    this.#alls.set(namesOf(all), alls.add(all))
    for (const loser of losers) {
      alls.delete(loser)
      loser.isSettled = true
      for (const wait of signalsOf(loser).filter((each) => openOf(each)?.length === 0)) {
        this.ports.calls.mute(wait)
        this.#putBack(wait)
      }
    }
  }

  #forget(all: Tracked): void {
    const alls = this.#alls.get(namesOf(all))
    if (alls?.delete(all) === true && alls.size === 0) this.#alls.delete(namesOf(all))
  }

  #putBack(wait: Wait): void {
    if (this.#holding.delete(wait) && wait.promise.listeners === 0) this.ports.calls.putBack(wait)
  }
}

function combinatorsOf(wait: Wait | undefined): readonly Tracked[] {
  return (wait?.promise.combinators ?? []) as Tracked[]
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
 * Resolves with whether a function awaits a pending promise, directly or through pending promises. V8 follows only
 * promises with exactly one handler, so false may also mean "unknown".
 *
 * @param resolve as in `findCallers`. It may also be an unused function that `Promise.all` has passed to a member.
 */
function isAwaited(resolve: (value: never) => unknown): Promise<boolean> {
  const read = (running: () => unknown): string[] => plainStack(running, 32).split('\n')
  const isOfFunction = (frame: string): boolean => / at async (?!Promise\.\w+ \(index)/.test(frame)
  return new Promise((found) => findCallers(resolve, (frames) => found(frames.some(isOfFunction)), read))
}
