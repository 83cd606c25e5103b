/**
 * Checks whether a history is linearizable: whether each operation can have taken effect at one instant between its
 * invocation and its return, so that a single register explains all replies.
 */

import { required } from '../../../src/base/assert.ts'
import type { Operation } from './history.ts'
import { INITIAL, Register, type State } from './register.ts'
import { NO_CHOICE, Timeline } from './timeline.ts'

/** Whether a history is linearizable, and if not, where it stops being so. */
export type Verdict =
  | { readonly verdict: 'linearizable'; readonly steps: number }
  | { readonly verdict: 'not-linearizable'; readonly key: string; readonly stuck: Stuck; readonly steps: number }
  /** The search for an order of the operations reached its limit of steps before a decision. */
  | { readonly verdict: 'gave-up'; readonly key: string; readonly steps: number }

/**
 * The place where a history stops being linearizable. The checker has put `explained` operations into an order, of which
 * `state` is the last write. One of `candidates` must come next, but none fits.
 */
export interface Stuck {
  readonly explained: number
  readonly state: Operation | undefined
  readonly candidates: readonly Operation[]
}

/** Options that limit the search for an order of the operations. */
export interface CheckOptions {
  /** The most steps of the search for each key. Default 20,000,000, which takes some seconds. */
  readonly stepLimit?: number
}

/**
 * Checks whether a history is linearizable. Each key is checked separately, which is enough because linearizability is
 * local (Herlihy and Wing 1990, theorem 1).
 *
 * Failed operations are ignored. Operations of unknown outcome may take effect at any time after their invocation, or
 * never.
 */
export function checkLinearizable(operations: readonly Operation[], options: CheckOptions = {}): Verdict {
  let steps = 0
  for (const [key, ofKey] of Map.groupBy(operations, (operation) => operation.key)) {
    const verdict = checkKey(key, ofKey, options.stepLimit ?? 20_000_000)
    steps += verdict.steps
    if (verdict.verdict !== 'linearizable') return { ...verdict, steps }
  }
  return { verdict: 'linearizable', steps }
}

/**
 * Searches for an order without the writes of unknown outcome whose values were never read, and with them only if that
 * fails. Such writes hardly ever matter, and multiply the number of orders.
 */
function checkKey(key: string, ofKey: readonly Operation[], stepLimit: number): Verdict {
  const plain = new Register(ofKey, false)
  const verdict = search(key, plain, stepLimit)
  if (verdict.verdict === 'linearizable' || !plain.mayNeedUnread) return verdict
  return search(key, new Register(ofKey, true), stepLimit)
}

/**
 * Searches for an order depth-first (Wing and Gong 1993), and remembers dead ends: each pair of placed operations and
 * resulting state is tried once (Lowe 2017, "Testing for linearizability").
 *
 * The next operation in the order is one that was called before the first return, or a *spare*: an operation of unknown
 * outcome that may be left out. Spares in the same row are interchangeable, so only the first unused one is tried. Of
 * two orders with the same result, the one with fewer spares is at least as good.
 */
