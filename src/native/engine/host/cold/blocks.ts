/** Computes the offset of a cold block in its file, and the checksums of its parts. Snapshots depend on both. */

import { type ByteWriter, viewOf } from '../../../../base/binary/bytes.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import type { BlockId, BlockShape } from '../../records/cold-store.ts'

/** Neighbouring slots of up to this size together are a *part* of their block: they are read and checked at once. */
export const PART_BYTES = 1024
export const CHECKSUM_BYTES = 4
/** Blocks share no page of the disk, so a power failure during a write cannot damage a neighbour. */
export const PAGE_BYTES = 4096
/** The room of each size class is larger than that of the one before by a page, or by up to one of so many parts. */
const STEPS = 8
/** A block's number is that of its place in the tables of its file, times this, plus its class. */
const CLASSES = 128

export const BLOCKS_NAME: RegExp = /^blocks-\d+$/

/** A block as a snapshot knows it. */
export interface KeptBlock extends BlockShape {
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

/** The name of the file for blocks of a size class. */
export function blocksName(sizeClass: number): string {
  return `blocks-${sizeClass}`
}

export function classOfKept({ slots, slotBytes }: KeptBlock): number {
  return sizeClassFor(slots * slotBytes)
}

export function offsetOf(block: KeptBlock): number {
  return block.position * roomOf(classOfKept(block))
}

/** The distance between the blocks of a size class. */
export function roomOf(sizeClass: number): number {
  const step = sizeClass + 1
  return PAGE_BYTES * (step < STEPS ? step : (STEPS + (step % STEPS)) << (Math.floor(step / STEPS) - 1))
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
