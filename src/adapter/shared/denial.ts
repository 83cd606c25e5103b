/** Lets a watch or subscription wait for the end of a short denial. */

import { performance } from 'node:perf_hooks'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Millis } from '../../base/time.ts'
import { DENIAL_MS, Denials, isDenial } from '../../call/denial.ts'

const PAUSE_MS: Millis = 500

export class Patience {
  readonly #what: string
  readonly #translate: (error: unknown) => unknown
  readonly #denials = new Denials()
  #hasBegun = false

  /**
   * @param what the loop, such as "the watch of 'users'"
   * @param translate turns an error of the engine into one of the driver contract
   */
  constructor(what: string, translate: (error: unknown) => unknown = (error) => error) {
    this.#what = what
    this.#translate = translate
  }

  /** Notes that the engine has admitted the loop. An earlier denial ends the loop at once, because its rights are wrong. */
  begin(): void {
    this.#hasBegun = true
  }

  /** Whether the error is a denial that may still pass. Warns at the beginning of each denial. */
  bears(given: unknown): boolean {
    const error = this.#translate(given)
    if (!this.#hasBegun || !isDenial(error)) return false
    const lasted = this.#denials.note(performance.now())
    if (lasted === 0) {
      const message = `${this.#what} is denied, and tries again for ${DENIAL_MS / 1000} s: ${error.message}`
      process.emitWarning(message, { type: 'TroupeWarning', code: 'TROUPE_DENIED' })
    }
    return lasted < DENIAL_MS
  }

  /** Repeats a call during a short denial. */
  async through<Result>(call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (!this.bears(error)) throw error
      }
      await sleep(PAUSE_MS, undefined, { signal }).catch(() => signal.throwIfAborted())
    }
  }

  /** Like `through`, for the request whose first success begins the loop. */
  async read<Result>(call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    const result = await this.through(call, signal)
    this.begin()
    return result
  }
}
