/** The rate limits of a queue and of its keys. The key `''` stands for the queue. */

import { assert, required } from '../../../../base/assert.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import { RateWindow } from '../../../../base/collection/rate-window.ts'
import { PAUSE_MS } from '../../../../contract/convention/hold.ts'
import type { QueueRules } from '../../../../contract/model/rules.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'

/** A new leader waits out a period up to this length. For a longer one, it finds the earlier deliveries in the log. */
const SHORT_PERIOD_MS = 5000
/** Log entries of level 3 record only rates of at most one message in this time. */
const SLOW_MICROS: LeaderMicros = 1_000_000

/** Counts a delivery towards the rate limits that have admitted it. Only the first call has an effect. */
export type RateCount = (now: number) => void

/** The settled deliveries that a new leader must know of, so that even a limit of one message a day holds. */
export class SpentRates {
  /** When each key's deliveries no longer count. For a key without a window: when its token bucket is full again. */
  readonly #spent: Map<string, HeapEntry<string>> = new Map()
  readonly #due: Heap<string> = new Heap()
  readonly #windows: Map<string, RateWindow> = new Map()

  get isEmpty(): boolean {
    return this.#spent.size === 0
  }

  get dueAt(): LeaderMicros {
    return this.#due.lowest
  }

  get keys(): Iterable<string> {
    return this.#spent.keys()
  }

