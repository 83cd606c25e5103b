/** Numbers the calls that leave this program, and knows the lowest number without an answer. */

import { TurnoverSet } from '../../../base/collection/turnover.ts'

export class OpenCalls {
  readonly #open = new TurnoverSet<number>()
  #last = 0
  #oldest = 1

  /** Begins a call, and returns its number. */
  begin(): number {
    this.#open.add(++this.#last)
    return this.#last
  }

  end(number: number): void {
    this.#open.delete(number)
  }

  /** The number of the oldest open call. If no call is open, it is the number of the next one. */
  get oldest(): number {
    // Look at each number once: a set would search through all its deleted entries each time.
    while (this.#oldest <= this.#last && !this.#open.has(this.#oldest)) this.#oldest++
    return this.#oldest
  }
}
