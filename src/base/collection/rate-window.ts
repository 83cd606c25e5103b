/** A sliding window: the recent events that count towards a limit of so many in any period. */

import { required } from '../assert.ts'

/** Beyond this number of entries, events in the same 128th of the period share one entry, with the latest time. */
const PARTS = 128

export class RateWindow {
  /** The time and the number of events of each entry, oldest first. */
  readonly entries: number[]
  /** The number of events that were admitted, and have not happened yet. */
  pending = 0
  #count = 0

  constructor(entries: readonly number[] = []) {
    this.entries = [...entries]
    for (let at = 1; at < entries.length; at += 2) this.#count += required(entries[at], 'a count')
  }

  /** Returns `now` if the limit admits another event, or else the earliest time at which it may. */
  opensAt(now: number, limit: number, period: number): number {
    return this.countAt(now, period) < limit ? now : (this.entries[0] ?? now) + period
  }

  /** Counts the pending events, and those of the period that ends now. Forgets older ones. */
  countAt(now: number, period: number): number {
    const { entries } = this
    while (entries.length > 0 && required(entries[0], 'a time') + period <= now)
      this.#count -= required(entries.splice(0, 2)[1], 'a count')
    return this.#count + this.pending
  }

  add(now: number, period: number): void {
    this.countAt(now, period)
    const { entries } = this
    const last = entries.at(-2) ?? Number.NEGATIVE_INFINITY
    const isClose = Math.floor((last * PARTS) / period) === Math.floor((now * PARTS) / period)
    const isShared = now <= last || (isClose && entries.length >= 2 * PARTS)
    const earlier = isShared ? required(entries.splice(-2)[1], 'a count') : 0
    entries.push(Math.max(now, last), earlier + 1)
    this.#count++
  }
}
