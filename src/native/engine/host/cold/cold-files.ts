/** Keeps what does not fit into memory in files. The next start deletes them, except for the blocks of images. */

import { assert, required } from '../../../../base/assert.ts'
import { BytePool } from '../../../../base/binary/byte-pool.ts'
import { ByteWriter, malformed, viewOf, wordAt } from '../../../../base/binary/bytes.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import { TroupeError } from '../../../../base/error.ts'
import { type BlockId, type BlockShape, type ColdStore, SLAB_BYTES, SpareSlabs } from '../../records/cold-store.ts'
import type { Address } from '../../records/slab.ts'
import { ValueArena } from '../../records/value-arena.ts'
import { catchDiskError } from '../disk-error.ts'
import type { Disk, DiskFile } from '../port.ts'
import { BlockCache, type CachedBlock } from './block-cache.ts'
import {
  blockAt,
  CHECKSUM_BYTES,
  checksumsBytesOf,
  findDamaged,
  type KeptBlock,
  PART_BYTES,
  type Part,
  partOf,
  placeOf,
  roomOf,
  sizeClassFor,
  sizeClassOf,
  writeChecksums,
} from './blocks.ts'
import { type PreloadPorts, Preloads } from './preloads.ts'

export const COLD_NAME: RegExp = /^cold-\d+$/
/** A part is more than half as long as it may be, unless it is the last of its block. */
const MOST_PARTS: number = (2 * SLAB_BYTES) / PART_BYTES

