/** Keeps what does not fit into memory in files that the next start deletes. */

import { required } from '../base/assert.ts'
import { TroupeError } from '../base/error.ts'
import type { BlockId, BlockShape, ColdStore } from '../records/cold-store.ts'
import { SpareSlabs } from '../records/spare-slabs.ts'
import { catchDiskError } from './catch-disk-error.ts'
import type { Disk, DiskFile } from './port.ts'

const NAME = /^cold-\d+$/
const CHECKSUM_BYTES = 4
/** The smallest room for a block. The room of each class is about an eighth larger than that of the one before. */
const LEAST_BYTES = 4096
const STEPS = 8
/** A block's number is that of its place in its file, times this, plus its class. */
const CLASSES = 128

/**
 * A file for each size of blocks, in which a new block takes the place of a deleted one. So the files stay about as large
 * as the most data that was cold at one time. They are never synced, and mean nothing after the end of the process.
 *
 * Before each slot of a block is its checksum, whose seed is the place of the slot, so that neither damaged nor misplaced
 * bytes are returned.
 */
export class ColdFiles implements ColdStore {
  readonly spare: SpareSlabs = new SpareSlabs()
  readonly #disk: Disk
  readonly #files: (ColdFile | undefined)[] = []
  #buffer = new Uint8Array(0)

  /** An empty store. Deletes the files of the previous process. */
  constructor(disk: Disk) {
    this.#disk = disk
    for (const name of disk.list()) if (NAME.test(name)) disk.remove(name)
  }

  put(bytes: Uint8Array, { slots, slotBytes }: BlockShape): BlockId | undefined {
    const length = slots * (CHECKSUM_BYTES + slotBytes)
    const size = classOf(length)
    let block: BlockId | undefined
    const error = catchDiskError(() => {
      const file = this.#files[size] ?? this.#create(size)
      const place = file.vacant.at(-1) ?? file.places
      const position = place * bytesOf(size)
      file.file.write(position, this.#sealed(bytes, slotBytes, position))
      if (file.vacant.pop() === undefined) file.places++
      block = place * CLASSES + size
    })
    return error === undefined ? block : undefined
  }

  get(block: BlockId, slot: number, shape: BlockShape): Uint8Array {
    const size = block % CLASSES
    const stride = CHECKSUM_BYTES + shape.slotBytes
    const position = Math.floor(block / CLASSES) * bytesOf(size) + slot * stride
    const { file, name } = required(this.#files[size], 'the file of a cold block')
    const sealed = file.read(position, stride)
    const bytes = sealed.subarray(CHECKSUM_BYTES)
    if (sealed.length === stride && checksumAt(sealed, 0) === this.#checksum(bytes, position)) return bytes
    throw new TroupeError(
      'DISK_FAILED',
      `the file ${name} is damaged at byte ${position}. It has only copies of other data, which the next start of the ` +
        'node writes again: restart the node, and check the disk.',
      { details: { file: name, offset: position } },
    )
  }

  delete(block: BlockId): void {
    const file = required(this.#files[block % CLASSES], 'the file of a cold block')
    file.vacant.push(Math.floor(block / CLASSES))
    if (file.vacant.length < file.places) return
    file.vacant.length = 0
    file.places = 0
    // A disk that cannot shorten a file keeps it as it is, for new blocks.
    catchDiskError(() => file.file.truncate(0))
  }

  close(): void {
    for (const file of this.#files) file?.file.close()
  }

  #create(size: number): ColdFile {
    const name = `cold-${size}`
    const file = { name, file: this.#disk.open(name, 0), places: 0, vacant: [] }
    this.#files[size] = file
    return file
  }

  /** Returns a block with the checksums of its slots, in a buffer that is reused. */
  #sealed(bytes: Uint8Array, slotBytes: number, position: number): Uint8Array {
    const stride = CHECKSUM_BYTES + slotBytes
    const length = (bytes.length / slotBytes) * stride
    if (this.#buffer.length < length) this.#buffer = new Uint8Array(length)
    const sealed = this.#buffer.subarray(0, length)
    const view = new DataView(sealed.buffer)
    for (let at = 0, from = 0; at < length; at += stride, from += slotBytes) {
      const slot = bytes.subarray(from, from + slotBytes)
      sealed.set(slot, at + CHECKSUM_BYTES)
      view.setUint32(at, this.#checksum(slot, position + at), true)
    }
    return sealed
  }

  #checksum(bytes: Uint8Array, position: number): number {
    return this.#disk.crc32(bytes, position % 2 ** 32)
  }
}

interface ColdFile {
  readonly name: string
  readonly file: DiskFile
  /** How many places the file has, also those of deleted blocks. */
  places: number
  readonly vacant: number[]
}

function bytesOf(size: number): number {
  return (LEAST_BYTES / STEPS) * (STEPS + (size % STEPS)) * 2 ** Math.floor(size / STEPS)
}

function classOf(length: number): number {
  let size = 0
  while (bytesOf(size) < length) size++
  return size
}

function checksumAt(bytes: Uint8Array, at: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(at, true)
}
