/** Lets a loop outlast a short denial. Tokens expire, and operators replace rights, while programs run. */

import { isTroupeError, TroupeError } from '../base/error.ts'
import type { Millis, TimePorts } from '../base/time.ts'
import { pause } from './pause.ts'

/** How long a denial may last until it ends a loop that has a caller. */
export const DENIAL_MS: Millis = 60_000
/** A denial has ended when it has not recurred for this long. Loops try again more often. */
const QUIET_MS: Millis = 15_000

/** Whether an engine has refused the login, or the user lacks a right. */
export function isDenial(error: unknown): error is TroupeError {
  return isTroupeError(error, 'UNAUTHENTICATED', 'FORBIDDEN')
}

/** The denial of a repeat says nothing about the tries before it. It keeps its code, which names the remedy. */
export function deniedRepeat(denial: TroupeError): TroupeError {
  if (denial.outcome === 'unknown') return denial
  const { code, message, details } = denial
  const doubt = `${message} (an earlier try got no answer, and may have had its effect)`
  return new TroupeError(code, doubt, { cause: denial, details, outcome: 'unknown' })
}

export interface DenialPolicy {
  /** How long a denial may last until the loop ends. */
  readonly limitMs: Millis
  readonly pauseMs: Millis
  /** Called for each denial that the loop outlasts. `isNew` is true at its beginning. */
  readonly report: (error: TroupeError, isNew: boolean) => void
  /** Turns an error of the engine into one of the driver contract. */
  readonly translate?: ((error: unknown) => unknown) | undefined
}

/** Measures the denials that one loop meets, and repeats its calls meanwhile. */
export class DenialRetry {
  readonly #ports: TimePorts
  readonly #policy: DenialPolicy
  #isAdmitted = false
  #since: Millis = 0
  #last: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: TimePorts, policy: DenialPolicy) {
    this.#ports = ports
    this.#policy = policy
  }

  /** Notes that the engine has admitted the loop. An earlier denial ends the loop at once, because its rights are wrong. */
  admitted(): this {
    this.#isAdmitted = true
    return this
  }

  /** Whether the error is a denial that may still pass. */
  shouldRetry(given: unknown): boolean {
    const { limitMs, report, translate } = this.#policy
    const error = translate === undefined ? given : translate(given)
    if (!this.#isAdmitted || !isDenial(error)) return false
    const now = this.#ports.clock.now()
    const isNew = now - this.#last > QUIET_MS
    if (isNew) this.#since = now
    this.#last = now
    if (now - this.#since >= limitMs) return false
    report(error, isNew)
    return true
  }

  /** Makes a call, and repeats it during a short denial. */
  run<Result>(call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    return call().catch((error: unknown) => this.recover(error, call, signal))
  }

  /** Like `run`, for the request whose first success admits the loop. */
  async poll<Result>(call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    const result = await this.run(call, signal)
    this.admitted()
    return result
  }

  /** Like `run`, for a call that has failed already. */
  async recover<Result>(failure: unknown, call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    for (let error = failure; ;) {
      if (!this.shouldRetry(error)) throw error
      await pause(this.#ports, this.#policy.pauseMs, signal)
      try {
        return await call()
      } catch (next) {
        error = next
      }
    }
  }
}
