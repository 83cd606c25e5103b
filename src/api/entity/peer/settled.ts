/** Knows which steps entities need not remember any more, because the runs that made them are over. */

import type { Clock, Millis } from '../../../base/time.ts'
import { stepOf } from '../run/repeat.ts'
import { STEP_KEEP_MS, type StoredCall } from '../state/record.ts'

/** The program remembers between one and two times this many settled steps. Others stay stored until they are old. */
const RECENT_LIMIT = 20_000
/** With this many stored steps, an entity forgets settled steps at once, to make room for the others. */
const CROWDED = 256

export class SettledSteps {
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