/**
 * A file for each size of blocks, in which a new block takes the place of a deleted one. `compact` closes the gaps that
 * remain. The files are never synced.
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
  readonly #refused: () => void

  /**
   * An empty store.
   *
   * @param refused called when the disk has refused a block
   */
  constructor(disk: Disk, time: PreloadPorts, refused: () => void = () => {}) {
    this.#disk = disk
    this.#preloads = new Preloads(time)
    this.#refused = refused
  }

  /**
   * Takes over blocks of the previous process, all or none, without reading them. The caller holds them. Throws if a file is
   * missing, or if a place is taken.
   */
  adopt(blocks: readonly KeptBlock[]): void {
    for (const { block, position } of blocks) {
      const { holders, places } = this.#files[sizeClassOf(block)] ?? this.#open(sizeClassOf(block))
      if ((holders[placeOf(block)] ?? 0) > 0 || places[position] !== undefined)
        throw malformed('two images have a block at the same place')
    }
    for (const { block, position, checksums } of blocks)
      this.#occupy(this.#fileOf(block), placeOf(block), position, checksums)
  }

  /** Deletes what the previous process has left, except for adopted blocks. Call this before the first `put`. */
  deleteOthers(): void {
    const names = this.#files.map((file) => file?.name)
    for (const name of this.#disk.list()) if (COLD_NAME.test(name) && !names.includes(name)) this.#disk.remove(name)
    for (const { file, holders, vacant, places, gaps, blockBytes } of this.#files.flatMap((file) => file ?? [])) {
      for (let place = holders.length - 1; place >= 0; place--) if (holders[place] === 0) vacant.push(place)
      for (let at = places.length - 1; at >= 0; at--) if (places[at] === undefined) gaps.push(at)
      if (file.size > places.length * blockBytes) file.truncate(places.length * blockBytes)
    }
  }

  /** Reads adopted blocks, and returns those that differ from their checksums. */
  findDamaged(blocks: readonly KeptBlock[]): Promise<ReadonlySet<BlockId>> {
    return findDamaged(blocks, (block) => this.#fileOf(block).file)
  }

  /** Returns what a later process needs to adopt a block. It is valid until the next change. */
  describe(block: BlockId, { slots, slotBytes }: BlockShape): KeptBlock {
    const checksums = this.#checksums.view(this.#checksumsAt(block), checksumsBytesOf({ slots, slotBytes }))
    return { block, position: this.#positionOf(block), slots, slotBytes, checksums }
  }

  /** The room that deleted blocks have left in the files. */
  get gapBytes(): number {
    return this.#files.reduce((sum, file) => sum + (file === undefined ? 0 : file.gaps.length * file.blockBytes), 0)
  }

  /**
   * Moves about so many bytes from the ends of the files into their gaps, and shortens the files. No image may refer to a
   * block meanwhile. Throws `DISK_FAILED`.
   */
  compact(bytes: number): void {
    let left = bytes
    for (const { file, places, positions, gaps, blockBytes } of this.#files.flatMap((file) => file ?? [])) {
      if (gaps.length === 0 || left <= 0) continue
      gaps.sort((a, b) => a - b)
      while (gaps.length > 0 && left > 0) {
        const [last, place, gap = 0] = [places.length - 1, places.at(-1), gaps[0]]
        if (place === undefined) gaps.pop()
        else {
          file.write(gap * blockBytes, file.read(last * blockBytes, blockBytes))
          gaps.shift()
          places[gap] = place
          positions[place] = gap
          left -= blockBytes
        }
        places.pop()
      }
      if (file.size > places.length * blockBytes) file.truncate(places.length * blockBytes)
    }
  }

  put(bytes: Uint8Array, shape: BlockShape): BlockId | undefined {
    const size = sizeClassFor(bytes.length)
    let block: BlockId | undefined
    const error = catchDiskError(() => {
      const file = this.#files[size] ?? this.#open(size, 0)
      const place = file.vacant.at(-1) ?? file.holders.length
      const position = file.gaps.at(-1) ?? file.places.length
      file.file.write(position * file.blockBytes, bytes)
      file.vacant.pop()
      file.gaps.pop()
      writeChecksums(this.#writer, bytes, shape)
      this.#occupy(file, place, position, this.#writer.lend())
      block = blockAt(place, size)
    })
    if (error !== undefined) this.#refused()
    return block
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
    return this.#preloads.add(file, this.#positionOf(block) * blockBytes + from, until - from, done)
  }

  hold(block: BlockId): void {
    this.#addHolders(block, 1)
  }

  delete(block: BlockId): void {
    if (this.#addHolders(block, -1) > 0) return
    const file = this.#fileOf(block)
    this.#cache.deleted(block)
    this.#last = undefined
    this.#checksums.free(this.#checksumsAt(block))
    file.checksums[placeOf(block)] = undefined
    file.places[this.#positionOf(block)] = undefined
    file.gaps.push(this.#positionOf(block))
    if (file.vacant.push(placeOf(block)) < file.holders.length) return
    for (const list of [file.vacant, file.holders, file.positions, file.places, file.gaps]) list.length = 0
    // A disk that cannot shorten a file keeps it as it is, for new blocks.
    catchDiskError(() => file.file.truncate(0))
  }

  close(): void {
    for (const file of this.#files) file?.file.close()
  }

  /** @param createBytes see `Disk.open` */
  #open(size: number, createBytes?: number): ColdFile {
    const name = coldName(size)
    const file = this.#disk.open(name, createBytes)
    const tables = { holders: [], vacant: [], checksums: [], positions: [], places: [], gaps: [] }
    this.#files[size] = { name, file, blockBytes: roomOf(size), ...tables }
    return this.#files[size]
  }

  #occupy(file: ColdFile, place: number, position: number, checksums: Uint8Array): void {
    while (file.positions.length <= place) file.positions.push(0)
    while (file.places.length <= position) file.places.push(undefined)
    file.positions[place] = position
    file.places[position] = place
    while (file.holders.length <= place) file.checksums[file.holders.push(0) - 1] = undefined
    file.holders[place] = 1
    file.checksums[place] = this.#checksums.put(checksums)
    this.#cache.added()
  }

  /** Returns the new number of a block's holders. */
  #addHolders(block: BlockId, change: number): number {
    const { holders } = this.#fileOf(block)
    const before = holders[placeOf(block)] ?? 0
    assert(before > 0, 'a cold block is there')
    holders[placeOf(block)] = before + change
    return before + change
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
    const bytes = this.#preloads.read(file, this.#positionOf(block) * blockBytes + from, until - from, into)
    if (bytes.length < until - from) throw this.#damaged(block, from)
    return bytes
  }

  #positionOf(block: BlockId): number {
    return this.#fileOf(block).positions[placeOf(block)] ?? 0
  }

  #checksumsAt(block: BlockId): Address {
    return required(this.#fileOf(block).checksums[placeOf(block)], 'the checksums of a block')
  }

  #checksumOf(block: BlockId, part: number): number {
    const address = this.#checksumsAt(block)
    return wordAt(this.#checksums.bytesAt(address), this.#checksums.startOf(address) + part * CHECKSUM_BYTES) >>> 0
  }

  #fileOf(block: BlockId): ColdFile {
    return required(this.#files[sizeClassOf(block)], 'the file of a cold block')
  }

  #damaged(block: BlockId, at: number): TroupeError {
    const { name: file, blockBytes } = this.#fileOf(block)
    const offset = this.#positionOf(block) * blockBytes + at
    return new TroupeError(
      'DISK_FAILED',
      `the file ${file} is damaged at byte ${offset}. It has only copies of other data, which the next start of the ` +
        'node writes again: restart the node, and check the disk.',
      { details: { file, offset } },
    )
  }
}

/** The name of the file for blocks of a size class. */
export function coldName(size: number): string {
  return `cold-${size}`
}

interface ColdFile {
  readonly name: string
  readonly file: DiskFile
  /** For each place, how many holders its block has; 0 for a vacant place. */
  readonly holders: number[]
  readonly vacant: number[]
  /** For each place, the position of its block in the file. A block keeps its place when it moves. */
  readonly positions: number[]
  /** For each position, the place of its block; undefined for a gap. */
  readonly places: (number | undefined)[]
  readonly gaps: number[]
  readonly blockBytes: number
  /** For each place, the address of the checksums of its block. */
  readonly checksums: (Address | undefined)[]
}
