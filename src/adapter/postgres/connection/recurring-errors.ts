/** Notices errors that repeat. Loops and calls try again after many errors, and nobody would hear of these otherwise. */

import type { TroupeError } from '../../../base/error.ts'
import type { Clock, Millis } from '../../../base/time.ts'

/** Work is in trouble when it has only failed for this long. */
export const LASTING_MS: Millis = 2000
/** Failures that are further apart are unrelated. The log also gets an error again after this time. */
const MEMORY_MS: Millis = 60_000
/** Work that is not tried again stays in trouble for this long, beyond twice its last pause. */
const LINGER_MS: Millis = 5000
const MOST_KEPT = 1000

interface Failing {
  readonly error: TroupeError
  readonly firstAt: Millis
  readonly lastAt: Millis
  /** Until when the work counts as in trouble. */
  readonly until: Millis
}

export class RecurringErrors {
  /** Gets each failure of work that is in trouble. `isNew` is true once a minute for each error. */
  listener: ((error: TroupeError, isNew: boolean, lastsMs: Millis) => void) | undefined
  readonly #clock: Pick<Clock, 'now'>
  readonly #failing = new Map<string, Failing>()
  readonly #told = new Map<string, { readonly lastAt: Millis }>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#failing.size === 0
  }

  /** The errors of the work that is in trouble now. */
  get present(): readonly TroupeError[] {
    const now = this.#clock.now()
    return [...this.#failing.values()].flatMap(({ error, until }) => (now < until ? error : []))
  }

  succeeded(work: string): void {
    this.#failing.delete(work)
    this.#forgetOld()
  }

  failed(work: string, error: TroupeError): void {
    this.#forgetOld()
    const now = this.#clock.now()
    const { firstAt = now, lastAt = now } = this.#failing.get(work) ?? {}
    const lastsMs = now - firstAt < LASTING_MS ? 0 : LINGER_MS + 2 * (now - lastAt)
    this.#failing.delete(work)
    this.#failing.set(work, { error, firstAt, lastAt: now, until: now + lastsMs })
    if (lastsMs === 0 || this.listener === undefined) return
    // The numbers in a message may differ each time.
    const kind = error.message.replace(/\d+/g, '')
    const isNew = !this.#told.has(kind)
    if (isNew) this.#told.set(kind, { lastAt: now })
    this.listener(error, isNew, lastsMs)
  }

  #forgetOld(): void {
    for (const kept of [this.#failing, this.#told]) {
      for (const [name, { lastAt }] of kept) {
        if (kept.size < MOST_KEPT && this.#clock.now() - lastAt < MEMORY_MS) break
        kept.delete(name)
      }
    }
  }
}
