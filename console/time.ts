/** Shows times and durations. One switch between the reader's own time zone and UTC applies to the whole console. */

import { computed, signal } from '@preact/signals'

export type Zone = 'local' | 'UTC'

const PLACE = 'troupe-zone'
/** The language of dates. It is English, because the console is, and puts the day before the month and has 24 hours. */
const LOCALE = 'en-GB'
const DAY_MS = 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, min: 60_000, h: 3_600_000, d: DAY_MS }

export const zone = signal<Zone>(localStorage.getItem(PLACE) === 'UTC' ? 'UTC' : 'local')

zone.subscribe((chosen) => localStorage.setItem(PLACE, chosen))

/** The IANA name of the chosen zone, such as `Europe/Berlin`. */
const zoneName = computed(() =>
  zone.value === 'UTC' ? 'UTC' : new Intl.DateTimeFormat(LOCALE).resolvedOptions().timeZone,
)

const formats = computed(() => {
  const timeZone = zoneName.value
  const day = { day: 'numeric', month: 'short' } as const
  const clock = { hour: '2-digit', minute: '2-digit', second: '2-digit' } as const
  return {
    clock: new Intl.DateTimeFormat(LOCALE, { timeZone, ...clock }),
    date: new Intl.DateTimeFormat(LOCALE, { timeZone, ...day, year: 'numeric' }),
    dayAndClock: new Intl.DateTimeFormat(LOCALE, { timeZone, ...day, hour: '2-digit', minute: '2-digit' }),
    yearAndClock: new Intl.DateTimeFormat(LOCALE, {
      timeZone,
      ...day,
      year: 'numeric',
      hour: '2-digit',
      minute: '2-digit',
    }),
    year: new Intl.DateTimeFormat(LOCALE, { timeZone, year: 'numeric' }),
    zone: new Intl.DateTimeFormat(LOCALE, { timeZone, timeZoneName: 'short' }),
  }
})

export interface TimeText {
  readonly text: string
  /** The short name of the time zone at that time, such as `CEST`. */
  readonly zone: string
}

/** Writes the time of day for a time of today, otherwise the day with hours and minutes, and any other year. */
export function timeText(at: number): TimeText {
  const { clock, date, dayAndClock, year, yearAndClock } = formats.value
  const isToday = Math.abs(at - Date.now()) < DAY_MS && date.format(at) === date.format(Date.now())
  const isThisYear = isToday || year.format(at) === year.format(Date.now())
  return { text: (isToday ? clock : isThisYear ? dayAndClock : yearAndClock).format(at), zone: zoneAt(at) }
}

/** Writes a time with its date, for tooltips. */
export function fullTime(at: number): string {
  const { clock, date } = formats.value
  return `${date.format(at)}, ${clock.format(at)} ${zoneAt(at)}`
}

/** Writes a time in another zone, such as that of a schedule; undefined if it is the same as in the chosen zone. */
export function timeIn(at: number, timeZone: string): string | undefined {
  const options = { weekday: 'short', hour: '2-digit', minute: '2-digit', timeZoneName: 'short' } as const
  const text = new Intl.DateTimeFormat(LOCALE, { ...options, timeZone }).format(at)
  const own = new Intl.DateTimeFormat(LOCALE, { ...options, timeZone: zoneName.value }).format(at)
  return text === own ? undefined : text
}

/** Writes a time as the value of a `datetime-local` field in the chosen zone; empty if the number is no time. */
export function fieldTime(at: number): string {
  const offset = zone.value === 'UTC' ? 0 : new Date(at).getTimezoneOffset() * 60_000
  const shifted = new Date(at - offset)
  return Number.isNaN(shifted.getTime()) ? '' : shifted.toISOString().slice(0, 16)
}

/** Reads the value of a `datetime-local` field. While the user types a year, the time may lie before 1970. */
export function timeOfField(text: string): number | undefined {
  const at = Date.parse(zone.value === 'UTC' ? `${text}Z` : text)
  return at >= 0 ? at : undefined
}

function zoneAt(at: number): string {
  return formats.value.zone.formatToParts(at).find(({ type }) => type === 'timeZoneName')?.value ?? 'UTC'
}

/** Reads a duration with its unit, such as `30s`; undefined for any other text. */
export function parseDuration(text: string): number | undefined {
  const [, digits, unit = ''] = /^\s*(\d{1,9}(?:\.\d+)?)\s*(ms|s|m|min|h|d)\s*$/.exec(text) ?? []
  return digits === undefined ? undefined : Math.round(Number(digits) * (UNIT_MS[unit] ?? 0))
}

/** Writes a duration with its two largest units, such as `3 min 12 s`. */
export function duration(ms: number): string {
  if (ms < 1) return ms === 0 ? '0 ms' : `${ms.toFixed(2)} ms`
  if (ms < 10) return `${ms.toFixed(1)} ms`
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 10_000 && ms % 1_000 !== 0) return `${(ms / 1_000).toFixed(1)} s`
  if (ms < 60_000) return `${Math.floor(ms / 1_000)} s`
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 3_600) return two(Math.floor(seconds / 60), 'min', seconds % 60, 's')
  const minutes = Math.floor(seconds / 60)
  if (minutes < 1_440) return two(Math.floor(minutes / 60), 'h', minutes % 60, 'min')
  return two(Math.floor(minutes / 1_440), 'd', Math.floor((minutes % 1_440) / 60), 'h')
}

function two(large: number, largeUnit: string, small: number, smallUnit: string): string {
  return small === 0 ? `${large} ${largeUnit}` : `${large} ${largeUnit} ${small} ${smallUnit}`
}
