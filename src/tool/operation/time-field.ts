/** The fields for durations and for points in time. */

import { parseTime } from '../../base/calendar/date.ts'
import { durationRule, millisOf } from '../../base/duration.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { type Field, field, optionalInteger } from './field.ts'

/** The least typed number without a unit that means milliseconds. Smaller numbers are probably meant as seconds. */
const LEAST_BARE_MS = 100

/** Milliseconds, or a text such as `90s` or `1h30m`. The command line leaves the upper limit to the call. */
export function duration(
  help: string,
  least: Millis = 1,
  most: Millis = Number.MAX_SAFE_INTEGER,
): Field<Millis | undefined> {
  const schema = { anyOf: [optionalInteger(help, least, most).schema, { type: 'string' }] }
  const plain = field({ help, schema }, durationRule(least, most), (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : millisOf(text)
    return value >= least && value <= most ? value : undefined
  })
  const typed = field(plain, 'a number with a unit, such as 500ms, 5s, 10m, 2h or 3d', (text, { wrong }) => {
    const value = parseDuration(text)
    if (value !== undefined && value < least) throw wrong(`at least ${least}ms`, text)
    return value
  })
  return { ...plain, placeholder: 'DURATION', read: (given) => (given.isTyped ? typed : plain).read(given) }
}

/** Milliseconds since 1970. A person can also type a date and time. */
export function time(help: string): Field<WallMillis | undefined> {
  const plain = optionalInteger(help, 0)
  const rule = 'a time that exists, such as 2031-12-24T18:00+01:00 (without a time zone: UTC)'
  const typed = field(plain, rule, readTime)
  return { ...plain, placeholder: 'TIME', read: (given) => (given.isTyped ? typed : plain).read(given) }
}

/** Reads a date and time, or milliseconds since 1970. */
export function readTime(text: string): WallMillis | undefined {
  return /^\d{12,15}$/.test(text) ? Number(text) : parseTime(text)
}

/** Reads a duration that a person has typed. */
export function parseDuration(text: string): Millis | undefined {
  if (/^\d+$/.test(text)) return Number(text) === 0 || Number(text) >= LEAST_BARE_MS ? Number(text) : undefined
  const millis = millisOf(text)
  return Number.isNaN(millis) ? undefined : millis
}
