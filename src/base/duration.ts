/** Reads durations as people write them. */

import type { Millis } from './time.ts'

const DURATION = /^(?:\d+(?:\.\d+)?(?:ms|s|m|h|d))+$/
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** Reads a duration with units, such as `90s` or `1h30m`. */
export function readDuration(text: string): Millis | undefined {
  if (!DURATION.test(text)) return undefined
  const parts = [...text.matchAll(DURATION_PART)]
  return parts.reduce((sum, [, digits, unit = '']) => sum + Number(digits) * (UNIT_MS[unit] ?? 0), 0)
}
