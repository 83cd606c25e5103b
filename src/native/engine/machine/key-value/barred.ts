/** Ends a command or query whose map a conversion has barred, before it has changed anything. */

import type { Outcome } from '../../../format/command/command.ts'
import { setOutcome } from '../table/reply.ts'

export class Barred extends Error {
  readonly #status: number
  readonly #number: number

  /** Takes the status and the number of the reply. */
  constructor(status: number, number: number) {
    super('a conversion has barred the map')
    this.#status = status
    this.#number = number
  }

  answer(outcome: Outcome): void {
    setOutcome(outcome, this.#status, this.#number)
  }
}
