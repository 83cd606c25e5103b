/**
 * Gives up calls when their timeout passes or their signal aborts. No call needs a timer or an `AbortController`, which
 * costs more than a whole call of a fast broker.
 */

import type { Millis, TimePorts } from '../base/time.ts'
import { Aborts } from './aborts.ts'
import { Deadlines, type Expiring } from './deadlines.ts'

export interface PendingCall extends Expiring {
  readonly signal: AbortSignal | undefined
}

export class PendingCalls<Call extends PendingCall> {
  readonly #deadlines: Deadlines<Call>
  readonly #aborts: Aborts<Call>

  /** @param giveUp gets a call that is removed already. `isLate` is false if its signal has aborted. */
  constructor(ports: TimePorts, giveUp: (call: Call, isLate: boolean) => void) {
    const end = (call: Call, isLate: boolean): void => {
      this.remove(call)
      giveUp(call, isLate)
    }
    this.#deadlines = new Deadlines(ports, (call) => end(call, true))
    this.#aborts = new Aborts((call) => end(call, false))
  }

  add(call: Call, timeout: Millis): void {
    this.#deadlines.add(call, timeout)
    if (call.signal !== undefined) this.#aborts.add(call, call.signal)
  }

  remove(call: Call): void {
    this.#deadlines.remove(call)
    if (call.signal !== undefined) this.#aborts.remove(call, call.signal)
  }

  /** Removes all calls and returns them. Cancels the timer, which would keep the owner in memory. */
  clear(): Call[] {
    const calls = this.#deadlines.items()
    for (const call of calls) this.remove(call)
    this.#deadlines.stop()
    return calls
  }
}
