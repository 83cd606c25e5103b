/** Finds the parts of an error that can be stored, if others cannot: functions, sockets, or too much data. */

import type { ValueCodec } from '../../../base/value/codec.ts'

/** The most fields that are tried. The error of an HTTP client leads to thousands of them. */
const MOST_FIELDS = 1000
/** About the bytes that a field needs beside its name and value. */
const FIELD_BYTES = 12
const HIDDEN_FIELDS: ReadonlySet<string> = new Set(['message', 'cause', 'errors', 'error', 'suppressed'])

interface Field {
  readonly name: string
  readonly value: unknown
  /** The copy that gets the field. */
  readonly holder: object
}

/** Copies the fields level by level, the small ones first, until they have `limit` bytes. */
export function storableFields(thrown: unknown, codec: ValueCodec, limit: number): object {
  const copy = {}
  const seen = new Set([thrown])
  let [bytesLeft, fieldsLeft] = [limit, MOST_FIELDS]
  for (let level = fieldsOf(thrown, copy); level.length > 0;) {
    const sized = level.slice(0, fieldsLeft).map((field) => ({ ...field, size: sizeOf(field.value, codec, limit) }))
    fieldsLeft -= sized.length
    level = []
    for (const { name, value, holder, size } of sized.sort((one, other) => one.size - other.size)) {
      const cost = FIELD_BYTES + name.length
      const isWhole = cost + size <= bytesLeft
      const shell = isWhole || seen.has(value) || cost > bytesLeft ? undefined : shellOf(value)
      if (!isWhole && shell === undefined) continue
      bytesLeft -= cost + (isWhole ? size : 0)
      Reflect.defineProperty(holder, name, { value: shell ?? value, enumerable: true, writable: true })
      if (shell !== undefined) level.push(...fieldsOf(value, shell))
      seen.add(value)
    }
  }
  return copy
}

/** A value that cannot be stored counts as too large. */
function sizeOf(value: unknown, codec: ValueCodec, limit: number): number {
  try {
    return codec.encode(value, limit).length
  } catch {
    return limit
  }
}

/** Returns an empty value for the fields. Of a socket or another emitter, only internals would be left. */
function shellOf(value: unknown): object | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  if (Array.isArray(value)) return []
  if (value instanceof Error) return Object.assign(new Error(), { name: value.name })
  const isStream = typeof Reflect.get(value, 'emit') === 'function'
  return Object.prototype.toString.call(value) === '[object Object]' && !isStream ? {} : undefined
}

function fieldsOf(source: unknown, holder: object): Field[] {
  if (typeof source !== 'object' || source === null) return []
  return Object.getOwnPropertyNames(source)
    .slice(0, MOST_FIELDS)
    .flatMap((name) => {
      const found = Object.getOwnPropertyDescriptor(source, name) ?? {}
      const isData = 'value' in found && (found.enumerable === true || HIDDEN_FIELDS.has(name))
      return isData ? { name, value: found.value as unknown, holder } : []
    })
}
