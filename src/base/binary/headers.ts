/** Headers are named strings that travel beside a payload, such as the trace context. */

import { ByteReader, ByteWriter, malformed } from './bytes.ts'

export type Headers = Readonly<Record<string, string>>

export const HEADERS_LIMIT_BYTES = 16_384

const NONE = new Uint8Array(0)
const OWN_PROPERTY: PropertyDescriptor = { enumerable: true, writable: true, configurable: true }

/** Encodes headers as `[count u16, (name text, value text) …]`; no headers take no bytes. */
export function encodeHeaders(headers: Headers): Uint8Array {
  const names = Object.keys(headers)
  if (names.length === 0) return NONE
  const writer = new ByteWriter()
  writeNamed(writer, names, headers)
  return writer.bytes.subarray(0, writer.length)
}

/** Writes the blob that `encodeHeaders` returns, without allocating it. */
export function writeHeaders(writer: ByteWriter, headers: Headers): void {
  const start = writer.length
  writer.u32(0)
  const names = Object.keys(headers)
  if (names.length === 0) return
  writeNamed(writer, names, headers)
  writer.patchU32(start, writer.length - start - 4)
}

function writeNamed(writer: ByteWriter, names: readonly string[], headers: Headers): void {
  writer.u16(names.length)
  for (const name of names) {
    writer.text(name)
    writer.text(headers[name] ?? '')
  }
}

export function decodeHeaders(bytes: Uint8Array): Headers {
  if (bytes.length === 0) return {}
  const reader = new ByteReader(bytes)
  const headers: Record<string, string> = {}
  for (let left = reader.u16(); left > 0; left--) {
    const name = reader.likelyText('traceparent', reader.remaining)
    const value = reader.text()
    // An assignment to this name would set the prototype.
    if (name === '__proto__') Object.defineProperty(headers, name, { ...OWN_PROPERTY, value })
    else headers[name] = value
  }
  if (reader.remaining > 0) throw malformed(`a list of headers has ${reader.remaining} bytes after its last header`)
  return headers
}

/** Reads headers from the JSON of any program. Numbers and booleans become strings, and other values are left out. */
export function parseHeaders(json: string): Headers {
  const parsed: unknown = json === '{}' ? null : JSON.parse(json)
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return {}
  const plain = Object.entries(parsed).filter(([, value]) => typeof value !== 'object')
  return Object.fromEntries(plain.map(([name, value]) => [name, String(value)]))
}

/** Whether encoded headers have one of this name. Faster than `decodeHeaders`, because it decodes no value. */
export function hasHeader(bytes: Uint8Array, name: string): boolean {
  if (bytes.length === 0) return false
  const reader = new ByteReader(bytes)
  for (let left = reader.u16(); left > 0; left--) {
    if (reader.likelyText('traceparent', reader.remaining) === name) return true
    reader.blob()
  }
  return false
}

/** The header by which a child message names its flow. Only the driver reads it. */
export const PARENT_HEADER = 'troupe-parent'
/** The header by which a child tells tools its flow. A dead letter loses `PARENT_HEADER` if its flow goes on. */
export const CHILD_HEADER = 'troupe-child'
/** The header by which a flow tells tools its name, and the queues of its children. */
export const FLOW_HEADER = 'troupe-flow'
/**
 * The header of a message whose payload was uploaded in pieces. Its value is `bytes.upload`: the length, and the id of
 * the upload. Only the driver reads it.
 */
export const LARGE_HEADER = 'troupe-large'
/** The header of a message that waits long and is seldom read. An engine may treat its payload as a large one. */
export const COLD_HEADER = 'troupe-cold'
/** The header of a message whose sender waits for the result. */
export const REQUEST_HEADER = 'troupe-request'
/** The header of a message that has its own limit of attempts. */
export const MAX_ATTEMPTS_HEADER = 'troupe-max-attempts'
/** The header of a message that has its own backoff. Its value is `first factor most jitter`. */
export const RETRY_HEADER = 'troupe-retry'
/** The header of a migrated message with the id that it had at first. Applications do not see it. */
export const ORIGIN_HEADER = 'troupe-origin'

export function withoutOrigin(headers: Headers): Headers {
  if (headers[ORIGIN_HEADER] === undefined) return headers
  const { [ORIGIN_HEADER]: _origin, ...others } = headers
  return others
}
