/** Tells a short denial from a lasting one. Tokens expire, and operators replace rights, while programs run. */

import { isTroupeError, type TroupeError } from '../base/error.ts'
import type { Millis } from '../base/time.ts'

/** How long a denial may last until it ends a loop. */
export const DENIAL_MS: Millis = 60_000
/** A denial has ended when it has not recurred for this long. Loops try again more often. */
const QUIET_MS: Millis = 15_000

/** Whether an engine has refused the login, or the user lacks a right. */
export function isDenial(error: unknown): error is TroupeError {
  return isTroupeError(error, 'UNAUTHENTICATED', 'FORBIDDEN')
}

/** Measures the denials that one loop meets. */
export class Denials {
  #since: Millis = 0
  #last: Millis = Number.NEGATIVE_INFINITY

  /** Notes a denial, and returns how long it has lasted: 0 if it begins now. */
  note(now: Millis): Millis {
    if (now - this.#last > QUIET_MS) this.#since = now
    this.#last = now
    return now - this.#since
  }
}
