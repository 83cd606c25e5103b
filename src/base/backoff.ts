/** Exponential backoff with jitter. Programs that lose a server together then do not return together. */

import type { Random } from './random.ts'
import type { Millis } from './time.ts'

/** The lengths of the pauses between attempts, before the jitter. */
export interface Pauses {
  readonly firstMs: Millis
  readonly longestMs: Millis
  /** How many times as long as the one before each pause is. The default is 2. */
  readonly growth?: number
}

/** The length of a pause that follows so many earlier pauses, without jitter. */
export function pauseLength({ firstMs, longestMs, growth = 2 }: Pauses, earlier: number): Millis {
  // After many failures the power is Infinity, and 0 times that is NaN.
  return firstMs === 0 ? 0 : Math.min(longestMs, firstMs * growth ** earlier)
}

/** A random time from half of `length` to all of it. */
export function withJitter(length: Millis, random: Pick<Random, 'next'>): Millis {
  return length * (0.5 + random.next() / 2)
}

/** Counts the failures in a row of one task, and says how long to pause after each. */
export class Backoff {
  readonly #pauses: Pauses
  readonly #random: Pick<Random, 'next'>
  #failures = 0

  constructor(pauses: Pauses, random: Pick<Random, 'next'>) {
    this.#pauses = pauses
    this.#random = random
  }

  /** Counts a failure, and returns the pause before the next attempt. */
  next(): Millis {
    return withJitter(pauseLength(this.#pauses, this.#failures++), this.#random)
  }

  /** Notes a success, so that the next pause is short again. */
  reset(): void {
    this.#failures = 0
  }
}

const LINE_PAUSES: Pauses = { firstMs: 5000, longestMs: 300_000, growth: 3 }

/** Spaces the lines of progress in a log ever wider, so that long work needs only a few. */
export class LinePace {
  #lines = 0
  #dueAt: Millis = Number.NEGATIVE_INFINITY

  /** Whether a line may be written now. If so, it counts as written. */
  admits(now: Millis): boolean {
    if (now < this.#dueAt) return false
    this.#dueAt = now + pauseLength(LINE_PAUSES, this.#lines++)
    return true
  }
}