  *buckets(): Generator<readonly [key: string, fullAt: LeaderMicros]> {
    for (const [key, { priority }] of this.#spent) if (!this.#windows.has(key)) yield [key, priority]
  }

  *windows(): Generator<readonly [key: string, until: LeaderMicros, entries: readonly number[]]> {
    for (const [key, { entries }] of this.#windows)
      yield [key, required(this.#spent.get(key), 'a spent rate').priority, [...entries]]
  }

  /** When the deliveries of a key no longer count; 0 if it has none. */
  untilOf(key: string): LeaderMicros {
    return this.#spent.get(key)?.priority ?? 0
  }

  /** Returns the deliveries of a key. A token bucket counts as a window that is full until the bucket is. */
  windowOf(key: string, rate: number, period: number): RateWindow {
    const fullAt = this.#spent.get(key)?.priority
    return this.#windows.get(key) ?? new RateWindow(fullAt === undefined ? [] : [Math.max(0, fullAt - period), rate])
  }

  /** Takes a token from a bucket, as log entries of level 3 do (GCRA, ITU-T I.371). */
  spend(key: string, now: LeaderMicros, rate: number, period: number): void {
    if (period / rate < SLOW_MICROS) return
    this.set(key, Math.ceil(Math.max(this.#spent.get(key)?.priority ?? 0, now) + period / rate))
  }

  count(key: string, now: LeaderMicros, rate: number, period: number): void {
    if (period <= SHORT_PERIOD_MS * 1000) return
    const window = this.windowOf(key, rate, period)
    window.add(now, period)
    this.set(key, now + period, window)
  }

  set(key: string, until: LeaderMicros, window?: RateWindow): void {
    const at = Math.min(until, Number.MAX_SAFE_INTEGER)
    const known = this.#spent.get(key)
    if (known === undefined) this.#spent.set(key, this.#due.add(key, at))
    else this.#due.update(known, at)
    if (window !== undefined) this.#windows.set(key, window)
  }

  /** Keeps the windows for the periods of new rules. Forgets buckets, and the keys that have no limit any more. */
  adopt({ rate, ratePeriodMs, keyRate, keyRatePeriodMs }: QueueRules): void {
    const windows = [...this.#windows]
    this.clear()
    for (const [key, window] of windows) {
      const [limit, periodMs] = key === '' ? [rate, ratePeriodMs] : [keyRate, keyRatePeriodMs]
      if (limit !== NEVER) this.set(key, (window.entries.at(-2) ?? 0) + periodMs * 1000, window)
    }
  }

  clear(): void {
    this.advance(NEVER)
  }

  /** Forgets the keys whose deliveries no longer count. */
  advance(time: LeaderMicros): void {
    while (!this.isEmpty && this.#due.lowest <= time) {
      const key = required(this.#due.take(), 'a due key')
      this.#spent.delete(key)
      this.#windows.delete(key)
    }
  }
}

/**
 * The recent deliveries of a leader. A delivery takes its place in a window at once, but gets its time only when its
 * handler begins. So the limit holds for handlers, however long a message travels or waits in its worker.
 */
export class RateLimits {
  rules: QueueRules
  /** The keys that handlers have slowed down: each has an empty bucket until its time. All replicas know them. */
  readonly holds: SpentRates = new SpentRates()
  /** The least recently used window comes first. */
  readonly #windows: Map<string, RateWindow> = new Map()
  readonly #unitsPerMs: number
  /** The time since which all deliveries are known. */
  #since = Number.NEGATIVE_INFINITY

  constructor(rules: QueueRules, unitsPerMs: number) {
    this.rules = rules
    this.#unitsPerMs = unitsPerMs
  }

  /** Takes over from another leader. */
  lead(since: LeaderMicros, spent: SpentRates): void {
    this.clear()
    this.#since = since
    for (const key of spent.keys)
      this.#windows.set(key, new RateWindow(spent.windowOf(key, this.#rateOf(key), this.#periodOf(key)).entries))
  }

  clear(): void {
    this.#windows.clear()
  }

  /** Lets a key deliver nothing before this time. A hold never shortens an earlier one. */
  hold(key: string, until: number): void {
    this.holds.set(key, Math.max(until, this.holds.untilOf(key)))
  }

  /** Ends the hold or pause of a key. With `''`, it ends each hold that is no pause. */
  endHold(key: string, now: number): void {
    this.holds.set(key, 0)
    this.holds.advance(key === '' ? now + (PAUSE_MS / 2) * this.#unitsPerMs : 0)
  }

  /** Returns `now` if the limit of this key admits a delivery, or else the earliest time at which it may. */
  opensAt(key: string, now: number): number {
    const free = this.holds.isEmpty ? now : Math.max(now, this.holds.untilOf(key))
    const rate = this.#rateOf(key)
    if (rate === NEVER) return free
    const period = this.#periodOf(key)
    return Math.max(free, this.#knownFrom(period), this.#windows.get(key)?.opensAt(now, rate, period) ?? now)
  }

  /** Admits a message with this key. Returns undefined if no limit applies to it. */
  admit(key: string): RateCount | undefined {
    if (this.rules.rate === NEVER && this.rules.keyRate === NEVER) return undefined
    const names = (key === '' ? [''] : ['', key]).filter((name) => this.#rateOf(name) !== NEVER)
    const taken = names.map((name) => [name, this.#take(name)] as const)
    return (now) => {
      for (const [name, window] of taken.splice(0)) {
        assert(window.pending > 0, 'a counted delivery was admitted')
        window.pending--
        window.add(now, this.#periodOf(name))
      }
      // Check the oldest windows with each delivery, so that they do not pile up.
      this.#forget(now, 3)
    }
  }

  /** Whether no limit counts earlier deliveries any more. */
  isUnused(now: number): boolean {
    this.#forget(now, NEVER)
    const { rate, keyRate } = this.rules
    const isKnown = (limit: number, key: string): boolean =>
      limit === NEVER || this.#knownFrom(this.#periodOf(key)) <= now
    return this.#windows.size === 0 && isKnown(rate, '') && isKnown(keyRate, 'any')
  }

  #take(key: string): RateWindow {
    const window = this.#windows.get(key) ?? new RateWindow()
    this.#windows.delete(key)
    this.#windows.set(key, window)
    window.pending++
    return window
  }

  #forget(now: number, most: number): void {
    let left = most
    for (const [key, window] of this.#windows) {
      if (left-- === 0) return
      if (window.countAt(now, this.#periodOf(key)) === 0) this.#windows.delete(key)
    }
  }

  /** Returns the end of the first period whose deliveries are all known. */
  #knownFrom(period: number): number {
    return period <= SHORT_PERIOD_MS * this.#unitsPerMs ? this.#since + period : Number.NEGATIVE_INFINITY
  }

  #rateOf(key: string): number {
    return key === '' ? this.rules.rate : this.rules.keyRate
  }

  #periodOf(key: string): number {
    return (key === '' ? this.rules.ratePeriodMs : this.rules.keyRatePeriodMs) * this.#unitsPerMs
  }
}
