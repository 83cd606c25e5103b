/** Checks what actors of different programs have seen, against the times in which their programs did not run. */

import type { Millis } from '../../../src/base/time.ts'

/** A program that does not run for longer than this counts as troubled. */
const SILENCE_MS: Millis = 1500
/** For how long after its trouble, and after its start, others may still lose a program. */
const AFTER_TROUBLE_MS: Millis = 7000
const AFTER_START_MS: Millis = 3000

/** One start of a program. */
export class Life {
  readonly name: string
  /** Whether the program can use another node when it loses its own. */
  readonly isClient: boolean
  readonly #troubles: (readonly [from: Millis, to: Millis])[]
  #seenAt: Millis

  constructor(name: string, isClient: boolean, now: Millis) {
    this.name = name
    this.isClient = isClient
    this.#troubles = [[0, now + AFTER_START_MS]]
    this.#seenAt = now
  }

  /** Notes that the program runs. */
  beat(now: Millis): void {
    if (now - this.#seenAt > SILENCE_MS) this.#troubles.push([this.#seenAt, now + AFTER_TROUBLE_MS])
    this.#seenAt = now
  }

  /** Whether the program ran at this time, before it, and after it. */
  isHealthyAt(at: Millis): boolean {
    return at < this.#seenAt && !this.#troubles.some(([from, to]) => from <= at && at <= to)
  }
}

/** Something that must not happen between two healthy programs. */
export interface Mishap {
  readonly type: 'broken link' | 'ignored reply'
  readonly near: Life
  readonly far: Life
  readonly at: Millis
}

/**
 * Returns a sentence for each mishap that nothing excuses.
 *
 * @param nodes `'steady'` without faults of nodes; `'restarting'` if they only restart in an orderly way
 */
export function judgeMishaps(mishaps: readonly Mishap[], nodes: 'steady' | 'restarting' | 'faulty'): string[] {
  const mayHappen = ({ type, near, far, at }: Mishap): boolean => {
    if (nodes === 'faulty' || !near.isHealthyAt(at) || !far.isHealthyAt(at)) return true
    return nodes === 'restarting' && !(type === 'broken link' && near.isClient && far.isClient)
  }
  return mishaps
    .filter((mishap) => !mayHappen(mishap))
    .map(
      ({ type, near, far, at }) => `${type} between the healthy ${near.name} and ${far.name} at ${Math.round(at)} ms`,
    )
}
