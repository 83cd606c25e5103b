/** Writes any value of an application as JSON, and reads it back unchanged. `JsonValue` describes the forms. */

import { badArgument, invalidArgument } from '../../../base/argument.ts'
import { type DateValue, dateAt, parseTime } from '../../../base/calendar/date.ts'
import { messageOf, TroupeError } from '../../../base/error.ts'
import { BODY_PARTS_LIMIT, STORED_LIMIT_DEPTH, VALUE_LIMIT_DEPTH } from '../../../base/limit.ts'
import { bigintText, readBigint } from '../../../base/value/bigint-text.ts'
import { heldFields } from '../../../base/value/hidden-content.ts'
import { checkNesting, roundedNumber } from '../../../base/value/json.ts'
import type { JsonValue } from './answer/basic.ts'

type Buffers = new (buffer: ArrayBufferLike) => ArrayBufferView

const BUFFERS: Readonly<Record<string, Buffers>> = {
  DataView,
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
}
/** The numbers that JSON cannot write. */
const NUMBERS: ReadonlyMap<string, number> = new Map([
  ['NaN', Number.NaN],
  ['Infinity', Number.POSITIVE_INFINITY],
  ['-Infinity', Number.NEGATIVE_INFINITY],
  ['-0', -0],
])
/** About how many characters of a value's JSON may be repetitions of objects. */
const MOST_REPEATED = 8 * 1024 * 1024
/** About how many characters a name or a small value takes. */
const PART_CHARACTERS = 10
const PLAIN_LEVELS = 32

/** The objects that contain a value, innermost last. */
type Above = readonly object[]

/** The place of a value in the JSON that is being read. */
interface Place {
  readonly above: Above
  /** Only the file of an export may have patterns. Compiling one of 11 kB can take 14 s and 700 MB. */
  readonly isExport?: true
}

/** Reads a text as JSON. Refuses numbers that would change silently, because JavaScript would round them. */
export function parseJson(text: string): JsonValue {
  const json = parseAnyJson(text)
  const rounded = roundedNumber(text)
  if (rounded === undefined) return json
  const form = /^-?\d+$/.test(rounded) ? `{"$bigint":"${rounded}"} or a string` : 'a string'
  throw invalidArgument(`a JSON number cannot hold ${rounded} exactly: send ${form}`)
}

/** Rounds large numbers. */
export function parseAnyJson(text: string): JsonValue {
  checkNesting(text, 'the body', { parts: BODY_PARTS_LIMIT, items: Number.POSITIVE_INFINITY, remedy: 'divide it' })
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw invalidArgument(`the body is not JSON: ${messageOf(cause)}`)
  }
}

/**
 * Writes a value as JSON. JSON repeats an object wherever the value refers to it, so a small value can become huge:
 * then this throws `TOO_LARGE`.
 */
export function toJson(value: unknown): JsonValue {
  return isPlainJson(value) ? (value as JsonValue) : jsonOf(value, [], { seen: new Set(), left: MOST_REPEATED })
}

/**
 * Whether a value is its own JSON, as most are. It is also false for a very large or deep value.
 *
 * @param isExact whether to refuse what JSON would lose or a store would change, such as a member of an array
 */
export function isPlainJson(value: unknown, isExact = false): boolean {
  return roomAfter(value, MOST_REPEATED, PLAIN_LEVELS, isExact) >= 0
}

/** Subtracts at least as many characters as a repeat of the value would count. Returns -1 if the value is not plain. */
function roomAfter(value: unknown, room: number, levels: number, isExact: boolean): number {
  if (typeof value === 'string') return isExact && !value.isWellFormed() ? -1 : room - value.length
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0) ? room : -1
  if (value === null || typeof value === 'boolean') return room
  if (typeof value !== 'object' || levels === 0) return -1
  let left = room - PART_CHARACTERS
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && left >= 0; at++)
      left = roomAfter(value[at], left - 3 * PART_CHARACTERS, levels - 1, isExact)
    return isExact && left >= 0 && Object.keys(value).length > value.length ? -1 : left
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return -1
  for (const name in value) {
    if (left < 0 || name[0] === '$' || (isExact && (name === '__proto__' || !name.isWellFormed()))) return -1
    left = roomAfter(value[name as keyof object], left - 2 * PART_CHARACTERS - name.length, levels - 1, isExact)
  }
  return left
}

/** For a member that an answer leaves out if it has no value. */
export function optionalJson(value: unknown): JsonValue | undefined {
  return value === undefined ? undefined : toJson(value)
}

/** For an item of a stream. An error would bring its reader back to the same item for ever. */
export function valueOrReason(value: unknown): { readonly value: JsonValue } | { readonly unreadable: string } {
  try {
    return { value: toJson(value) }
  } catch (error) {
    return { unreadable: messageOf(error) }
  }
}

/** The objects of a value that were written so far, and how much of them may still be repeated. */
interface Repeats {
  readonly seen: Set<object>
  left: number
}

