/** The terms of consecutive log entries. Terms change rarely, so only the first entry of each one is stored. */

import type { LogIndex, Term } from '../core.ts'

export class Terms {
  /** The index at which each term begins, ascending. */
  readonly #firsts: LogIndex[] = []
  readonly #terms: Term[] = []

  /** Returns the term of an entry, which must be in the log. */
  at(index: LogIndex): Term {
    let high = this.#firsts.length - 1
    if (index >= (this.#firsts[high] ?? 0)) return this.#terms[high] ?? 0
    let low = 0
    while (high - low > 1) {
      const middle = (low + high) >>> 1
      if ((this.#firsts[middle] ?? 0) <= index) low = middle
      else high = middle
    }
    return this.#terms[low] ?? 0
  }

  /** Sets the term of an entry that is now the last one. */
  append(index: LogIndex, term: Term): void {
    const firsts = this.#firsts
    const terms = this.#terms
    while (firsts.length > 0 && (firsts[firsts.length - 1] ?? 0) >= index) {
      firsts.pop()
      terms.pop()
    }
    if (terms.length > 0 && terms[terms.length - 1] === term) return
    firsts.push(index)
    terms.push(term)
  }

  /** Forgets the terms that end before this entry. */
  forgetBefore(index: LogIndex): void {
    while (this.#firsts.length > 1 && (this.#firsts[1] ?? 0) <= index) {
      this.#firsts.shift()
      this.#terms.shift()
    }
  }
}
