/** The list of the cold blocks to which a snapshot refers. It follows the frames in the body of the snapshot's file. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, equalBytes, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { binarySearch } from '../../../../base/collection/lists.ts'
import type { TroupeError } from '../../../../base/error.ts'
import { blockFrameBytes, encodeBlock } from '../../machine/shard/snapshot.ts'
import { blocksName, classOfKept, type KeptBlock, offsetOf, writeChecksums } from '../cold/blocks.ts'
import { catchDiskError } from '../disk-error.ts'
import type { Readable } from '../log-device.ts'
import type { Disk, DiskFile } from '../port.ts'
import { damagedSnapshot } from './format.ts'

export interface ListedBlock extends KeptBlock {
  /** Where the frame that refers to the block begins in the snapshot. */
  readonly at: number
}

export function writeBlock(list: ByteWriter, { at, position, slots, slotBytes, checksums }: ListedBlock): void {
  list.u53(at)
  list.u32(position)
  list.u32(slots)
  list.u32(slotBytes)
  list.blob(checksums)
}

export function readBlocks(bytes: Uint8Array): readonly ListedBlock[] {
  const list = new ByteReader(bytes)
  const blocks: ListedBlock[] = []
  while (list.remaining > 0)
    blocks.push({
      at: list.u53(),
      position: list.u32(),
      slots: list.u32(),
      slotBytes: list.u32(),
      checksums: list.blob(),
    })
  return blocks
}

/** Throws `DATA_DAMAGED` if a file of these blocks is missing or too short. Reads none of them. */
export function expectFiles(disk: Disk, blocks: readonly KeptBlock[]): void {
  const ends = new Map<number, number>()
  for (const block of blocks) {
    const sizeClass = classOfKept(block)
    ends.set(sizeClass, Math.max(ends.get(sizeClass) ?? 0, offsetOf(block) + block.slots * block.slotBytes))
  }
  for (const [sizeClass, end] of ends) {
    const name = blocksName(sizeClass)
    const file = disk.list().includes(name) ? disk.open(name) : undefined
    const size = file?.size ?? 0
    file?.close()
    if (size < end) throw damagedSnapshot(name, size)
  }
}

interface WholePorts {
  readonly disk: Disk
  readonly frames: Readable
  blocks(): readonly ListedBlock[]
  /** Returns the error for a block that differs from its checksums, or cannot be read. */
  damaged(block: KeptBlock): TroupeError
}

/**
 * Reads a snapshot that needs no cold file: each block comes as a frame of its own, before the frame that refers to it.
 * Peers get this, and whoever checks a snapshot reads it.
 */
export class WholeSnapshot {
  readonly #ports: WholePorts
  readonly #files = new Map<number, DiskFile>()
  readonly #checksums = new ByteWriter()
  /** Each block, and where its frame begins and ends. Undefined before the first read. */
  #inserted: readonly { readonly block: ListedBlock; readonly from: number; readonly until: number }[] | undefined
  /** The frame of the last block, because callers read parts of it. */
  #loaded: { readonly block?: ListedBlock; readonly frame: Uint8Array } = { frame: NO_BYTES }

  constructor(ports: WholePorts) {
    this.#ports = ports
  }

  /** Fills a buffer with the bytes from an offset on. */
  read(offset: number, into: Uint8Array): Uint8Array {
    for (let at = 0; at < into.length;) at += this.#readPart(offset + at, into.subarray(at))
    return into
  }

  close(): void {
    for (const file of this.#files.values()) file.close()
  }

  /** Reads up to the next end or beginning of a block. Returns the length. */
  #readPart(offset: number, into: Uint8Array): number {
    let added = 0
    this.#inserted ??= this.#ports.blocks().map((block) => {
      const from = block.at + added
      added += blockFrameBytes(block)
      return { block, from, until: block.at + added }
    })
    const inserted = this.#inserted
    const next = binarySearch(inserted.length, (at) => required(inserted[at], 'a block').from > offset)
    const last = inserted[next - 1]
    if (last !== undefined && offset < last.until) {
      const part = this.#frameOf(last.block).subarray(offset - last.from, offset - last.from + into.length)
      into.set(part)
      return part.length
    }
    const length = Math.min(into.length, (inserted[next]?.from ?? Number.POSITIVE_INFINITY) - offset)
    this.#ports.frames.read(last === undefined ? offset : last.block.at + offset - last.until, length, into)
    return length
  }

  #frameOf(block: ListedBlock): Uint8Array {
    if (this.#loaded.block === block) return this.#loaded.frame
    const sizeClass = classOfKept(block)
    let bytes = NO_BYTES
    catchDiskError(() => {
      if (!this.#files.has(sizeClass)) this.#files.set(sizeClass, this.#ports.disk.open(blocksName(sizeClass)))
      bytes = required(this.#files.get(sizeClass), 'a cold file').read(offsetOf(block), block.slots * block.slotBytes)
    })
    writeChecksums(this.#checksums, bytes, block)
    if (!equalBytes(this.#checksums.lend(), block.checksums)) throw this.#ports.damaged(block)
    this.#loaded = { block, frame: encodeBlock(bytes) }
    return this.#loaded.frame
  }
}