function search(key: string, register: Register, stepLimit: number): Verdict {
  const timeline = new Timeline(register)
  const reached = new ReachedSet(register.operations.length)
  const path: { readonly choice: number; readonly operation: number; readonly before: State }[] = []
  let state: State = { write: INITIAL, revision: 0 }
  let steps = 0
  let stuck: Stuck = { explained: -1, state: undefined, candidates: [] }
  let choice = timeline.firstChoice()
  const undo = (operation: number): void => {
    if (register.hasHappened(operation)) reached.remove(operation)
    timeline.unlift(operation)
  }
  while (timeline.unreturned > 0) {
    if (choice === NO_CHOICE) {
      if (path.length > stuck.explained) stuck = describe(register, timeline, { explained: path.length, state })
      const last = path.pop()
      if (last === undefined) return { verdict: 'not-linearizable', key, stuck, steps }
      undo(last.operation)
      // Place an operation that changes nothing at once: it can come first in any valid order, so no other choice here
      // can succeed.
      choice = state === last.before ? NO_CHOICE : timeline.choiceAfter(last.choice)
      state = last.before
      continue
    }
    if (++steps > stepLimit) return { verdict: 'gave-up', key, steps }
    const operation = timeline.operationAt(choice)
    const after = register.step(state, operation)
    if (after === undefined) {
      choice = timeline.choiceAfter(choice)
      continue
    }
    timeline.lift(operation)
    // Record only operations that certainly happened. `timeline.used` counts the interchangeable ones. Each of the
    // others fits only one revision, which the key never has again.
    if (register.hasHappened(operation)) reached.place(operation)
    if (reached.isNew(register.likeness(after), timeline.used)) {
      path.push({ choice, operation, before: state })
      state = after
      choice = timeline.firstChoice()
    } else {
      undo(operation)
      choice = timeline.choiceAfter(choice)
    }
  }
  return { verdict: 'linearizable', steps }
}

function describe(register: Register, timeline: Timeline, at: { explained: number; state: State }): Stuck {
  const candidates: Operation[] = []
  for (let choice = timeline.firstChoice(); choice !== NO_CHOICE; choice = timeline.choiceAfter(choice)) {
    candidates.push(required(register.operations[timeline.operationAt(choice)], 'a candidate'))
  }
  return { explained: at.explained, state: register.operations[at.state.write], candidates }
}

/** A set of placed operations with the state after them, and the fewest *spares* that led there; see {@link search}. */
interface Reached {
  readonly bits: Uint32Array
  readonly state: number
  /** For each Pareto-optimal way to this state, how many *spares* of each row it uses; see {@link search}. */
  used: readonly (readonly number[])[]
}

/** The set of operations that the search has placed in order, as bits, and all such sets that it has reached so far. */
class ReachedSet {
  readonly #bits: Uint32Array
  /** Hash of the placed operations, independent of their order. */
  #sum = 0
  readonly #seen = new Map<number, Reached[]>()

  constructor(size: number) {
    this.#bits = new Uint32Array((size + 31) >> 5)
  }

  place(operation: number): void {
    this.#flip(operation, 1)
  }

  remove(operation: number): void {
    this.#flip(operation, -1)
  }

  /**
   * Remembers the state after the placed operations. Returns whether it is new, or now needed fewer interchangeable
   * operations than before.
   */
  isNew(state: number, used: readonly number[]): boolean {
    const hash = (this.#sum ^ Math.imul(state + 3, 0x9e3779b1)) >>> 0
    const bucket = this.#seen.get(hash)
    const known = bucket?.find((reached) => reached.state === state && this.#equals(reached.bits))
    if (known === undefined) {
      const reached = { bits: this.#bits.slice(), state, used: [[...used]] }
      if (bucket === undefined) this.#seen.set(hash, [reached])
      else bucket.push(reached)
      return true
    }
    if (known.used.some((less) => isAtMost(less, used))) return false
    known.used = [...known.used.filter((more) => !isAtMost(used, more)), [...used]]
    return true
  }

  #flip(operation: number, sign: number): void {
    const word = operation >> 5
    this.#bits[word] = required(this.#bits[word], 'a word') ^ (1 << (operation & 31))
    const mark = Math.imul(operation + 1, 0x85ebca6b)
    this.#sum = (this.#sum + sign * Math.imul(mark ^ (mark >>> 13), 0xc2b2ae35)) | 0
  }

  #equals(bits: Uint32Array): boolean {
    for (let word = 0; word < bits.length; word++) if (bits[word] !== this.#bits[word]) return false
    return true
  }
}

function isAtMost(less: readonly number[], more: readonly number[]): boolean {
  return less.every((count, row) => count <= required(more[row], 'a count'))
}
