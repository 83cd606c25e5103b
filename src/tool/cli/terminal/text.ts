/** Formats values for people, and as JSON for programs. */

import { inspect } from 'node:util'
import { bigintText } from '../../../base/value/bigint-text.ts'

/**
 * Matches characters that control a terminal, end a line, or reverse the order of what follows. Stored data could clear
 * the screen or forge rows with them.
 */
const CONTROL = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu
const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
])

/** Shows control characters as in JSON, such as `\n`. */
export function visible(text: string): string {
  return text.replace(CONTROL, (character) => ESCAPES.get(character) ?? escaped(character))
}

/**
 * Shows the control characters of a text as in JSON, except for line feeds and tabs, so that a terminal can print the
 * text.
 */
export function safeLines(text: string): string {
  return text.replace(CONTROL, (character) => (/[\n\t]/.test(character) ? character : visible(character)))
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Joins cells to a line in which tabs separate them. */
export function row(...cells: readonly string[]): string {
  return cells.map(visible).join('\t')
}

/** Writes a size in bytes for people, such as `1.5 GB`. */
export function size(bytes: number): string {
  const unit = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  const value = bytes / 1000 ** unit
  return `${value < 10 && unit > 0 ? value.toFixed(1) : Math.round(value)} ${['B', 'kB', 'MB', 'GB', 'TB'][unit]}`
}

const UNITS: readonly (readonly [ms: number, unit: string])[] = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'm'],
  [1_000, 's'],
]

/**
 * Writes a duration for people, such as `90 s` or `2 m`: rounded, in the largest unit of which it has at least two, or
 * exactly one.
 */
export function elapsed(ms: number): string {
  const [length, unit] = UNITS.find(([each]) => ms >= 2 * each || ms === each) ?? [1, 'ms']
  return `${Math.round(ms / length)} ${unit}`
}

/** Writes a value for people: texts as they are, plain data as JSON, the rest as Node prints it. */
export function show(value: unknown): string {
  if (typeof value === 'string') return value
  return isPlain(value) ? json(value) : inspect(value, { depth: Number.POSITIVE_INFINITY, breakLength: 120 })
}

/** Writes any value as JSON: bigints become digits, bytes become base64, sets and maps become lists. */
export function json(value: unknown): string {
  // The objects that contain the present part, each as it is given and as it is written.
  const above: { readonly given: unknown; readonly written: unknown }[] = []
  function replace(this: unknown, _: string, given: unknown): unknown {
    if (typeof given !== 'object' || given === null) return nearest(given)
    while (above.length > 0 && above.at(-1)?.written !== this) above.pop()
    if (above.some((each) => each.given === given)) return '[Circular]'
    const written = nearest(given)
    above.push({ given, written })
    return written
  }
  return (JSON.stringify(value, replace) ?? 'null').replace(CONTROL, escaped)
}

/** Like `json`, but several times faster, for an object that has only the types of JSON. */
export function plainJson(value: object): string {
  return JSON.stringify(value).replace(CONTROL, escaped)
}

function nearest(part: unknown): unknown {
  if (typeof part === 'bigint') return bigintText(part)
  if (part instanceof Uint8Array) return Buffer.from(part.buffer, part.byteOffset, part.byteLength).toString('base64')
  if (part instanceof Map || part instanceof Set) return [...part]
  if (part instanceof Error) return { name: part.name, message: part.message }
  return part
}

function isPlain(value: unknown, above: readonly unknown[] = []): boolean {
  if (value === null || typeof value === 'boolean' || typeof value === 'number') return true
  if (typeof value === 'string') return true
  if (above.includes(value)) return false
  const isPlainPart = (part: unknown): boolean => isPlain(part, [...above, value])
  if (Array.isArray(value)) return value.every(isPlainPart)
  if (typeof value !== 'object' || Object.getPrototypeOf(value) !== Object.prototype) return false
  return Object.values(value).every(isPlainPart)
}
