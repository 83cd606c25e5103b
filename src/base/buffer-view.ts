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

const WORD = 2 ** 32

/** Reads what `ByteWriter.u53` has written. Other bytes may give a number above `Number.MAX_SAFE_INTEGER`. */
export function u53At(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * WORD + view.getUint32(at, true)
}

/** Writes a number like `ByteWriter.u53`. */
export function putU53(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true)
  view.setUint32(at + 4, Math.floor(value / WORD), true)
}
