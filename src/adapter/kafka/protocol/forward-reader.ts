import { Reader } from '@platformatic/kafka'
import { malformed } from '../../../base/binary/bytes.ts'

/** The most bytes of a number of 64 bits. */
const VARLONG_BYTES = 10

/** Refuses negative lengths, with which the client would read the same bytes again and again. */
export class ForwardReader extends Reader {
  static override from(bytes: Parameters<typeof Reader.from>[0]): Reader {
    return new ForwardReader(Reader.from(bytes).buffer)
  }

  override readNullableString(compact?: boolean, encoding?: BufferEncoding): string | null {
    return this.#after(this.position, super.readNullableString(compact, encoding))
  }

  override readNullableBytes(compact?: boolean): Buffer | null {
    return this.#after(this.position, super.readNullableBytes(compact))
  }

  override readVarIntBytes(): Buffer | null {
    return this.#after(this.position, super.readVarIntBytes())
  }

  override skip(length: number): this {
    if (length < 0) throw negativeLength()
    return super.skip(length)
  }

  /** The time of the client grows with the square of a number's length. */
  override readVarInt64(): bigint {
    for (let at = 0; at < VARLONG_BYTES; at++)
      if (this.peekUnsignedInt8(this.position + at) < 128) return super.readVarInt64()
    throw malformed(`a number must have at most ${VARLONG_BYTES} bytes`)
  }

  #after<Part>(start: number, part: Part): Part {
    if (this.position <= start) throw negativeLength()
    return part
  }
}

function negativeLength(): Error {
  return malformed('a message of Kafka has a part with a negative length')
}