/** Counts what the JSON has, but the encoded value has not: a hole, or a repeated object without those within it. */
function countRepeat(characters: number, repeats: Repeats): void {
  repeats.left -= PART_CHARACTERS + characters
  if (repeats.left >= 0) return
  throw new TroupeError(
    'TOO_LARGE',
    'this value has too many holes or repeated objects to be written as JSON: read it in a program that uses Troupe',
  )
}

function ownCharacters(value: object): number {
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength
  if (value instanceof Error || value instanceof RegExp) return String(value).length
  const parts: readonly unknown[] = (
    value instanceof Map || value instanceof Set ? [...value.entries()] : Object.entries(value)
  ).flat()
  return parts.reduce<number>((sum, part) => sum + PART_CHARACTERS + (typeof part === 'string' ? part.length : 0), 0)
}

function jsonOf(value: unknown, above: Above, repeats: Repeats): JsonValue {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value
  if (typeof value === 'bigint') return { $bigint: bigintText(value) }
  if (typeof value === 'number') {
    if (Object.is(value, -0)) return { $number: '-0' }
    return Number.isFinite(value) ? value : { $number: `${value}` }
  }
  if (typeof value !== 'object') return { $undefined: true }
  const at = above.lastIndexOf(value)
  if (at >= 0) return { $circular: above.length - at }
  if (repeats.seen.has(value)) countRepeat(ownCharacters(value), repeats)
  repeats.seen.add(value)
  const within = [...above, value]
  const inner = (part: unknown): JsonValue => jsonOf(part, within, repeats)
  const holes = Array.isArray(value) ? value.reduce((left) => left - 1, value.length) : 0
  if (holes > 0) countRepeat(PART_CHARACTERS * holes, repeats)
  if (Array.isArray(value)) return Array.from(value, inner)
  return formOf(value, inner) ?? objectForm(value, inner)
}

/**
 * Turns JSON into the value that it stands for. Throws `INVALID_ARGUMENT` for an object with a single member whose name
 * begins with `$`, if that is no known form.
 */
export function fromJson(json: JsonValue, place: Place = { above: [] }): unknown {
  if (typeof json !== 'object' || json === null || (place.above.length === 0 && isPlainJson(json))) return json
  if (Array.isArray(json)) return filled([] as unknown[], place, json, (array, part) => array.push(part))
  const [name = '', ...others] = Object.keys(json)
  const object = json as Readonly<Record<string, JsonValue>>
  if (others.length > 0 || !name.startsWith('$')) return readObject(object, place)
  const read = FORMS[name]
  if (read === undefined) {
    const remedy = `write {"$object":{"${name}":…}} for an object with this member`
    throw badArgument('an object with one member that begins with $', `one of ${Object.keys(FORMS).join(', ')}`, name, {
      remedy,
    })
  }
  return read(object[name] ?? null, place)
}

/** Like `fromJson`, for a file that a user imports. */
export function fromExport(json: JsonValue): unknown {
  return fromJson(json, { above: [], isExport: true })
}

function inside(place: Place, container: object): Place {
  if (place.above.length >= (place.isExport ? STORED_LIMIT_DEPTH : VALUE_LIMIT_DEPTH))
    throw invalidArgument(`a value is nested more than ${VALUE_LIMIT_DEPTH} levels deep`)
  return { ...place, above: [...place.above, container] }
}

/** Writes an object that is neither an array nor plain in its form with `$`; returns undefined for a plain one. */
function formOf(value: object, inner: (part: unknown) => JsonValue): JsonValue | undefined {
  if (value instanceof Uint8Array) return { $bytes: value.toBase64() }
  if (value instanceof Map) return { $map: Array.from(value, ([key, part]) => [inner(key), inner(part)]) }
  if (value instanceof Set) return { $set: Array.from(value, inner) }
  if (value instanceof RegExp) return { $regexp: [value.source, value.flags] }
  if (value instanceof Error) {
    const held = partsOf(value).flatMap((field) => {
      const part: unknown = Reflect.get(value, field)
      return part === undefined ? [] : [[field, inner(part)] as const]
    })
    return { $error: { name: value.name, message: value.message, ...Object.fromEntries(held) } }
  }
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (type === 'Date') {
    const date = value as DateValue
    return { $date: Number.isNaN(date.getTime()) ? 'invalid' : date.toISOString() }
  }
  return type === 'ArrayBuffer' || type in BUFFERS
    ? { $buffer: [type, bytesOf(value as ArrayBuffer | ArrayBufferView).toBase64()] }
    : undefined
}

/** The fields of an error that hold other values. */
function partsOf(error: Error): readonly string[] {
  return ['cause', ...heldFields(error)]
}

function objectForm(value: object, inner: (part: unknown) => JsonValue): JsonValue {
  const entries = Object.entries(value).map(([name, part]) => [name, inner(part)] as const)
  const json = Object.fromEntries(entries)
  return entries.length === 1 && entries[0]?.[0].startsWith('$') === true ? { $object: json } : json
}

type Reader = (json: JsonValue, place: Place) => unknown

