/** Makes random programs. It leaves out what the manual leaves open, and each such place says so. */

import { pick, SeededRandom } from '../../../../../src/base/random.ts'
import {
  type Expression,
  FIRST_SLOT,
  type Happening,
  type Member,
  MOVE_SLOT,
  NAMES,
  NUDGE,
  PERIOD,
  type Program,
  type Statement,
  type Step,
} from './program.ts'

/** The version whose calls a program may use. */
export type Dialect = '0.3.0' | '0.4.0' | '0.5.0' | 'today'

/** Where a piece of code is. */
interface Place {
  /** How many more levels the code may nest. */
  readonly depth: number
  /** How often the loops around the code execute it. */
  readonly rounds: number
  readonly variables: readonly number[]
  /** Whether the code is in a function of `run.race`. */
  readonly isRacing: boolean
  /** Whether a combinator in that function may get the code's promise. */
  readonly isCombined?: boolean
}

export function generate(seed: number, dialect: Dialect): Program {
  return new Generator(seed, dialect).program()
}

class Generator {
  readonly #random: SeededRandom
  readonly #dialect: Dialect
  readonly #names: readonly string[]
  /** The names that most `Promise.all` of this program ask for, so that they compete. */
  readonly #approvers: readonly string[]
  /** The share of the waits that have a scope of their own. Without scopes, most programs of today pause early. */
  readonly #scoped: number
  #ids = 0
  #slot = FIRST_SLOT

  constructor(seed: number, dialect: Dialect) {
    this.#random = new SeededRandom(seed)
    this.#dialect = dialect
    this.#names = NAMES.slice(0, this.#between(2, 3))
    this.#approvers = this.#chance(0.7) ? this.#names : this.#some(1, 3, () => this.#name())
    this.#scoped = dialect === 'today' ? pick(this.#random, [0, 0, 0.6, 0.9, 1]) : 0
  }

