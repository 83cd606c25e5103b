/**
 * Creates `Date` objects. Code outside of `platform/` may not use the constructor of `Date`, which can also read the
 * clock.
 */

import { Unpackr } from 'msgpackr'
import type { WallMillis } from '../time.ts'

export interface DateValue {
  getTime(): number
  getUTCFullYear(): number
  getUTCMonth(): number
  setUTCMonth(month: number): WallMillis
  toISOString(): string
}

const EPOCH = new Unpackr({ structuredClone: true, moreTypes: true }).unpack(
  Uint8Array.of(0xd6, 0xff, 0, 0, 0, 0),
) as DateValue

/** Matches the day, minute, second, fraction and time zone of a date text. */
const TIME =
  /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: ?([Zz]|[+-](?:0\d|1[0-4])(?::?[0-5]\d)?))?)?$/

export const DATE_PROTOTYPE: unknown = Object.getPrototypeOf(EPOCH)

export function dateAt(time: WallMillis): DateValue {
  return dateOf(time)
}

/**
 * Reads a date, or a date and time, as in ISO 8601 and RFC 3339: `2031-12-24`, `2031-12-24 18:00` or
 * `2031-12-24T18:00:00.5+01:00`. Without a time zone it is in UTC. Undefined for other texts, and for days and times that
 * do not exist.
 */
export function parseTime(text: string): WallMillis | undefined {
  const [, day, minute = '00:00', second = '00', fraction = '', zone = 'Z'] = TIME.exec(text) ?? []
  if (day === undefined) return undefined
  const utc = `${day}T${minute}:${second}.${fraction.slice(0, 3).padEnd(3, '0')}Z`
  const date = dateOf(utc)
  // Refuse a date such as February 30, which the constructor of `Date` takes for March 2.
  if (Number.isNaN(date.getTime()) || date.toISOString() !== utc) return undefined
  return date.getTime() - offsetOf(zone)
}

function dateOf(time: WallMillis | string): DateValue {
  return Reflect.construct(EPOCH.constructor, [time]) as DateValue
}

/** By how many milliseconds a time zone such as `+01:00` is ahead of UTC. */
function offsetOf(zone: string): number {
  const [, sign, hours, minutes = '0'] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? []
  return hours === undefined ? 0 : (Number(hours) * 60 + Number(minutes)) * (sign === '-' ? -60_000 : 60_000)
}