const FORMS: Readonly<Record<string, Reader>> = {
  $bigint: (json) => {
    const value = typeof json === 'string' ? readBigint(json) : undefined
    if (value !== undefined) return value
    throw badForm('$bigint', 'a string of digits', json)
  },
  $number: (json) => {
    const number = typeof json === 'string' ? NUMBERS.get(json) : undefined
    if (number !== undefined) return number
    throw badForm('$number', [...NUMBERS.keys()].join(', '), json)
  },
  $undefined: () => undefined,
  $date: (json) => {
    const time = json === 'invalid' ? Number.NaN : typeof json === 'string' ? parseTime(json) : undefined
    if (time !== undefined) return dateAt(time)
    throw badForm('$date', "a time such as '2026-01-31T12:00:00Z'", json)
  },
  $bytes: (json) => readBase64('$bytes', json),
  $buffer: (json) => {
    const [type, text = null] = listOf('$buffer', json)
    const { buffer } = readBase64('$buffer', text)
    if (type === 'ArrayBuffer') return buffer
    const Type = typeof type === 'string' ? BUFFERS[type] : undefined
    try {
      if (Type !== undefined) return new Type(buffer)
    } catch {
      // Ignore the error: the bytes do not fill whole numbers of the array's type. The value is refused below.
    }
    throw badForm('$buffer', 'a type and bytes in base64', json)
  },
  $map: (json, place) => {
    const map = new Map<unknown, unknown>()
    const within = inside(place, map)
    for (const pair of listOf('$map', json)) {
      if (!Array.isArray(pair)) throw badForm('$map', 'a list of pairs', json)
      const [key, part] = pair
      map.set(fromJson(key, within), fromJson(part, within))
    }
    return map
  },
  $set: (json, place) => filled(new Set<unknown>(), place, listOf('$set', json), (set, part) => set.add(part)),
  $regexp: (json, { isExport }) => {
    if (!isExport) throw invalidArgument('a request cannot have a $regexp: send its pattern and its flags as strings')
    const [source, flags] = listOf('$regexp', json)
    try {
      if (typeof source === 'string' && typeof flags === 'string') return new RegExp(source, flags)
    } catch {
      // Ignore the error, because the value is refused below.
    }
    throw badForm('$regexp', 'a pattern and its flags', json)
  },
  $error: (json, place) => {
    if (typeof json !== 'object' || json === null) throw badForm('$error', 'an object with name and message', json)
    const { name, message, ...parts } = json as Readonly<Record<string, JsonValue>>
    if (typeof name !== 'string' || typeof message !== 'string') throw badForm('$error', 'a name and a message', json)
    const error = stacklessError(message)
    error.name = name
    for (const field of partsOf(error)) {
      const part = parts[field]
      if (part === undefined) continue
      // Make the field not enumerable, as if the constructor had set it.
      const property = { value: fromJson(part, inside(place, error)), writable: true, configurable: true }
      Object.defineProperty(error, field, property)
    }
    return error
  },
  $circular: (json, { above }) => {
    const found = typeof json === 'number' ? above[above.length - json] : undefined
    if (found !== undefined) return found
    throw badForm('$circular', 'how many levels above the object is', json)
  },
  $object: (json, place) => {
    if (typeof json === 'object' && json !== null && !Array.isArray(json)) {
      return readObject(json as Readonly<Record<string, JsonValue>>, place)
    }
    throw badForm('$object', 'an object', json)
  },
}

/** No value keeps a stack, and the stacks of a body full of errors would take seconds. */
function stacklessError(message: string): Error {
  const frames: unknown = Reflect.get(Error, 'stackTraceLimit')
  Reflect.set(Error, 'stackTraceLimit', 0)
  const error = new Error(message)
  Reflect.set(Error, 'stackTraceLimit', frames)
  return error
}

function readObject(json: Readonly<Record<string, JsonValue>>, place: Place): object {
  const object = {}
  const within = inside(place, object)
  for (const [name, part] of Object.entries(json)) {
    // Define the member instead of assigning it: an assignment to `__proto__` would set the prototype.
    const property = { value: fromJson(part, within), enumerable: true, writable: true, configurable: true }
    Object.defineProperty(object, name, property)
  }
  return object
}

function filled<Container extends object>(
  container: Container,
  place: Place,
  parts: readonly JsonValue[],
  add: (container: Container, part: unknown) => unknown,
): Container {
  const within = inside(place, container)
  for (const part of parts) add(container, fromJson(part, within))
  return container
}

function listOf(form: string, json: JsonValue): readonly JsonValue[] {
  if (Array.isArray(json)) return json
  throw badForm(form, 'an array', json)
}

function badForm(form: string, rule: string, json: unknown): Error {
  return badArgument(`the member ${form}`, rule, json)
}

function bytesOf(buffer: ArrayBuffer | ArrayBufferView): Uint8Array {
  return ArrayBuffer.isView(buffer)
    ? new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
    : new Uint8Array(buffer)
}

function readBase64(form: string, json: JsonValue): Uint8Array {
  try {
    if (typeof json === 'string') return Uint8Array.fromBase64(json)
  } catch {
    // Ignore the error, because the value is refused below.
  }
  throw badForm(form, 'bytes in base64', json)
}
