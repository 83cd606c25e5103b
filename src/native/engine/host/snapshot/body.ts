/** Reads the body of a snapshot file, and checks each of its blocks. */

import { assert } from '../../../../base/assert.ts'
import type { Disk, DiskFile } from '../port.ts'
import { BLOCK_BYTES, BLOCK_STRIDE, damagedSnapshot } from './format.ts'

interface BodyFile {
  readonly name: string
  readonly file: DiskFile
  readonly headerBytes: number
}

const NO_BYTES: Uint8Array = new Uint8Array(0)

export class SnapshotBody {
  readonly #disk: Disk
  readonly #body: BodyFile
  /** The last block stays in memory, because callers read parts that are smaller than a block or span two. */
  #checked: { readonly number: number; readonly bytes: Uint8Array } | undefined
  #buffer: Uint8Array | undefined
  /** The stored bytes of the last fetch, from the beginning of a block on. */
  #fetched = { first: 0, bytes: NO_BYTES }
  #fetchBuffer = NO_BYTES

  constructor(disk: Disk, body: BodyFile) {
    this.#disk = disk
    this.#body = body
  }

  /** Fills a buffer with the bytes from an offset on. Throws `DATA_DAMAGED`. */
  read(offset: number, into: Uint8Array): Uint8Array {
    for (let at = 0; at < into.length; ) {
      const within = (offset + at) % BLOCK_BYTES
      const part = this.#block(Math.floor((offset + at) / BLOCK_BYTES)).subarray(within, within + into.length - at)
      assert(part.length > 0, 'a snapshot has as many blocks as its file size says')
      into.set(part, at)
      at += part.length
    }
    return into
  }

  /** See `StoredSnapshot.fetch`. */
  fetch(offset: number, length: number, done: () => void): void {
    const { file } = this.#body
    const first = Math.floor(offset / BLOCK_BYTES)
    const position = this.#positionOf(first)
    const bytes = Math.min(this.#positionOf(Math.ceil((offset + length) / BLOCK_BYTES)), file.size) - position
    if (this.#fetchBuffer.length < bytes) this.#fetchBuffer = new Uint8Array(bytes)
    const into = this.#fetchBuffer.subarray(0, bytes)
    this.#checked = undefined
    this.#fetched = { first, bytes: NO_BYTES }
    file.fetch(position, into, (read) => {
      if (read === bytes) this.#fetched = { first, bytes: into }
      done()
    })
  }

  /** Returns a block, which is valid until the next call. */
  #block(number: number): Uint8Array {
    if (this.#checked?.number === number) return this.#checked.bytes
    this.#checked = undefined
    const stored = this.#stored(number)
    const bytes = stored.subarray(4)
    const view = new DataView(stored.buffer, stored.byteOffset, stored.length)
    if (stored.length < 4 || view.getUint32(0, true) !== this.#disk.crc32(bytes, number))
      throw damagedSnapshot(this.#body.name, this.#positionOf(number))
    this.#checked = { number, bytes }
    return bytes
  }

  /** Returns a block with its checksum. */
  #stored(number: number): Uint8Array {
    const { first, bytes } = this.#fetched
    const at = (number - first) * BLOCK_STRIDE
    if (at >= 0 && at < bytes.length) return bytes.subarray(at, at + BLOCK_STRIDE)
    const { file } = this.#body
    this.#buffer ??= new Uint8Array(Math.min(file.size, BLOCK_STRIDE))
    return file.read(this.#positionOf(number), BLOCK_STRIDE, this.#buffer)
  }

  #positionOf(block: number): number {
    return this.#body.headerBytes + block * BLOCK_STRIDE
  }
}
