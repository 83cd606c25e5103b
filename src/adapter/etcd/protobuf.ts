/** Encodes and decodes Protocol Buffers without a schema: fields have numbers, and the caller knows their types. */

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { malformed } from '../../base/binary/bytes.ts'
import { appendTo } from '../../base/collection/lists.ts'
import { messageOf } from '../../base/error.ts'
import { bytesOfText, textOfBytes } from '../shared/value/binary-text.ts'

/** The fields of a message, each with its number. Empty ones may be undefined. */
export type Message = readonly (readonly [field: number, value: Value])[]
type Value = string | Uint8Array | bigint | number | boolean | Message | undefined

export function encodeMessage(message: Message): Buffer {
  const writer = new BinaryWriter()
  for (const [field, value] of message) {
    if (typeof value === 'object' || typeof value === 'string')
      writer.tag(field, WireType.LengthDelimited).bytes(bytesOf(value))
    else if (value !== undefined) writer.tag(field, WireType.Varint).uint64(BigInt.asUintN(64, BigInt(value)))
  }
  return Buffer.from(writer.finish().buffer)
}

function bytesOf(value: string | Uint8Array | Message): Uint8Array {
  if (typeof value === 'string') return bytesOfText(value)
  return value instanceof Uint8Array ? value : encodeMessage(value)
}

/** A decoded message. An absent field has the value 0 or is empty, as in Protocol Buffers. */
export class Fields {
  readonly #numbers = new Map<number, bigint>()
  readonly #bytes = new Map<number, Buffer[]>()

  constructor(source: Buffer) {
    const reader = new BinaryReader(source)
    try {
      while (reader.pos < reader.len) {
        const [field, type] = reader.tag()
        if (type === WireType.Varint) this.#numbers.set(field, BigInt(reader.int64()))
        // The reader cuts its source with `subarray`, so the part is a `Buffer` too.
        else if (type === WireType.LengthDelimited) appendTo(this.#bytes, field, reader.bytes() as Buffer)
        else reader.skip(type, field)
      }
    } catch (error) {
      throw malformed(`a Protocol Buffers message cannot be read: ${messageOf(error)}`)
    }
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
}
