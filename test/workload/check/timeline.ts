/** The calls and returns of one key in the order of time. The search removes operations that it has placed. */

import { required } from '../../../src/base/assert.ts'
import type { Operation } from './history.ts'
import type { Register, SpareRow } from './register.ts'

/** Means that the search has no further operation to try here. */
export const NO_CHOICE = 0

/**
 * The calls and returns as a doubly linked list: 2i+1 is the call of operation i, 2i+2 its return, and 0 is the head
 * and the end. Choices are the calls before the first return, and -1 to -4 for the four rows of spares. Spares are
 * interchangeable operations of unknown outcome, and are not in the list.
 */
export class Timeline {
  /** The number of returns that are left in the list. At 0 the search has succeeded. */
  unreturned = 0
  readonly #operations: readonly Operation[]
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #spares: Readonly<Record<SpareRow, number[]>> & readonly number[][] = [[], [], [], []]
  readonly #used: Record<SpareRow, number> & number[] = [0, 0, 0, 0]
  readonly #rowOf: readonly (SpareRow | undefined)[]

  constructor(register: Register) {
    const { operations } = register
    this.#operations = operations
    this.#rowOf = operations.map((_, number) => register.spareRow(number))
    this.#next = new Int32Array(2 * operations.length + 1)
    this.#previous = new Int32Array(2 * operations.length + 1)
    let last = 0
    for (const entry of this.#sorted()) {
      const row = this.#rowOf[operationOf(entry)]
      if (row !== undefined) {
        this.#spares[row].push(operationOf(entry))
        continue
      }
      this.#next[last] = entry
      this.#previous[entry] = last
      last = entry
    }
    this.#previous[0] = last
  }

  /** How many interchangeable operations the search has placed, by row; see {@link Register.spareRow}. */
  get used(): readonly number[] {
    return this.#used
  }

  firstChoice(): number {
    return this.#choice(required(this.#next[0], 'a link'))
  }

  choiceAfter(choice: number): number {
    if (choice > 0) return this.#choice(required(this.#next[choice], 'a link'))
    return this.#spareChoice(-choice)
  }

  operationAt(choice: number): number {
    if (choice > 0) return operationOf(choice)
    return required(this.#nextSpare(-choice - 1), 'a spare')
  }

  lift(operation: number): void {
    const row = this.#rowOf[operation]
    if (row !== undefined) {
      this.#used[row]++
      return
    }
    this.#remove(2 * operation + 1)
    if (!this.#hasReturn(operation)) return
    this.#remove(2 * operation + 2)
    this.unreturned--
  }

  /** Undoes the latest `lift`. */
  unlift(operation: number): void {
    const row = this.#rowOf[operation]
    if (row !== undefined) {
      this.#used[row]--
      return
    }
    if (this.#hasReturn(operation)) {
      this.#restore(2 * operation + 2)
      this.unreturned++
    }
    this.#restore(2 * operation + 1)
  }

  #choice(entry: number): number {
    return (entry & 1) === 1 ? entry : this.#spareChoice(0)
  }

  #spareChoice(from: number): number {
    for (let row = from; row < this.#spares.length; row++) if (this.#nextSpare(row) !== undefined) return -row - 1
    return NO_CHOICE
  }

  /** Returns the next unused operation of this row of spares, if it was invoked before the first return in the list. */
  #nextSpare(row: number): number | undefined {
    const spare = this.#spares[row]?.[this.#used[row] ?? 0]
    if (spare === undefined) return undefined
    let entry = required(this.#next[0], 'a link')
    while ((entry & 1) === 1) entry = required(this.#next[entry], 'a link')
    return entry === 0 || this.#at(spare).invokedAt <= this.#time(entry) ? spare : undefined
  }

  /**
   * Sorts calls and returns by time. At the same time calls come before returns, so that these operations count as
   * concurrent.
   */
  #sorted(): number[] {
    const entries: number[] = []
    for (let operation = 0; operation < this.#operations.length; operation++) {
      entries.push(2 * operation + 1)
      if (!this.#hasReturn(operation)) continue
      entries.push(2 * operation + 2)
      this.unreturned++
    }
    return entries.sort((a, b) => this.#time(a) - this.#time(b) || (b & 1) - (a & 1) || a - b)
  }

  #time(entry: number): number {
    const operation = this.#at(operationOf(entry))
    return (entry & 1) === 1 ? operation.invokedAt : operation.returnedAt
  }

  #hasReturn(operation: number): boolean {
    return this.#at(operation).outcome === 'ok'
  }

  #at(operation: number): Operation {
    return required(this.#operations[operation], 'an operation of the timeline')
  }

  #remove(entry: number): void {
    const next = required(this.#next[entry], 'a link')
    const previous = required(this.#previous[entry], 'a link')
    this.#next[previous] = next
    this.#previous[next] = previous
  }

  #restore(entry: number): void {
    this.#next[required(this.#previous[entry], 'a link')] = entry
    this.#previous[required(this.#next[entry], 'a link')] = entry
  }
}

function operationOf(entry: number): number {
  return (entry - 1) >> 1
}
