/** Knows which calls of other programs need not be remembered any more. */

import type { Clock, Millis } from '../../../base/time.ts'
import { isStep, stepOf } from '../run/repeat.ts'
import { KEEP_MS, STEP_KEEP_MS, type StoredCall } from '../state/record.ts'

/**
 * Up to which age a call is sent again after the loss of the entity's program. The age counts from the start of the
 * call, because a suspended caller notices the loss late.
 */
export const RETRY_MS: Millis = KEEP_MS / 2

interface Caller {
  /** The lowest number of the program's unanswered calls. */
  oldest: number
  /** The time since which the program is out of reach; undefined while it is connected. */
  lostAt: Millis | undefined
}

export class AnsweredCalls {
  readonly steps: SettledSteps
  readonly #clock: Clock
  readonly #callers = new Map<string, Caller>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.steps = new SettledSteps(clock)
  }

  joined(program: string): void {
    this.#callers.set(program, { oldest: this.#callers.get(program)?.oldest ?? 0, lostAt: undefined })
  }

  left(program: string): void {
    const now = this.#clock.now()
    const caller = this.#callers.get(program)
    if (caller !== undefined) caller.lostAt = now
    for (const [id, { lostAt = now }] of this.#callers) if (now - lostAt > KEEP_MS) this.#callers.delete(id)
  }

  heard(program: string, oldest: number): void {
    const caller = this.#callers.get(program)
    if (caller !== undefined) caller.oldest = Math.max(caller.oldest, oldest)
  }

  /** Returns the calls that may still be sent again. */
  unanswered(calls: readonly StoredCall[]): readonly StoredCall[] {
    if (calls.length === 0) return calls
    const steps = calls.reduce((count, call) => count + Number(isStep(call)), 0)
    return calls.filter((call) => {
      if (isStep(call)) return this.steps.isNeeded(call, steps)
      const { program, number } = call
      let caller = this.#callers.get(program)
      if (caller === undefined) {
        // The caller is unknown: it was lost before this program began to run the entity, or may still join.
        caller = { oldest: 0, lostAt: this.#clock.now() }
        this.#callers.set(program, caller)
      }
      const isGone = caller.lostAt !== undefined && this.#clock.now() - caller.lostAt > KEEP_MS
      return number >= caller.oldest && !isGone
    })
  }
}

/** The program remembers between one and two times this many settled steps. Others stay stored until they are old. */
const RECENT_LIMIT = 20_000
/** With this many stored steps, an entity forgets settled steps at once, to make room for the others. */
const CROWDED = 256

/** Knows which steps entities need not remember any more, because the runs that made them are over. */
class SettledSteps {
  readonly #clock: Clock
  /** The times from which on the steps may be forgotten, by their ids. */
  #recent = new Map<string, Millis>()
  #older = new Map<string, Millis>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(step: string, delay: Millis): void {
    this.#recent.set(step, this.#clock.now() + delay)
    if (this.#recent.size < RECENT_LIMIT) return
    this.#older = this.#recent
    this.#recent = new Map()
  }

  /** @param count the number of steps that the entity stores */
  isNeeded(call: StoredCall, count: number): boolean {
    const step = stepOf(call)
    const end = this.#recent.get(step) ?? this.#older.get(step)
    if (end === undefined) return this.#clock.wallTime() - call.number < STEP_KEEP_MS
    return count < CROWDED && this.#clock.now() < end
  }
}
