/**
 * Reads the binary form of OTLP, which SDKs use by default, into the objects that its JSON form has. Members that
 * Troupe does not show are skipped.
 */

import { invalidArgument } from '../../base/argument.ts'
import { BODY_PARTS_LIMIT } from '../../base/limit.ts'

type Kind = 'text' | 'id' | 'fixed64' | 'integer' | 'double' | 'boolean' | (() => Message)
/** The members of a message by their numbers in Protocol Buffers. The name of a list ends in `[]`. */
type Message = Readonly<Record<number, readonly [name: string, kind: Kind]>>

const VALUE: Message = {
  1: ['stringValue', 'text'],
  2: ['boolValue', 'boolean'],
  3: ['intValue', 'integer'],
  4: ['doubleValue', 'double'],
  5: ['arrayValue', () => ({ 1: ['values[]', () => VALUE] })],
  6: ['kvlistValue', () => ({ 1: ['values[]', () => ATTRIBUTE] })],
}
const ATTRIBUTE: Message = { 1: ['key', 'text'], 2: ['value', () => VALUE] }
const LINK: Message = { 1: ['traceId', 'id'], 2: ['spanId', 'id'] }
const SPAN: Message = {
  1: ['traceId', 'id'],
  2: ['spanId', 'id'],
  4: ['parentSpanId', 'id'],
  5: ['name', 'text'],
  6: ['kind', 'integer'],
  7: ['startTimeUnixNano', 'fixed64'],
  8: ['endTimeUnixNano', 'fixed64'],
  9: ['attributes[]', () => ATTRIBUTE],
  13: ['links[]', () => LINK],
  15: ['status', () => ({ 3: ['code', 'integer'] })],
}
const SCOPE_SPANS: Message = { 1: ['scope', () => ({ 1: ['name', 'text'] })], 2: ['spans[]', () => SPAN] }
const RESOURCE_SPANS: Message = {
  1: ['resource', () => ({ 1: ['attributes[]', () => ATTRIBUTE] })],
  2: ['scopeSpans[]', () => SCOPE_SPANS],
}
const REQUEST: Message = { 1: ['resourceSpans[]', () => RESOURCE_SPANS] }

/** How deep a message may be nested. A span has six levels, and the values of its attributes may have some more. */
const MOST_LEVELS = 32
const [VARINT, BITS_64, BYTES, BITS_32] = [0, 1, 2, 5]
const DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Reads a request with spans. Throws `INVALID_ARGUMENT` for anything but a message of Protocol Buffers. */
export function parseOtlpTraces(bytes: Uint8Array): unknown {
  try {
    return readMessage(bytes, REQUEST, 0, { left: BODY_PARTS_LIMIT })
  } catch (cause) {
    throw invalidArgument(
      'the body must be an `ExportTraceServiceRequest` in the binary form of OTLP, with texts in UTF-8 and at most 500,000 parts',
      cause,
    )
  }
}

/** How many more messages a request may have. */
interface Room {
  left: number
}

function readMessage(bytes: Uint8Array, message: Message, level: number, room: Room): unknown {
  if (room.left-- === 0) throw new RangeError(`the request must have at most ${BODY_PARTS_LIMIT} parts`)
  if (level > MOST_LEVELS) throw new RangeError(`the message must have at most ${MOST_LEVELS} levels`)
  const found: Record<string, unknown> = {}
  const input = new Input(bytes)
  while (!input.isAtEnd) {
    const tag = Number(input.varint())
    const raw = input.field(tag & 7)
    const [name, kind] = message[tag >>> 3] ?? []
    if (name === undefined || kind === undefined) continue
    const value = convert(raw, kind, level, room)
    const list = name.endsWith('[]') ? name.slice(0, -2) : undefined
    if (list === undefined) found[name] = value
    else if (found[list] === undefined) found[list] = [value]
    else (found[list] as unknown[]).push(value)
  }
  return found
}

function convert(raw: bigint | Uint8Array, kind: Kind, level: number, room: Room): unknown {
  if (typeof raw === 'bigint') {
    if (kind === 'fixed64') return String(raw)
    if (kind === 'integer') return String(BigInt.asIntN(64, raw))
    if (kind === 'boolean') return raw !== 0n
    if (kind === 'double') return new Float64Array(BigUint64Array.of(raw).buffer)[0]
  } else {
    if (kind === 'text') return DECODER.decode(raw)
    if (kind === 'id') return Array.from(raw, (byte) => byte.toString(16).padStart(2, '0')).join('')
    if (typeof kind === 'function') return readMessage(raw, kind(), level + 1, room)
  }
  throw new TypeError('a field has another type than in the definition of OTLP')
}

class Input {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  field(type: number): bigint | Uint8Array {
    if (type === VARINT) return this.varint()
    if (type === BITS_64) return this.#view.getBigUint64(this.#skip(8), true)
    if (type === BITS_32) return BigInt(this.#view.getUint32(this.#skip(4), true))
    if (type !== BYTES) throw new TypeError(`a field has the unknown type ${type}`)
    const length = Number(this.varint())
    const start = this.#skip(length)
    return this.#bytes.subarray(start, start + length)
  }

  varint(): bigint {
    let value = 0n
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.#view.getUint8(this.#skip(1))
      value |= BigInt(byte & 127) << shift
      if (byte < 128) return BigInt.asUintN(64, value)
    }
    throw new RangeError('a number must have at most ten bytes')
  }

  #skip(length: number): number {
    const start = this.#at
    this.#at += length
    if (this.#at > this.#bytes.length) throw new RangeError('the message ends within a field')
    return start
  }
}
