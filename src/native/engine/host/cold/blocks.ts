/**
 * Computes the offset of a cold block in its file and the checksums of its parts, and finds the damaged blocks that an
 * earlier process has left.
 */

import { ByteWriter, equalBytes, viewOf } from '../../../../base/binary/bytes.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import type { BlockId, BlockShape } from '../../records/cold-store.ts'
import type { DiskFile } from '../port.ts'

/** Neighbouring slots of up to this size together are a *part* of their block: they are read and checked at once. */
export const PART_BYTES = 1024
export const CHECKSUM_BYTES = 4
/** The smallest room for a block. The room of each class is about an eighth larger than that of the one before. */
const LEAST_BYTES = 4096
const STEPS = 8
/** A block's number is that of its place in the tables of its file, times this, plus its class. */
const CLASSES = 128

/** A block of an earlier process, to which an image refers. */
export interface KeptBlock extends BlockShape {
  readonly block: BlockId
  /** How many blocks of its size lie before it in its file. */
  readonly position: number
  readonly checksums: Uint8Array
}

/** A part of a block: its number, and where its bytes begin and end in the block. */
export interface Part {
  readonly block: BlockId
  readonly number: number
  readonly from: number
  readonly until: number
}

export function blockAt(place: number, sizeClass: number): BlockId {
  return place * CLASSES + sizeClass
}

export function placeOf(block: BlockId): number {
  return Math.floor(block / CLASSES)
}

/** The size class of a block, which names its file. */
export function sizeClassOf(block: BlockId): number {
  return block % CLASSES
}

function offsetOf({ block, position }: KeptBlock): number {
  return position * roomOf(sizeClassOf(block))
}

/** The distance between the blocks of a size class. */
export function roomOf(sizeClass: number): number {
  return (LEAST_BYTES / STEPS) * (STEPS + (sizeClass % STEPS)) * 2 ** Math.floor(sizeClass / STEPS)
}

export function sizeClassFor(length: number): number {
  let sizeClass = 0
  while (roomOf(sizeClass) < length) sizeClass++
  return sizeClass
}

export function partOf(block: BlockId, slot: number, { slots, slotBytes }: BlockShape): Part {
  const perPart = slotsOfPart(slotBytes)
  const number = Math.floor(slot / perPart)
  return {
    block,
    number,
    from: number * perPart * slotBytes,
    until: Math.min(slots, (number + 1) * perPart) * slotBytes,
  }
}

/** The size of all checksums of a block. */
export function checksumsBytesOf({ slots, slotBytes }: BlockShape): number {
  return Math.ceil(slots / slotsOfPart(slotBytes)) * CHECKSUM_BYTES
}

/** Writes the checksum of each part of a block. */
export function writeChecksums(writer: ByteWriter, bytes: Uint8Array, { slotBytes }: BlockShape): void {
  const partBytes = slotsOfPart(slotBytes) * slotBytes
  const view = viewOf(bytes)
  for (let from = 0; from < bytes.length; from += partBytes)
    writer.u32(xxHash32(view, from, Math.min(from + partBytes, bytes.length)))
}

function slotsOfPart(slotBytes: number): number {
  return Math.max(1, Math.floor(PART_BYTES / slotBytes))
}

/** Neighbouring blocks are read together, up to this size. */
const RUN_BYTES: number = 2 * 1024 * 1024
/** So many reads are under way, so that the disk works while the node computes checksums. */
const READERS = 3

/** Blocks in one file, and the bytes [from, until) that have all of them. */
interface Run {
  readonly blocks: KeptBlock[]
  readonly file: DiskFile
  readonly from: number
  until: number
}

/** Returns the blocks that differ from their checksums, or that cannot be read. */
export async function findDamaged(
  blocks: readonly KeptBlock[],
  fileOf: (block: BlockId) => DiskFile,
): Promise<ReadonlySet<BlockId>> {
  const damaged = new Set<BlockId>()
  const runs = runsOf(blocks, fileOf).values()
  const writer = new ByteWriter()
  const read = async (): Promise<void> => {
    let buffer = new Uint8Array(0)
    for (const { blocks, file, from, until } of runs) {
      if (buffer.length < until - from) buffer = new Uint8Array(2 * (until - from))
      const into = buffer.subarray(0, until - from)
      const bytes = into.subarray(0, await new Promise<number>((done) => file.fetch(from, into, done)))
      for (const kept of blocks) {
        const start = offsetOf(kept) - from
        writeChecksums(writer, bytes.subarray(start, start + kept.slots * kept.slotBytes), kept)
        if (!equalBytes(writer.lend(), kept.checksums)) damaged.add(kept.block)
      }
    }
  }
  await Promise.all(Array.from({ length: READERS }, read))
  return damaged
}

function runsOf(blocks: readonly KeptBlock[], fileOf: (block: BlockId) => DiskFile): readonly Run[] {
  const runs: Run[] = []
  for (const kept of blocks.toSorted(
    (a, b) => sizeClassOf(a.block) - sizeClassOf(b.block) || a.position - b.position,
  )) {
    const file = fileOf(kept.block)
    const from = offsetOf(kept)
    const until = from + kept.slots * kept.slotBytes
    const last = runs.at(-1)
    if (last?.file === file && until - last.from <= RUN_BYTES) {
      last.blocks.push(kept)
      last.until = until
    } else runs.push({ blocks: [kept], file, from, until })
  }
  return runs
}
