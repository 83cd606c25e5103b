/** Writes and reads the parts of Kafka's messages. Numbers are big-endian. */

import { malformed } from '../../../base/binary/bytes.ts'
import type { Millis } from '../../../base/time.ts'

/** A growing buffer for a message. Each method appends one part, and returns the writer. */
export class KafkaWriter {
  #bytes: Buffer
  #length = 0

  constructor(capacity = 256) {
    this.#bytes = Buffer.allocUnsafe(capacity)
  }

  get length(): number {
    return this.#length
  }

  int8(value: number): this {
    const at = this.#room(1)
    this.#bytes.writeInt8(value, at)
    return this
  }

  int16(value: number): this {
    const at = this.#room(2)
    this.#bytes.writeInt16BE(value, at)
    return this
  }

  int32(value: number): this {
    const at = this.#room(4)
    this.#bytes.writeInt32BE(value, at)
    return this
  }

  int64(value: bigint): this {
    const at = this.#room(8)
    this.#bytes.writeBigInt64BE(value, at)
    return this
  }

  flag(value: boolean): this {
    return this.int8(value ? 1 : 0)
  }

  /** Writes a signed number of up to 32 bits in one to five bytes. */
  varint(value: number): this {
    let left = ((value << 1) ^ (value >> 31)) >>> 0
    let at = this.#room(sizeOfVarint(value))
    for (; left > 127; left >>>= 7) this.#bytes[at++] = (left & 127) | 128
    this.#bytes[at] = left
    return this
  }

  raw(bytes: Uint8Array): this {
    const at = this.#room(bytes.length)
    this.#bytes.set(bytes, at)
    return this
  }

  blob(bytes: Uint8Array): this {
    return this.int32(bytes.length).raw(bytes)
  }

  /** Writes a text. Undefined is written as `null`. */
  text(text: string | undefined): this {
    if (text === undefined) return this.int16(-1)
    const bytes = Buffer.from(text)
    return this.int16(bytes.length).raw(bytes)
  }

  list<Item>(items: readonly Item[], write: (item: Item) => void): this {
    this.int32(items.length)
    for (const item of items) write(item)
    return this
  }

  /** Overwrites four bytes that were written before. */
  setInt32(at: number, value: number): void {
    this.#bytes.writeInt32BE(value, at)
  }

  setUint32(at: number, value: number): void {
    this.#bytes.writeUInt32BE(value, at)
  }

  /** Returns the bytes since `from`. They are valid until the next call of another method. */
  since(from: number): Buffer {
    return this.#bytes.subarray(from, this.#length)
  }

  /** Makes room for the next bytes, and returns their place. This may replace the buffer. */
  #room(count: number): number {
    const at = this.#length
    this.#length = at + count
    if (this.#length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.#length, this.#bytes.length * 2))
      this.#bytes.copy(larger, 0, 0, at)
      this.#bytes = larger
    }
    return at
  }
}

/** Returns how many bytes `KafkaWriter.varint` writes for a number. */
export function sizeOfVarint(value: number): number {
  const bits = 32 - Math.clz32((value << 1) ^ (value >> 31))
  return Math.max(1, Math.ceil(bits / 7))
}

/** Reads the parts of a message in order. Throws `DATA_DAMAGED` beyond the end. */
export class KafkaReader {
  /** How long the broker does not read the next request, because this client has used up its quota. */
  throttleMs: Millis = 0
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  int8(): number {
    return this.#bytes.readInt8(this.#skip(1))
  }

  int16(): number {
    return this.#bytes.readInt16BE(this.#skip(2))
  }

  int32(): number {
    return this.#bytes.readInt32BE(this.#skip(4))
  }

  int64(): bigint {
    return this.#bytes.readBigInt64BE(this.#skip(8))
  }

  throttle(): void {
    this.throttleMs = this.int32()
  }

  flag(): boolean {
    return this.int8() !== 0
  }

  /** Reads a signed number of one to ten bytes. It is exact up to 2^53. */
  varint(): number {
    let value = 0
    for (let scale = 1; scale <= 2 ** 63; scale *= 128) {
      const byte = this.#bytes[this.#skip(1)] ?? 0
      value += (byte & 127) * scale
      if (byte < 128) return value % 2 === 0 ? value / 2 : -(value + 1) / 2
    }
    throw malformed('a message of Kafka has a number of more than ten bytes')
  }

  /** Returns a part of the buffer, which is not copied. */
  raw(length: number): Buffer {
    const at = this.#skip(length)
    return this.#bytes.subarray(at, at + length)
  }

  /** Returns bytes as text, without a buffer of their own. */
  blob(): Buffer {
    return this.raw(Math.max(0, this.int32()))
  }

  /** Reads a text. Returns `''` for `null`. */
  text(): string {
    return this.raw(Math.max(0, this.int16())).toString()
  }

  list<Item>(read: () => Item): Item[] {
    const items: Item[] = []
    for (let left = this.int32(); left > 0; left--) items.push(read())
    return items
  }

  #skip(count: number): number {
    const at = this.#at
    if (count < 0) throw malformed(`a message of Kafka has a part with the negative length ${count}`)
    if (count > this.remaining) throw malformed(`a message of Kafka ends ${count - this.remaining} bytes too early`)
    this.#at = at + count
    return at
  }
}
