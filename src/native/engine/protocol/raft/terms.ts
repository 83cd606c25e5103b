/** The terms of consecutive log entries. Terms change rarely, so only the first entry of each one is stored. */

import type { LogIndex, Term } from '../core.ts'

export class Terms {
  /** The index at which each term begins, ascending. */
  readonly #firsts: LogIndex[] = []
  readonly #terms: Term[] = []
  /** The last items of both lists. Most calls need only these, and so save four loads from memory. */
  #lastFirst: LogIndex = 0
  #lastTerm: Term = 0

  /** Returns the term of an entry, which must be in the log. */
  at(index: LogIndex): Term {
    return index >= this.#lastFirst ? this.#lastTerm : this.#search(index)
  }

  #search(index: LogIndex): Term {
    let high = this.#firsts.length - 1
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
    if (term !== this.#lastTerm || index <= this.#lastFirst || term === 0) this.#begin(index, term)
  }

  #begin(index: LogIndex, term: Term): void {
    const firsts = this.#firsts
    const terms = this.#terms
    while (firsts.length > 0 && (firsts[firsts.length - 1] ?? 0) >= index) {
      firsts.pop()
      terms.pop()
    }
    if (terms.at(-1) !== term) {
      firsts.push(index)
      terms.push(term)
    }
    this.#lastFirst = firsts.at(-1) ?? index
    this.#lastTerm = term
  }

  /** Forgets the terms that end before this entry. */
  forgetBefore(index: LogIndex): void {
    while (this.#firsts.length > 1 && (this.#firsts[1] ?? 0) <= index) {
      this.#firsts.shift()
      this.#terms.shift()
    }
  }
}
