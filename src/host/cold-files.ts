/** Keeps what does not fit into memory in files that the next start deletes. */

import { required } from '../base/assert.ts'
import { BytePool } from '../base/byte-pool.ts'
import { ByteWriter, wordAt } from '../base/bytes.ts'
import { TroupeError } from '../base/error.ts'
import { xxHash32 } from '../base/xxhash.ts'
import type { BlockId, BlockShape, ColdStore } from '../records/cold-store.ts'
import type { Address } from '../records/slab.ts'
import { SLAB_BYTES, SpareSlabs } from '../records/spare-slabs.ts'
import { ValueArena } from '../records/value-arena.ts'
import { BlockCache, type CachedBlock } from './block-cache.ts'
import { catchDiskError } from './catch-disk-error.ts'
import { viewOf } from './log/format.ts'
import type { Disk, DiskFile } from './port.ts'
import { type PreloadPorts, Preloads } from './preloads.ts'

const NAME = /^cold-\d+$/
/** Neighbouring slots of up to this size together are a *part* of their block: they are read and checked at once. */
const PART_BYTES = 1024
/** A part is more than half as long as it may be, unless it is the last of its block. */
const MOST_PARTS: number = (2 * SLAB_BYTES) / PART_BYTES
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
  /** The part in `#buffer`. Its other slots are often read next. */
  #last: Part | undefined
  readonly #cache = new BlockCache(MOST_PARTS)
  readonly #preloads: Preloads

  /** An empty store. Deletes the files of the previous process. */
  constructor(disk: Disk, time: PreloadPorts) {
    this.#disk = disk
    this.#preloads = new Preloads(time)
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
      this.#cache.added()
    })
    return error === undefined ? block : undefined
  }

  get(block: BlockId, slot: number, shape: BlockShape, into?: Uint8Array): Uint8Array {
    const { slotBytes } = shape
    const part = partOf(block, slot, shape)
    const { from } = part
    const cached = this.#cached(block, shape)
    if (cached === undefined && slotBytes > PART_BYTES) return this.#checked(part, this.#read(block, from, part.until))
    const source = cached === undefined ? this.#buffered(part) : this.#inCache(part, cached)
    const start = slot * slotBytes - (cached === undefined ? from : 0)
    const bytes = into !== undefined && slotBytes <= into.length ? into : this.#pool.take(slotBytes)
    bytes.set(source.subarray(start, start + slotBytes))
    return bytes
  }

  get overdueMs(): number {
    return this.#preloads.overdueMs
  }

  get isSlow(): boolean {
    return this.#preloads.isSlow
  }

  preload(block: BlockId, slot: number, shape: BlockShape, done: () => void): boolean {
    if (this.#cache.has(block)) return false
    const { file, blockBytes } = this.#fileOf(block)
    const { from, until } = partOf(block, slot, shape)
    return this.#preloads.add(file, placeOf(block) * blockBytes + from, until - from, done)
  }

  delete(block: BlockId): void {
    const file = this.#fileOf(block)
    const place = placeOf(block)
    this.#cache.deleted(block)
    this.#last = undefined
    this.#checksums.free(required(file.checksums[place], 'the checksums of a block'))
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

  /** Returns a block from the cache, if it is there or should be. */
  #cached(block: BlockId, { slots, slotBytes }: BlockShape): CachedBlock | undefined {
    const cached = this.#cache.get(block, slotBytes)
    const length = slots * slotBytes
    if (cached !== undefined || slots === 1 || length > SLAB_BYTES || !this.#cache.isWanted(block)) return cached
    return this.#cache.add(block, (into) => this.#read(block, 0, length, into))
  }

  /** Checks a part of a block in the cache, once. Returns the whole block. */
  #inCache(part: Part, { bytes, checked }: CachedBlock): Uint8Array {
    if (checked[part.number] !== 1) this.#checked(part, bytes.subarray(part.from, part.until))
    checked[part.number] = 1
    return bytes
  }

  /** Reads a short part into `#buffer`, and checks it, unless it is there already. */
  #buffered(part: Part): Uint8Array {
    if (this.#last?.block === part.block && this.#last.number === part.number) return this.#buffer
    this.#last = undefined
    this.#checked(part, this.#read(part.block, part.from, part.until, this.#buffer))
    this.#last = part
    return this.#buffer
  }

  #checked({ block, number, from }: Part, bytes: Uint8Array): Uint8Array {
    if (xxHash32(viewOf(bytes), 0, bytes.length) !== this.#checksumOf(block, number)) throw this.#damaged(block, from)
    return bytes
  }

  /** Reads some bytes of a block, without checking them. */
  #read(block: BlockId, from: number, until: number, into?: Uint8Array): Uint8Array {
    const { file, blockBytes } = this.#fileOf(block)
    const bytes = this.#preloads.read(file, placeOf(block) * blockBytes + from, until - from, into)
    if (bytes.length < until - from) throw this.#damaged(block, from)
    return bytes
  }

  #keepChecksums(bytes: Uint8Array, shape: BlockShape): Address {
    const partBytes = slotsOfPart(shape.slotBytes) * shape.slotBytes
    const view = viewOf(bytes)
    for (let from = 0; from < bytes.length; from += partBytes)
      this.#writer.u32(xxHash32(view, from, Math.min(from + partBytes, bytes.length)))
    return this.#checksums.put(this.#writer.lend())
  }

  #checksumOf(block: BlockId, part: number): number {
    const address = required(this.#fileOf(block).checksums[placeOf(block)], 'the checksums of a block')
    return wordAt(this.#checksums.bytesAt(address), this.#checksums.startOf(address) + part * CHECKSUM_BYTES) >>> 0
  }

  #fileOf(block: BlockId): ColdFile {
    return required(this.#files[block % CLASSES], 'the file of a cold block')
  }

  #damaged(block: BlockId, at: number): TroupeError {
    const { name: file, blockBytes } = this.#fileOf(block)
    const offset = placeOf(block) * blockBytes + at
    return new TroupeError(
      'DISK_FAILED',
      `the file ${file} is damaged at byte ${offset}. It has only copies of other data, which the next start of the ` +
        'node writes again: restart the node, and check the disk.',
      { details: { file, offset } },
    )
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

/** A part of a block: its number, and where its bytes begin and end in the block. */
interface Part {
  readonly block: BlockId
  readonly number: number
  readonly from: number
  readonly until: number
}

function partOf(block: BlockId, slot: number, { slots, slotBytes }: BlockShape): Part {
  const perPart = slotsOfPart(slotBytes)
  const number = Math.floor(slot / perPart)
  return {
    block,
    number,
    from: number * perPart * slotBytes,
    until: Math.min(slots, (number + 1) * perPart) * slotBytes,
  }
}

function placeOf(block: BlockId): number {
  return Math.floor(block / CLASSES)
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
