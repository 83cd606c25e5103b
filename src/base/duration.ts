/** Reads and checks durations, which applications give in milliseconds or as a text. */

import { badArgument, LONGEST_MS } from './argument.ts'
import { required } from './assert.ts'
import type { Millis } from './time.ts'

/** Milliseconds, or a text with units: `'500ms'`, `'30s'`, `'30m'`, `'2h'`, `'7d'` or `'1h30m'`. */
export type Duration =
  Millis | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}` | `${number}${`d${number}h` | `h${number}m` | `m${number}s`}`

const FIRST_PART = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)/
const UNIT_MS: Readonly<Record<string, Millis>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 }
const YEAR_MS: Millis = 365 * 86_400_000

/** Returns the milliseconds of a duration, and NaN for any other value. */
export function millisOf(given: unknown): Millis {
  if (typeof given === 'number') return given
  return typeof given === 'string' ? parse(given) : Number.NaN
}

function parse(text: string): Millis {
  let sum = 0
  let rest = text
  do {
    const part = FIRST_PART.exec(rest)
    if (part === null) return Number.NaN
    sum += Number(part[1]) * required(UNIT_MS[required(part[2], 'a unit')], 'the length of a unit')
    rest = rest.slice(part[0].length)
  } while (rest !== '')
  // In floating point, 1.1 hours are not exactly 3,960,000 ms.
  return Number.isInteger(sum) ? sum : Math.round(sum * 1000) / 1000
}

export function checkedDuration(name: string, given: unknown, least: Millis = 0, most: Millis = LONGEST_MS): Millis {
  const millis = millisOf(given)
  if (millis >= least && millis <= most) return millis
  throw badArgument(name, durationRule(least, most), given)
}

export function checkedDurationOrInfinity(name: string, given: unknown, least: Millis = 0): Millis {
  const millis = millisOf(given)
  if (millis >= least && (millis <= LONGEST_MS || given === Number.POSITIVE_INFINITY)) return millis
  throw badArgument(name, `${durationRule(least, LONGEST_MS)}, or Infinity`, given)
}

export function checkedWholeDuration(name: string, given: unknown, least: Millis, most?: Millis): Millis {
  const millis = checkedDuration(name, given, least, most)
  if (Number.isInteger(millis)) return millis
  throw badArgument(name, 'a whole number of milliseconds', given)
}

/** The rule for a duration, as an error states it. */
export function durationRule(least: Millis, most: Millis): string {
  const range =
    most === Number.POSITIVE_INFINITY ? `of at least ${bound(least)}` : `from ${bound(least)} to ${bound(most)}`
  return `a duration ${range} (milliseconds, or a text such as '5s')`
}

function bound(millis: Millis): string {
  if (millis === 0) return '0'
  if (Math.abs(millis) >= 2 * YEAR_MS) return `${Math.trunc(millis / YEAR_MS)} years`
  const [unit, length] = Object.entries(UNIT_MS).find(([, each]) => millis % each === 0) ?? ['ms', 1]
  return `${millis / length}${unit}`
}
