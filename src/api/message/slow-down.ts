/** Recognises the error with which a handler or a step asks for a pause. `platform/handler/slow-down.ts` makes it. */

import type { Millis } from '../../base/time.ts'

/** The pause that an error of `slowDown` asks for. */
export interface SlowDown {
  /** A whole number of at least 1. */
  readonly holdMs: Millis
  readonly scope: 'key' | 'all'
}

export const LONGEST_HOLD_MS: Millis = 3650 * 86_400_000

/**
 * Returns the pause that a thrown value asks for; undefined for any other failure. It reads only plain fields, because
 * the error may come from a thread or from another copy of the package. The function never throws.
 */
export function slowDownOf(thrown: unknown): SlowDown | undefined {
  try {
    const { name, holdMs, scope } = Object(thrown)
    const isPause = name === 'SlowDown' && Number.isInteger(holdMs) && holdMs >= 1 && holdMs <= LONGEST_HOLD_MS
    return isPause && (scope === 'key' || scope === 'all') ? { holdMs, scope } : undefined
  } catch {
    return undefined
  }
}
