/**
 * Writes and reads values in engines that other programs use too. A header tags the values that Troupe has encoded.
 * Version 0.2.0 left most of them untagged, so an untagged value is Troupe's if it is a whole encoded value.
 */

import { Buffer } from 'node:buffer'
import { ValueCodec } from '../../../base/value/codec.ts'
import { JsonValues } from './json-value.ts'

/** The first byte of an encoded `Uint8Array`, of MessagePack, and of a table of values. */
const [BYTES, MESSAGE_PACK, TABLE] = [0, 1, 2]
/** The second byte of a table, which is an array of two items in MessagePack. */
const PAIR = 0x92

/** `bytes` tags a `Uint8Array`, and `payload` an encoded value. JSON has no tag. */
export type ValueTag = 'bytes' | 'payload' | ''

export class TaggedValues {
  readonly #isJson: boolean
  readonly #json = new JsonValues()
  readonly #codec = new ValueCodec()

  /** @param codec `'json'`: other programs can read the values */
  constructor(codec: 'troupe' | 'json') {
    this.#isJson = codec === 'json'
  }

  write(payload: Uint8Array): { readonly value: Uint8Array; readonly tag: ValueTag } {
    const [format] = payload
    if (format === BYTES) return { value: payload.subarray(1), tag: 'bytes' }
    const isJson = this.#isJson && (format === MESSAGE_PACK || format === TABLE)
    return isJson ? { value: this.#json.toJson(payload), tag: '' } : { value: payload, tag: 'payload' }
  }

  /** Returns the encoded value. */
  read(value: Uint8Array, tag: ValueTag): Uint8Array {
    if (tag === 'payload') return value
    return tag === 'bytes' ? this.#json.fromBytes(value) : this.#json.fromJson(value)
  }

  /**
   * Returns the tag that a value has or deserves.
   *
   * @param isForeign whether the message shows that another program than Troupe has sent or copied it
   */
  tagOf(value: Uint8Array, header: string | undefined, isForeign: boolean): ValueTag {
    if (header === 'bytes' || header === 'payload') return header
    const [format] = value
    if (format !== MESSAGE_PACK && format !== TABLE) return ''
    // Most pairs of bytes are an encoded number by chance, so only their sender tells.
    return (value.length > 2 || !isForeign) && this.#isEncoded(value) ? 'payload' : 'bytes'
  }

  #isEncoded(bytes: Uint8Array): boolean {
    if (bytes[0] === TABLE && bytes[1] !== PAIR) return false
    try {
      const value = this.#codec.decode(bytes)
      // The decoder also accepts forms of numbers and texts that Troupe never writes.
      if (typeof value !== 'number' && typeof value !== 'string') return true
      return Buffer.compare(this.#codec.encode(value, Number.POSITIVE_INFINITY), bytes) === 0
    } catch {
      return false
    }
  }
}
