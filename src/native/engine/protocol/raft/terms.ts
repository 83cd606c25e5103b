/** The terms of consecutive log entries. Terms change rarely, so only the first entry of each one is stored. */

import { required } from '../../../../base/assert.ts'
import { binarySearch } from '../../../../base/collection/lists.ts'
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
    const next = binarySearch(this.#firsts.length, (at) => required(this.#firsts[at], 'the start of a term') > index)
    return required(this.#terms[Math.max(0, next - 1)], 'a term')
  }

  /** Sets the term of an entry that is now the last one. */
  append(index: LogIndex, term: Term): void {
    if (term !== this.#lastTerm || index <= this.#lastFirst || term === 0) this.#begin(index, term)
  }

  #begin(index: LogIndex, term: Term): void {
    const firsts = this.#firsts
    const terms = this.#terms
    while (firsts.length > 0 && required(firsts[firsts.length - 1], 'the start of a term') >= index) {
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
    while (this.#firsts.length > 1 && required(this.#firsts[1], 'the start of a term') <= index) {
      this.#firsts.shift()
      this.#terms.shift()
    }
  }
}
