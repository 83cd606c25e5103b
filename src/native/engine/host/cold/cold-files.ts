/** Keeps what does not fit into memory in files. The next start deletes all blocks to which no snapshot refers. */

import { required } from '../../../../base/assert.ts'
import { BytePool } from '../../../../base/binary/byte-pool.ts'
import { ByteWriter, equalBytes, NO_BYTES, viewOf, wordAt } from '../../../../base/binary/bytes.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import { isTroupeError, type TroupeError } from '../../../../base/error.ts'
import {
  type BlockId,
  type BlockShape,
  type ColdStore,
  damagedBlock,
  damagedCopy,
  SLAB_BYTES,
  SpareSlabs,
} from '../../records/cold-store.ts'
import type { Address } from '../../records/slab.ts'
import { ValueArena } from '../../records/value-arena.ts'
import { catchDiskError } from '../disk-error.ts'
import type { BlockRoom } from '../log-device.ts'
import type { Disk, Done } from '../port.ts'
import { BlockCache, type CachedBlock } from './block-cache.ts'
import { BlockFile } from './block-file.ts'
import {
  BLOCKS_NAME,
  blockAt,
  blocksName,
  CHECKSUM_BYTES,
  checksumsBytesOf,
  classOfKept,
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
import { Pins } from './pins.ts'
import { type PreloadPorts, Preloads } from './preloads.ts'

/** How many bytes of blocks are moved in one turn of the event loop. */
const TURN_BYTES = 1024 * 1024
/** A part is more than half as long as it may be, unless it is the last of its block. */
const MOST_PARTS: number = (2 * SLAB_BYTES) / PART_BYTES

/**
 * A file for each size of blocks, in which a new block takes the place of a deleted one. `closeGaps` frees the room
 * that remains. Only files to which a snapshot refers are synced.
 *
 * The checksums stay in memory, so that neither damaged nor misplaced nor outdated bytes are returned.
 */
export class ColdFiles implements ColdStore, BlockRoom {
  readonly spare: SpareSlabs
  isHurried = false
  readonly #disk: Disk
  readonly #files: (BlockFile | undefined)[] = []
  readonly #buffer = new Uint8Array(PART_BYTES)
  readonly #writer = new ByteWriter()
  readonly #pool = new BytePool()
  /** The checksums of the parts of each block. An array for each block would take twice the memory. */
  readonly #checksums = new ValueArena()
  /** For each size class and place, the address of the block's checksums. */
  readonly #addresses: Address[][] = []
  /** The part in `#buffer`. Its other slots are often read next. */
  #last: Part | undefined
  readonly #cache: BlockCache
  readonly #preloads: Preloads
  readonly #scheduler: PreloadPorts['scheduler']
  readonly #damagedBlocks = new Set<BlockId>()
  #isCompacting = false
  #isClosed = false

  /**
   * An empty store.
   *
   * @param cacheScale the part of their usual sizes that the cache and the spare slabs get
   */
  constructor(disk: Disk, time: PreloadPorts, cacheScale = 1) {
    this.spare = new SpareSlabs(cacheScale)
    this.#cache = new BlockCache(MOST_PARTS, cacheScale)
    this.#disk = disk
    this.#preloads = new Preloads(time)
    this.#scheduler = time.scheduler
  }

  /** Returns an empty set of pins, for one snapshot. */
  newPins(): Pins {
    return new Pins((size) => this.#files[size] ?? this.#open(size))
  }

  /** Deletes what the previous process has left, except for pinned blocks. Call this once, before the first `put`. */
  deleteOthers(): void {
    const names = this.#disk.list().filter((name) => BLOCKS_NAME.test(name))
    // A power failure must not bring back a replaced snapshot, whose blocks are about to be reused.
    if (names.length > 0) this.#disk.syncDirectory()
    const pinned = this.#files.flatMap((file, size) => (file === undefined ? [] : blocksName(size)))
    for (const name of names) if (!pinned.includes(name)) this.#disk.remove(name)
    for (const file of this.#files) file?.findGaps()
  }

  /** Returns a pinned block for a table, which holds it, without reading it. */
  adopt(kept: KeptBlock): BlockId {
    const size = classOfKept(kept)
    const file = required(this.#files[size], 'the file of a pinned block')
    const place = file.placeAt(kept.position)
    if (place === undefined) return this.#enter(blockAt(file.occupy(kept.position), size), kept.checksums)
    const block = blockAt(place, size)
    if (!equalBytes(this.describe(block, kept).checksums, kept.checksums)) throw this.#damaged(block, 0)
    this.hold(block)
    return block
  }

  /** Returns the error for a damaged block of a snapshot, if a table still holds the block. */
  damageOf(kept: KeptBlock): TroupeError | undefined {
    const size = classOfKept(kept)
    const place = this.#files[size]?.placeAt(kept.position)
    return place === undefined ? undefined : this.#damaged(blockAt(place, size), 0)
  }

  isDamaged(block: BlockId): boolean {
    return this.#damagedBlocks.has(block)
  }

  unchecked(block: BlockId, slot: number, { slotBytes }: BlockShape): Uint8Array {
    let bytes = NO_BYTES
    catchDiskError(() => {
      bytes = this.#read(block, slot * slotBytes, (slot + 1) * slotBytes)
    })
    return bytes
  }

  /** Returns what a later process needs to adopt a block. It is valid until the next change. */
  describe(block: BlockId, { slots, slotBytes }: BlockShape): KeptBlock {
    const checksums = this.#checksums.view(this.#checksumsAt(block), checksumsBytesOf({ slots, slotBytes }))
    return { position: this.#positionOf(block), slots, slotBytes, checksums }
  }

  /** Calls `done` once all pinned blocks are durable. An error is final: the node must stop. */
  sync(done: Done): void {
    const files = this.#files.filter((file) => file?.isPinned)
    const next: Done = (error) => {
      const file = error === undefined ? files.pop() : undefined
      if (file === undefined) done(error)
      else file.sync(next)
    }
    next(undefined)
  }

  get storedBytes(): number {
    return this.#files.reduce((sum, file) => sum + (file?.storedBytes ?? 0), 0)
  }

  get unusedBytes(): number {
    return this.#files.reduce((sum, file) => sum + (file?.unusedBytes ?? 0), 0)
  }

  closeGaps(): void {
    const step = (): void => {
      if (this.#isClosed) return
      let left = TURN_BYTES
      const error = catchDiskError(() => {
        for (const file of this.#files) if (left > 0) left -= file?.compact(left) ?? 0
      })
      this.#isCompacting = error === undefined && left <= 0
      if (this.#isCompacting) this.#scheduler.defer(step)
    }
    if (!this.#isCompacting) step()
  }

  put(bytes: Uint8Array, shape: BlockShape): BlockId | undefined {
    const size = sizeClassFor(bytes.length)
    let block: BlockId | undefined
    catchDiskError(() => {
      const place = (this.#files[size] ?? this.#open(size, 0)).add(bytes)
      writeChecksums(this.#writer, bytes, shape)
      block = this.#enter(blockAt(place, size), this.#writer.lend())
    })
    return block
  }

  load(block: BlockId, shape: BlockShape, into: Uint8Array): void {
    writeChecksums(this.#writer, this.#read(block, 0, into.length, into), shape)
    if (!equalBytes(this.#writer.lend(), this.describe(block, shape).checksums)) throw this.#damaged(block, 0)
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

  get preloadedMs(): number {
    return this.#preloads.busyMs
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
    this.#fileOf(block).addHolders(placeOf(block), 1)
  }

  delete(block: BlockId): void {
    if (this.#fileOf(block).addHolders(placeOf(block), -1) > 0) return
    this.#cache.deleted(block)
    this.#damagedBlocks.delete(block)
    this.#last = undefined
    this.#checksums.free(this.#checksumsAt(block))
  }

  close(): void {
    this.#isClosed = true
    for (const file of this.#files) file?.close()
  }

  /** @param createBytes see `Disk.open` */
  #open(size: number, createBytes?: number): BlockFile {
    this.#files[size] = new BlockFile(this.#disk.open(blocksName(size), createBytes), roomOf(size))
    return this.#files[size]
  }

  #enter(block: BlockId, checksums: Uint8Array): BlockId {
    const addresses = this.#addresses[sizeClassOf(block)] ?? []
    this.#addresses[sizeClassOf(block)] = addresses
    addresses[placeOf(block)] = this.#checksums.put(checksums)
    this.#cache.added()
    return block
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
    try {
      const bytes = this.#preloads.read(file, this.#positionOf(block) * blockBytes + from, until - from, into)
      if (bytes.length === until - from) return bytes
    } catch (error) {
      if (!isTroupeError(error, 'DISK_FAILED') || !(this.#isPinned(block) || this.isDamaged(block))) throw error
    }
    throw this.#damaged(block, from)
  }

  #isPinned(block: BlockId): boolean {
    return this.#fileOf(block).hasPin(this.#positionOf(block))
  }

  #positionOf(block: BlockId): number {
    return this.#fileOf(block).positionOf(placeOf(block))
  }

  #checksumsAt(block: BlockId): Address {
    return required(this.#addresses[sizeClassOf(block)]?.[placeOf(block)], 'the checksums of a block')
  }

  #checksumOf(block: BlockId, part: number): number {
    const address = this.#checksumsAt(block)
    return wordAt(this.#checksums.bytesAt(address), this.#checksums.startOf(address) + part * CHECKSUM_BYTES) >>> 0
  }

  #fileOf(block: BlockId): BlockFile {
    return required(this.#files[sizeClassOf(block)], 'the file of a cold block')
  }

  #damaged(block: BlockId, at: number): TroupeError {
    const file = blocksName(sizeClassOf(block))
    const offset = this.#positionOf(block) * this.#fileOf(block).blockBytes + at
    if (this.#isPinned(block)) this.#damagedBlocks.add(block)
    return this.isDamaged(block) ? damagedBlock(file, offset) : damagedCopy(file, offset)
  }
}
