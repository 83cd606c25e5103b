/** Encodes and decodes Protocol Buffers without a schema: fields have numbers, and the caller knows their types. */

import { malformed } from '../../base/binary/bytes.ts'
import { appendTo } from '../../base/collection/lists.ts'
import { bytesOfText, textOfBytes } from '../shared/value/binary-text.ts'

/** The fields of a message, each with its number. Empty ones may be undefined. */
export type Message = readonly (readonly [field: number, value: Value])[]
type Value = string | Uint8Array | bigint | number | boolean | Message | undefined

const VARINT = 0
const FIXED_64 = 1
const LENGTH_DELIMITED = 2
const FIXED_32 = 5

export function encodeMessage(message: Message): Buffer {
  const parts: Uint8Array[] = []
  for (const [field, value] of message) {
    if (value === undefined) continue
    if (typeof value === 'object' || typeof value === 'string') {
      const bytes = bytesOf(value)
      parts.push(varint((field << 3) | LENGTH_DELIMITED), varint(bytes.length), bytes)
    } else parts.push(varint((field << 3) | VARINT), varint(typeof value === 'bigint' ? value : Number(value)))
  }
  return Buffer.concat(parts)
}

function bytesOf(value: string | Uint8Array | Message): Uint8Array {
  if (typeof value === 'string') return bytesOfText(value)
  return value instanceof Uint8Array ? value : encodeMessage(value)
}

function varint(value: bigint | number): Uint8Array {
  if (typeof value === 'number' && value >= 0 && value < 128) return Uint8Array.of(value)
  const bytes: number[] = []
  let rest = BigInt.asUintN(64, BigInt(value))
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128)
  bytes.push(Number(rest))
  return Uint8Array.from(bytes)
}

/** A decoded message. An absent field has the value 0 or is empty, as in Protocol Buffers. */
export class Fields {
  readonly #numbers = new Map<number, bigint>()
  readonly #bytes = new Map<number, Buffer[]>()
  readonly #source: Buffer
  #at = 0

  constructor(source: Buffer) {
    this.#source = source
    while (this.#at < source.length) this.#readField()
  }

  has(field: number): boolean {
    return this.#numbers.has(field) || this.#bytes.has(field)
  }

  number(field: number): bigint {
    return this.#numbers.get(field) ?? 0n
  }

  isTrue(field: number): boolean {
    return this.number(field) !== 0n
  }

  /** A view of the source. */
  bytes(field: number): Buffer {
    return this.#bytes.get(field)?.at(-1) ?? Buffer.alloc(0)
  }

  text(field: number): string {
    return textOfBytes(this.bytes(field))
  }

  message(field: number): Fields {
    return new Fields(this.bytes(field))
  }

  messages(field: number): Fields[] {
    return (this.#bytes.get(field) ?? []).map((bytes) => new Fields(bytes))
  }

  #readField(): void {
    const tag = Number(this.#varint())
    const [field, type] = [tag >>> 3, tag & 7]
    if (type === VARINT) this.#numbers.set(field, this.#varint())
    else if (type === LENGTH_DELIMITED) {
      const bytes = this.#take(Number(this.#varint()))
      appendTo(this.#bytes, field, bytes)
    } else if (type === FIXED_64) this.#take(8)
    else if (type === FIXED_32) this.#take(4)
    else throw malformed(`a field of a Protocol Buffers message has the unknown type ${type}`)
  }

  #varint(): bigint {
    let value = 0n
    // Numbers are faster than bigints, and exact for the first seven bytes.
    let [part, factor] = [0, 1]
    for (let length = 1; length <= 10; length++) {
      const byte = this.#source[this.#at++] ?? 128
      part += (byte & 127) * factor
      factor *= 128
      if (length === 7) [value, part, factor] = [BigInt(part), 0, 1]
      if (byte < 128) return length < 7 ? BigInt(part) : BigInt.asIntN(64, value | (BigInt(part) << 49n))
    }
    throw malformed('a number of a Protocol Buffers message has no end')
  }

  #take(length: number): Buffer {
    const end = this.#at + length
    if (!(end <= this.#source.length)) throw malformed('a Protocol Buffers message ends within a field')
    const taken = this.#source.subarray(this.#at, end)
    this.#at = end
    return taken
  }
}