  program(): Program {
    const place = { depth: this.#between(2, 4), rounds: 1, variables: [], isRacing: false }
    const body = this.#block(place, 2, 5)
    const span = this.#between(4, 20)
    const moment = (): number => this.#random.below(span) * PERIOD
    const times = this.#some(3, 16, (at) => moment() + 2 * at + 2).sort((a, b) => a - b)
    const happenings = times.map((at, count): Happening => {
      const name = this.#name()
      return { kind: 'signal', at, name, value: `${name}${count}` }
    })
    const program: Program = { body, happenings, readsInScope: this.#scoped > 0 }
    if (this.#dialect !== 'today') this.#addLifetime(program, moment)
    else if (this.#chance(0.4))
      for (const at of new Set(this.#some(1, 3, moment))) happenings.push({ kind: 'move', at: at + MOVE_SLOT })
    happenings.sort((a, b) => a.at - b.at)
    return program
  }

  /** Adds two moves for upgrades, and what only a released version can judge. */
  #addLifetime(program: Program, moment: () => number): void {
    const { happenings } = program
    const first = moment() + MOVE_SLOT
    const second = first + this.#between(3, 5) * PERIOD
    happenings.push({ kind: 'signal', at: second - MOVE_SLOT + 45, name: NUDGE, value: NUDGE })
    for (const at of [first, second])
      happenings.push({ kind: 'move', at, downtime: pick(this.#random, [0, 0, 0, PERIOD, 2 * PERIOD]) })
    if (this.#chance(0.2))
      happenings.push({ kind: 'cancel', at: first + this.#between(0, 4) * PERIOD - MOVE_SLOT + 40 })
    if (this.#chance(0.1)) program.deadline = moment() + PERIOD + 950
    if (this.#chance(0.6)) program.ending = pick(this.#random, ['return', 'throw', 'continueAsNew'])
    if (this.#dialect === '0.3.0' || this.#chance(0.7)) return
    program.handler = this.#expression({ depth: 1, rounds: 3, variables: [], isRacing: false })
    happenings.push(...this.#some(1, 3, (at): Happening => ({ kind: 'update', at: moment() + 2 * at + 1 })))
  }

  #block(outer: Place, least: number, most: number): Statement[] {
    let place = outer
    return this.#some(least, most, () => {
      const statements = this.#statements(place)
      const [first] = statements
      if (statements.length === 1 && first?.kind === 'const')
        place = { ...place, variables: [...place.variables, first.id] }
      return statements
    }).flat()
  }

  #statements(place: Place): Statement[] {
    const mayLoop = place.depth > 1 && place.rounds <= 3
    return this.#choose<Statement[]>(
      [8, () => [this.#await(this.#expression(place))]],
      [3, () => [{ kind: 'const', id: ++this.#ids, of: this.#signal() }]],
      [2, () => [{ kind: 'const', id: ++this.#ids, of: this.#expression(combined(place)) }]],
      [1, () => [{ kind: 'const', id: ++this.#ids, of: this.#chain(combined(place)) }]],
      [mayLoop ? 2 : 0, () => [this.#loop(place, (inner) => this.#block(inner, 1, 2))]],
      [mayLoop ? 2 : 0, () => [this.#loop(place, (inner) => this.#approval(inner))]],
      [mayLoop && this.#mayRace(place) ? 1 : 0, () => this.#racedAgain(place)],
    )
  }

  #await(of: Expression): Statement {
    return { kind: 'await', site: ++this.#ids, of }
  }

  #loop(place: Place, body: (place: Place) => Statement[]): Statement {
    const times = this.#between(2, 3)
    return { kind: 'loop', times, body: body({ ...deeper(place), rounds: place.rounds * times }) }
  }

  /** A round that asks several approvers, and gives up after a while. */
  #approval(place: Place): Statement[] {
    const all = this.#approvals(place)
    const limit = this.#chance(0.7) ? this.#sleep() : this.#expression(combined(deeper(place)))
    const members = this.#chance(0.8) ? [all, limit] : [limit, all]
    const method = pick(this.#random, ['race', 'race', 'any'] as const)
    const asked: Expression = this.#chance(0.7) ? { kind: 'combine', method, members } : all
    // The history then depends on the outcome of the round.
    const sign: Expression = { kind: 'chain', site: ++this.#ids, method: 'then', of: asked, next: this.#step(place) }
    return [this.#await(this.#chance(0.4) ? sign : asked), ...this.#block(deeper(place), 0, 1)]
  }

  #approvals(place: Place): Expression {
    const members = this.#approvers.map((name) => this.#signal(name))
    if (this.#chance(0.2)) members.reverse()
    if (this.#chance(0.15)) members.push(this.#expression(combined(deeper(place))))
    return { kind: 'combine', method: 'all', members }
  }

  /**
   * A wait that is in `run.race` again and again. The manual does not say how many microtasks that race takes, so no
   * other code shares the wait.
   */
  #racedAgain(place: Place): Statement[] {
    const id = ++this.#ids
    const wait: Expression = { kind: 'variable', id }
    const round = (inner: Place): Statement[] => {
      const members: Member[] = [this.#chance(0.8) ? { of: wait } : { of: wait, isFunction: true }, this.#member(inner)]
      if (this.#chance(0.5)) members.reverse()
      return [this.#await({ kind: 'race', members }), ...this.#some(0, 1, () => this.#await(this.#call(inner)))]
    }
    const of = this.#chance(0.8) ? this.#signal() : this.#sleep()
    return [{ kind: 'const', id, of }, this.#loop(place, round), ...this.#some(0, 1, () => this.#await(wait))]
  }

  #expression(place: Place): Expression {
    const nests = place.depth > 0 ? 1 : 0
    const inner = deeper(place)
    return this.#choose<Expression>(
      [6, () => this.#call(place)],
      [place.variables.length > 0 ? 4 : 0, () => ({ kind: 'variable', id: pick(this.#random, place.variables) })],
      [2 * nests, () => this.#chain(place)],
      [6 * nests, () => this.#combination(combined(inner))],
      [nests, () => this.#approvals(place)],
      [2 * nests, () => this.#helper(inner)],
      [this.#mayRace(place) ? 4 * nests : 0, () => this.#race(inner)],
      [this.#dialect === '0.4.0' || this.#dialect === '0.5.0' ? nests : 0, () => this.#scope(inner)],
    )
  }

  /** In a cancelled function, the manual does not say whether an inner `run.race` or another call rejects first. */
  #mayRace(place: Place): boolean {
    return (this.#dialect === 'today' || this.#dialect === '0.5.0') && !place.isCombined
  }

  #combination(place: Place): Expression {
    const method = pick(this.#random, ['race', 'race', 'race', 'any', 'all', 'allSettled'] as const)
    const count = this.#chance(0.05) ? 1 : this.#between(2, 3)
    return { kind: 'combine', method, members: this.#some(count, count, () => this.#expression(place)) }
  }

  #chain(place: Place): Expression {
    const method = pick(this.#random, ['then', 'then', 'then', 'catch', 'finally'] as const)
    const of = this.#expression(deeper(place))
    const next = this.#chance(0.3) && { next: this.#expression(deeper(place)) }
    return { kind: 'chain', site: ++this.#ids, method, of, ...next }
  }

  #helper(place: Place, first: readonly Statement[] = []): Expression {
    const body = [...first, ...this.#block(place, 1 - first.length, 2)].map((statement) =>
      statement.kind === 'await' && this.#chance(0.6) ? { ...statement, throws: true as const } : statement,
    )
    if (this.#chance(0.3)) body.push({ kind: 'return', of: this.#expression(place) })
    return { kind: 'helper', body }
  }

  #scope(place: Place): Expression {
    return { kind: 'scope', of: this.#helper(place), cancelAfter: this.#call(place) }
  }

  /** The manual gives no order to the `undo` steps of several losers, so at most one member has any. */
  #race(place: Place): Expression {
    if (!place.isRacing && this.#chance(0.07))
      return { kind: 'race', members: [{ of: this.#step(place, true) }, { of: this.#sleep(1) }] }
    const members = this.#some(2, 3, () => this.#member(place))
    if (!place.isRacing && this.#chance(0.25)) members[this.#random.below(2)] = this.#saga(place)
    return { kind: 'race', members }
  }

  /** A member shares no variable with other code, because the manual does not say how many microtasks the race takes. */
  #member(outer: Place): Member {
    if (this.#chance(0.45)) return { of: this.#call(outer) }
    const place = { ...outer, variables: [], isRacing: true }
    const of = this.#choose<Expression>(
      [1, () => this.#call(place)],
      [2, () => this.#approvals(place)],
      [1, () => this.#expression(place)],
      [3, () => this.#helper(place, [this.#await(this.#call(place))])],
    )
    return { isFunction: true, of }
  }

  /**
   * A function with steps to undo. A step that is cancelled in the millisecond of its call may or may not execute. So
   * each of them follows another step, whose end ties with nothing.
   */
  #saga(place: Place): Member {
    const steps = [this.#step(place, false), ...this.#some(1, 2, () => this.#step(place, true))]
    const calls = [...this.#some(0, 1, () => this.#signal()), ...steps, this.#signal()]
    const body = calls.map((of): Statement => ({ kind: 'await', site: ++this.#ids, of, throws: true }))
    return { isFunction: true, of: { kind: 'helper', body } }
  }

  #call(place: Place): Expression {
    return this.#choose<Expression>(
      [10, () => this.#signal()],
      [5, () => this.#sleep()],
      [4, () => this.#step(place)],
      [this.#dialect === '0.3.0' ? 0 : 1, () => this.#until()],
    )
  }

  #signal(name = this.#name()): Expression {
    const scoped = this.#scoped > 0 && this.#chance(this.#scoped) && { scoped: true as const }
    if (this.#chance(0.55)) return { kind: 'signal', name, ...scoped }
    const otherwise = this.#dialect !== '0.3.0' && this.#chance(0.4) && { otherwise: true as const }
    return { kind: 'signal', name, timeout: this.#timeout(), ...otherwise, ...scoped }
  }

  #sleep(least = this.#chance(0.1) ? 0 : 1): Expression {
    return { kind: 'sleep', duration: this.#between(least, 3) * PERIOD }
  }

  /** The manual gives no order to a condition and a stored signal, so only a released version can judge conditions. */
  #until(): Expression {
    const lines = this.#dialect !== 'today' && { lines: this.#between(1, 10) }
    return { kind: 'until', timeout: this.#timeout(), ...lines }
  }

  #step(place: Place, hasUndo = this.#dialect !== 'today' && this.#chance(0.5)): Expression {
    const slot = this.#slot
    if (slot + 2 * place.rounds >= MOVE_SLOT) return this.#sleep(1)
    this.#slot += 2 * place.rounds
    const step: Step = { kind: 'step', slot, periods: this.#between(1, 2) }
    if (this.#chance(0.2)) step.fails = true
    if (hasUndo) step.undo = true
    if (this.#dialect !== 'today' && this.#chance(0.35))
      step[pick(this.#random, ['retries', 'uncancellable', 'child'])] = true
    return step
  }

  #timeout(): number {
    const least = this.#dialect === '0.3.0' ? 1 : this.#dialect === '0.4.0' ? 0 : -1
    return this.#between(this.#chance(0.3) ? least : 1, 4) * PERIOD
  }

  #name(): string {
    return pick(this.#random, this.#names)
  }

  #chance(share: number): boolean {
    return this.#random.next() < share
  }

  #between(least: number, most: number): number {
    return least + this.#random.below(most - least + 1)
  }

  #some<Item>(least: number, most: number, make: (at: number) => Item): Item[] {
    return Array.from({ length: this.#between(least, most) }, (_, at) => make(at))
  }

  #choose<Item>(...choices: readonly [weight: number, make: () => Item][]): Item {
    return pick(
      this.#random,
      choices.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)),
    )()
  }
}

function combined(place: Place): Place {
  return { ...place, isCombined: place.isRacing }
}

function deeper(place: Place): Place {
  return { ...place, depth: place.depth - 1 }
}
