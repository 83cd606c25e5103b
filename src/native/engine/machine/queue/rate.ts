/** Rate limits: a token bucket is stored as one number, the time at which it will be full again (GCRA, ITU-T I.371). */

import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'

/** Returns the time at which a bucket is full again, after a token was taken from it at `now`. */
export function spentAt(fullAt: LeaderMicros, now: LeaderMicros, rate: number, period: number): LeaderMicros {
  return Math.max(fullAt, now) + period / rate
}

/** Returns when a bucket has a token again, if it will be full at `fullAt` and holds the tokens of one period. */
export function openingOf(fullAt: LeaderMicros, rate: number, period: number): LeaderMicros {
  return fullAt + period / rate - period
}

/** Returns when a bucket that has one token at `since` is full again. Used if earlier deliveries are not known. */
export function unknownAt(since: LeaderMicros, rate: number, period: number): LeaderMicros {
  return since + period - period / rate
}

/**
 * Whether a rate limit is kept in the log. A rate of more than one message a second is not, because a change of leader
 * takes a second, too.
 */
const SLOW_MICROS: LeaderMicros = 1_000_000

/**
 * For rates below one message a second: when each token bucket is full again, by key (`''` for the queue). The log
 * records the tokens of settled deliveries. So a limit of one message a day also holds after a change of leader.
 */
export class SpentRates {
  readonly #spent: Map<string, HeapEntry<string>> = new Map()
  readonly #due: Heap<string> = new Heap()

  get isEmpty(): boolean {
    return this.#spent.size === 0
  }

  get dueAt(): LeaderMicros {
    return this.#due.lowest
  }

  *all(): Generator<readonly [key: string, fullAt: LeaderMicros]> {
    for (const [key, { priority }] of this.#spent) yield [key, priority]
  }

  spend(key: string, now: LeaderMicros, rate: number, period: number): void {
    if (period / rate < SLOW_MICROS) return
    this.set(key, Math.ceil(spentAt(this.#spent.get(key)?.priority ?? 0, now, rate, period)))
  }

  set(key: string, fullAt: LeaderMicros): void {
    const at = Math.min(fullAt, Number.MAX_SAFE_INTEGER)
    const known = this.#spent.get(key)
    if (known === undefined) this.#spent.set(key, this.#due.add(key, at))
    else this.#due.update(known, at)
  }

  clear(): void {
    this.advance(Number.POSITIVE_INFINITY)
  }

  /** Forgets token buckets that are full again. */
  advance(time: LeaderMicros): void {
    while (!this.isEmpty && this.#due.lowest <= time) this.#spent.delete(this.#due.take() ?? '')
  }
}

/** The token buckets of a leader, by key. Full ones are forgotten. */
export class RateLimits {
  /** When each token bucket is full again, the least recently used first. */
  readonly #fullAt: Map<string, LeaderMicros> = new Map()
  /** The time since which all deliveries are known. */
  readonly #since: LeaderMicros

  constructor(since: LeaderMicros = Number.NEGATIVE_INFINITY) {
    this.#since = since
  }

  opensAt(key: string, rate: number, period: number): LeaderMicros {
    return openingOf(this.#fullAtOf(key, rate, period), rate, period)
  }

  spend(key: string, now: LeaderMicros, rate: number, period: number): void {
    const fullAt = spentAt(this.#fullAtOf(key, rate, period), now, rate, period)
    this.#fullAt.delete(key)
    this.#fullAt.set(key, fullAt)
    // Check two old buckets for each new one, and delete full ones, so that they do not pile up.
    let left = 2
    for (const [other, at] of this.#fullAt) {
      if (at > now || left-- === 0) break
      this.#fullAt.delete(other)
    }
  }

  /**
   * Sets when a bucket is full again, according to the log. The log may lack deliveries from before `#since`, so the
   * bucket is assumed to have had at most one token at that time.
   */
  know(key: string, fullAt: LeaderMicros, rate: number, period: number): void {
    this.#fullAt.set(key, Math.max(fullAt, unknownAt(this.#since, rate, period)))
  }

  /** Whether all token buckets are full. */
  isFull(now: LeaderMicros): boolean {
    for (const [key, at] of this.#fullAt) if (at <= now) this.#fullAt.delete(key)
    return this.#fullAt.size === 0
  }

  #fullAtOf(key: string, rate: number, period: number): LeaderMicros {
    return this.#fullAt.get(key) ?? unknownAt(this.#since, rate, period)
  }
}
