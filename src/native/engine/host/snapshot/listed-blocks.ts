/** The cold blocks of one snapshot of a stopped node, as a store that changes no file. */

import { required } from '../../../../base/assert.ts'
import { NO_BYTES, viewOf, wordAt } from '../../../../base/binary/bytes.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import type { TroupeError } from '../../../../base/error.ts'
import { type BlockId, type BlockShape, type ColdStore, damagedBlock, SpareSlabs } from '../../records/cold-store.ts'
import { blocksName, CHECKSUM_BYTES, classOfKept, type KeptBlock, offsetOf, partOf } from '../cold/blocks.ts'
import { catchDiskError } from '../disk-error.ts'
import type { Disk, DiskFile } from '../port.ts'

/** The number of a block is its place in the snapshot's list. */
export class ListedBlocks implements ColdStore {
  readonly spare: SpareSlabs = new SpareSlabs()
  readonly isHurried = true
  readonly isSlow = false
  readonly overdueMs = 0
  readonly preloadedMs = 0
  /** The first error of each damaged block. */
  readonly damage: Map<BlockId, TroupeError> = new Map()
  readonly #disk: Disk
  readonly #blocks: readonly KeptBlock[]
  readonly #files = new Map<string, DiskFile>()

  /** Reads all blocks once, to find the damaged ones. */
  constructor(disk: Disk, blocks: readonly KeptBlock[]) {
    this.#disk = disk
    this.#blocks = blocks
    for (const [block, kept] of blocks.entries()) {
      const error = catchDiskError(() => this.load(block, kept, new Uint8Array(kept.slots * kept.slotBytes)))
      if (error !== undefined) this.damage.set(block, error)
    }
  }

  describe(block: BlockId): KeptBlock {
    return required(this.#blocks[block], 'a listed block')
  }

  get(block: BlockId, slot: number, shape: BlockShape): Uint8Array {
    const { number, from, until } = partOf(block, slot, shape)
    const kept = this.describe(block)
    const bytes = this.#read(kept, from, until)
    if (xxHash32(viewOf(bytes), 0, bytes.length) === wordAt(kept.checksums, number * CHECKSUM_BYTES) >>> 0)
      return bytes.subarray(slot * shape.slotBytes - from)
    throw damagedBlock(blocksName(classOfKept(kept)), offsetOf(kept) + from)
  }

  load(block: BlockId, shape: BlockShape, into: Uint8Array): void {
    for (let at = 0; at < into.length;) {
      const part = this.get(block, at / shape.slotBytes, shape)
      into.set(part, at)
      at += part.length
    }
  }

  unchecked(block: BlockId, slot: number, { slotBytes }: BlockShape): Uint8Array {
    return this.#read(this.describe(block), slot * slotBytes, (slot + 1) * slotBytes)
  }

  isDamaged(block: BlockId): boolean {
    return this.damage.has(block)
  }

  put(): undefined {}

  preload(): boolean {
    return false
  }

  hold(): void {}

  delete(): void {}

  close(): void {
    for (const file of this.#files.values()) file.close()
  }

  #read(kept: KeptBlock, from: number, until: number): Uint8Array {
    const name = blocksName(classOfKept(kept))
    let bytes = NO_BYTES
    catchDiskError(() => {
      const file = this.#files.get(name) ?? this.#disk.open(name)
      this.#files.set(name, file)
      bytes = file.read(offsetOf(kept) + from, until - from)
    })
    return bytes
  }
}
