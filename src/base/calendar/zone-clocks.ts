/** Converts between moments and the times that the clocks of a time zone show. */

const DAY_SECONDS = 86_400
const SECOND_MICROS = 1_000_000
const OFFSET = /GMT(?:([+-])(\d{2}):(\d{2}))?$/

/** The clocks of one time zone, for one calculation: it keeps the offset of each day that it has seen. */
export class ZoneClocks {
  readonly #format: Intl.DateTimeFormat
  readonly #offsets = new Map<number, number>()

  /** Throws a `RangeError` for an unknown zone. `''` is UTC. */
  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat('en', { timeZone: timeZone || 'UTC', timeZoneName: 'longOffset' })
  }

  /** The latest whole second that the clocks have shown by a moment. Both are in microseconds since 1970. */
  reachedAt(moment: number): number {
    const isReached = (second: number): boolean => this.momentOf(second * SECOND_MICROS) <= moment
    let low = Math.floor(moment / SECOND_MICROS) + this.#ask(moment / 1000)
    // If the clocks were set back, search for the time that they had reached before.
    let high = low + (isReached(low + 1) ? DAY_SECONDS : 1)
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (isReached(middle)) low = middle
      else high = middle
    }
    return low * SECOND_MICROS
  }

  /** The first moment at which the clocks show this time, or jump over it. Both are in microseconds. */
  momentOf(shown: number): number {
    const second = Math.floor(shown / SECOND_MICROS)
    const day = Math.floor(second / DAY_SECONDS)
    const [before, after] = [this.#offsetOf(day - 2), this.#offsetOf(day + 1)]
    const isBefore = (moment: number): boolean => this.#ask(moment * 1000) === before
    if (before === after || isBefore(second - before)) return (second - before) * SECOND_MICROS
    let [low, high] = [second - after, second - before]
    if (!isBefore(low)) return low * SECOND_MICROS
    // The clocks skip this time. Search for the moment of their jump.
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (isBefore(middle)) low = middle
      else high = middle
    }
    return high * SECOND_MICROS
  }

  /** Seconds by which the clocks are ahead of UTC at noon. */
  #offsetOf(day: number): number {
    return this.#offsets.getOrInsertComputed(day, () => this.#ask((day + 0.5) * DAY_SECONDS * 1000))
  }

  #ask(time: number): number {
    const [, sign, hours = '0', minutes = '0'] = OFFSET.exec(this.#format.format(time)) ?? []
    const seconds = Number(hours) * 3600 + Number(minutes) * 60
    return sign === '-' ? -seconds : seconds
  }
}
