/** Keeps what does not fit into memory in files that the next start deletes. */

import { required } from '../base/assert.ts'
import { BytePool } from '../base/byte-pool.ts'
import { ByteWriter, wordAt } from '../base/bytes.ts'
import { TroupeError } from '../base/error.ts'
import type { BlockId, BlockShape, ColdStore } from '../records/cold-store.ts'
import { SLAB_BYTES, SpareSlabs } from '../records/spare-slabs.ts'
import { type Address, ValueArena } from '../records/value-arena.ts'
import { catchDiskError } from './catch-disk-error.ts'
import type { Disk, DiskFile } from './port.ts'

const NAME = /^cold-\d+$/
/** Neighbouring slots of up to this size together are a *part* of their block: they are read and checked at once. */
const PART_BYTES = 1024
const NO_PART: Part = { block: -1, part: -1, bytes: new Uint8Array(0) }
/** The smallest room for a block. The room of each class is about an eighth larger than that of the one before. */
const LEAST_BYTES = 4096
const STEPS = 8
/** A block's number is that of its place in its file, times this, plus its class. */
const CLASSES = 128
const CHECKSUM_BYTES = 4

/**
 * A file for each size of blocks, in which a new block takes the place of a deleted one. So the files stay about as large
 * as the most data that was cold at one time. They are never synced, and mean nothing after the end of the process.
 *
 * The checksums stay in memory, so that neither damaged nor misplaced nor outdated bytes are returned.
 */
export class ColdFiles implements ColdStore {
  readonly spare: SpareSlabs = new SpareSlabs()
  readonly #disk: Disk
  readonly #files: (ColdFile | undefined)[] = []
  readonly #buffer = new Uint8Array(PART_BYTES)
  readonly #writer = new ByteWriter()
  readonly #pool = new BytePool()
  /** The checksums of the parts of each block. An array for each block would take twice the memory. */
  readonly #checksums = new ValueArena()
  /** The part that was read last. Scans and snapshots often read its other slots next. */
  #last: Part = NO_PART
  /** The block that was read ahead, and its bytes, which are not checked yet. */
  #ahead: Omit<Part, 'part'> = NO_PART
  readonly #aheadBuffer = new Uint8Array(SLAB_BYTES)

  /** An empty store. Deletes the files of the previous process. */
  constructor(disk: Disk) {
    this.#disk = disk
    for (const name of disk.list()) if (NAME.test(name)) disk.remove(name)
  }

  put(bytes: Uint8Array, shape: BlockShape): BlockId | undefined {
    const size = classOf(bytes.length)
    let block: BlockId | undefined
    const error = catchDiskError(() => {
      const file = this.#files[size] ?? this.#create(size)
      const place = file.vacant.at(-1) ?? file.places
      file.file.write(place * file.blockBytes, bytes)
      file.checksums[place] = this.#keepChecksums(bytes, shape)
      if (file.vacant.pop() === undefined) file.places++
      block = place * CLASSES + size
    })
    return error === undefined ? block : undefined
  }

  get(block: BlockId, slot: number, shape: BlockShape, into?: Uint8Array): Uint8Array {
    const { slotBytes } = shape
    const part = this.#part(block, slot, shape)
    if (slotBytes > PART_BYTES) return part
    const start = (slot % slotsOfPart(slotBytes)) * slotBytes
    const bytes = into !== undefined && slotBytes <= into.length ? into : this.#pool.take(slotBytes)
    bytes.set(part.subarray(start, start + slotBytes))
    return bytes
  }

  delete(block: BlockId, shape: BlockShape): void {
    const file = required(this.#files[block % CLASSES], 'the file of a cold block')
    const place = Math.floor(block / CLASSES)
    if (this.#ahead.block === block) this.#ahead = NO_PART
    this.#last = NO_PART
    this.#checksums.free(required(file.checksums[place], 'the checksums of a block'), partsOf(shape) * CHECKSUM_BYTES)
    file.checksums[place] = undefined
    file.vacant.push(place)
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
    const file = {
      name,
      file: this.#disk.open(name, 0),
      blockBytes: bytesOf(size),
      places: 0,
      vacant: [],
      checksums: [],
    }
    this.#files[size] = file
    return file
  }

  /** Reads the part of a block that has this slot, and checks it. The result is valid until the next call. */
  #part(block: BlockId, slot: number, { slots, slotBytes }: BlockShape): Uint8Array {
    const perPart = slotsOfPart(slotBytes)
    const part = Math.floor(slot / perPart)
    if (this.#last.block === block && this.#last.part === part) return this.#last.bytes
    const isAgain = this.#last.block === block
    this.#last = NO_PART
    const place = Math.floor(block / CLASSES)
    const { file, name, checksums, blockBytes } = required(this.#files[block % CLASSES], 'the file of a cold block')
    // Snapshots, scans and consumers go through a block in order.
    if (isAgain && this.#ahead.block !== block && slots * slotBytes <= SLAB_BYTES) {
      this.#ahead = NO_PART
      this.#ahead = { block, bytes: file.read(place * blockBytes, slots * slotBytes, this.#aheadBuffer) }
    }
    const start = part * perPart * slotBytes
    const position = place * blockBytes + start
    const length = Math.min(perPart, slots - part * perPart) * slotBytes
    const bytes =
      this.#ahead.block === block
        ? this.#ahead.bytes.subarray(start, start + length)
        : file.read(position, length, length <= PART_BYTES ? this.#buffer : undefined)
    if (bytes.length < length || this.#disk.crc32(bytes) !== this.#checksumAt(checksums[place], part))
      throw damaged(name, position)
    if (length <= PART_BYTES) this.#last = { block, part, bytes }
    return bytes
  }

  #keepChecksums(bytes: Uint8Array, shape: BlockShape): Address {
    const partBytes = slotsOfPart(shape.slotBytes) * shape.slotBytes
    for (let part = 0; part < partsOf(shape); part++)
      this.#writer.u32(this.#disk.crc32(bytes.subarray(part * partBytes, (part + 1) * partBytes)))
    return this.#checksums.put(this.#writer.lend())
  }

  #checksumAt(address: Address | undefined, part: number): number | undefined {
    if (address === undefined) return undefined
    return wordAt(this.#checksums.bytesAt(address), this.#checksums.startOf(address) + part * CHECKSUM_BYTES) >>> 0
  }
}

interface ColdFile {
  readonly name: string
  readonly file: DiskFile
  /** How many places the file has, also those of deleted blocks. */
  places: number
  readonly vacant: number[]
  readonly blockBytes: number
  /** For each place, the address of the checksums of its block. */
  readonly checksums: (Address | undefined)[]
}

interface Part {
  readonly block: BlockId
  readonly part: number
  readonly bytes: Uint8Array
}

function bytesOf(size: number): number {
  return (LEAST_BYTES / STEPS) * (STEPS + (size % STEPS)) * 2 ** Math.floor(size / STEPS)
}

function classOf(length: number): number {
  let size = 0
  while (bytesOf(size) < length) size++
  return size
}

function slotsOfPart(slotBytes: number): number {
  return Math.max(1, Math.floor(PART_BYTES / slotBytes))
}

function partsOf({ slots, slotBytes }: BlockShape): number {
  return Math.ceil(slots / slotsOfPart(slotBytes))
}

function damaged(file: string, offset: number): TroupeError {
  return new TroupeError(
    'DISK_FAILED',
    `the file ${file} is damaged at byte ${offset}. It has only copies of other data, which the next start of the ` +
      'node writes again: restart the node, and check the disk.',
    { details: { file, offset } },
  )
}
