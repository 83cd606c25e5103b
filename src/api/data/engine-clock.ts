/** The clock of entities and workflows. They store dates that other programs read, so all must use the engine's time. */

import type { Clock, Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'

/** Clocks that differ by at most this time agree. */
const TOLERANCE_MS: Millis = 1000
/** How long a comparison with the engine counts. */
const VALID_MS: Millis = 60_000

/** How far two clocks were ahead of the monotonic one. */
interface Comparison {
  readonly at: Millis
  readonly own: Millis
  readonly engine: Millis
  /** By how much `engine` may be wrong, because the answer took some time. */
  readonly doubt: Millis
}

export class EngineClock implements Clock {
  readonly #clock: Clock
  readonly #driver: Pick<CompleteDriver, 'maps'>
  #last: Comparison | undefined

  constructor(clock: Clock, driver: Pick<CompleteDriver, 'maps'>) {
    this.#clock = clock
    this.#driver = driver
  }

  now(): Millis {
    return this.#clock.now()
  }

  /** The program's own time, unless the last comparison contradicts it. */
  wallTime(): WallMillis {
    const own = this.#clock.wallTime()
    if (this.#last === undefined) return own
    const told = Math.round(this.now() + this.#last.engine)
    return Math.abs(told - own) > TOLERANCE_MS + this.#last.doubt ? told : own
  }

  /** Whether `wallTime` needs a comparison first. A step of the own clock may also mean that the computer has slept. */
  get isStale(): boolean {
    if (this.#last === undefined) return this.#driver.maps.time !== undefined
    const now = this.now()
    return now - this.#last.at > VALID_MS || Math.abs(this.#clock.wallTime() - now - this.#last.own) > TOLERANCE_MS
  }

  /** Notes that the engine has reached this date. If it seems to lie ahead, the engine's calendar has jumped. */
  reached(date: WallMillis): void {
    if (this.#last !== undefined && date > this.wallTime() + TOLERANCE_MS)
      this.#last = { ...this.#last, at: Number.NEGATIVE_INFINITY }
  }

  /** Asks the shard of a key that the caller needs anyway. Asks once more after a slow answer, as in an election. */
  async compare(map: string, key: string, options: CallOptions): Promise<void> {
    for (let left = 2; left > 0; left--) {
      const asked = this.now()
      const own = this.#clock.wallTime() - asked
      const time = await this.#driver.maps.time?.(map, key, options)
      if (time === undefined || !this.isStale) return
      const at = this.now()
      const doubt = (at - asked) / 2
      if (left > 1 && at - asked > TOLERANCE_MS) continue
      this.#last = { at, own, engine: time - asked - doubt, doubt }
      return
    }
  }
}
