/** Gives the parts of one buffer a common `DataView`. Creating a view for each part would cost more than it saves. */

import { ByteReader } from './bytes.ts'

export class BufferView {
  #buffer: ArrayBufferLike = new ArrayBuffer(0)
  #bytes: Uint8Array = new Uint8Array(this.#buffer)
  /** The bytes of the last reader. */
  view: DataView = new DataView(this.#buffer)

  /** Returns a reader of a part. Its positions count from the beginning of the buffer. */
  readerOf({ buffer, byteOffset, length }: Uint8Array): ByteReader {
    if (buffer !== this.#buffer) {
      this.#buffer = buffer
      this.#bytes = new Uint8Array(buffer)
      this.view = new DataView(buffer)
    }
    return new ByteReader(this.#bytes, byteOffset, byteOffset + length)
  }
}
