/**
 * Marks are numbers that a call of the mixed workload uses as content, each once. When the error of a call says that
 * nothing was changed, nobody may ever see one of the call's marks.
 */

import { isTroupeError } from '../../../../base/error.ts'
import { fieldsOf } from './show.ts'

/** The least mark. Smaller numbers are no marks, because they also occur as counts. */
const LEAST = 2 ** 20
/** Larger numbers are no marks either, because they are times. */
const LIMIT = 2 ** 32

export class Marks {
  /** The marks (unique numbers) of calls whose error said that nothing was changed, each with its call. */
  readonly #denied = new Map<number, string>()
  /** The first result or event that contained each mark. */
  readonly #seen = new Map<number, string>()

  /**
   * Notes the marks in a value.
   *
   * @param value the result of a call, or an event such as a message
   */
  see(value: unknown, where: string): void {
    if (typeof value === 'number') {
      if (value >= LEAST && value < LIMIT && !this.#seen.has(value)) this.#seen.set(value, where)
    } else if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      for (const item of value) this.see(item, where)
    } else if (typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype) {
      for (const [, field] of fieldsOf(value)) this.see(field, where)
    }
  }

  /** Notes the marks of a call that has failed and changed nothing. */
  failed(marks: readonly number[], call: string, error: unknown): void {
    if (!isTroupeError(error) || error.outcome !== 'failed') return
    for (const mark of marks) this.#denied.set(mark, `${call}: ${error.code}`)
  }

  /** Returns a sentence for each mark that appeared although its call had failed and changed nothing. */
  judge(): readonly string[] {
    return [...this.#denied].flatMap(([mark, call]) => {
      const where = this.#seen.get(mark)
      return where === undefined ? [] : [`${call} says that nothing was changed, but ${mark} appeared in ${where}`]
    })
  }
}

/** Turns a drawn number into a mark, from which {@link Marks} can tell calls apart. */
export function markOf(drawn: number): number {
  return LEAST + Math.floor(drawn * (LIMIT - LEAST))
}
