/**
 * The file of an image has the format of a snapshot file. Its body has the frames of the group's machine, then the list
 * of the cold blocks to which they refer, the length of that list (u32), and the layout (u32).
 */

import { ByteReader, type ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { StoredSnapshot } from '../log-device.ts'
import { type KeptBlock, placeOf } from './blocks.ts'

/**
 * Raise this number with each change of what an image contains or means: the words of records, the hash function of keys,
 * the marks of the index, slabs and heads, or the cold files. A node ignores an image with another number,
 * except for layout 1, in which each block lies at its place.
 */
export const IMAGE_LAYOUT = 2
/** The layout in the byte order of this processor, which images use. */
const LAYOUT_BYTES: Uint8Array = new Uint8Array(Uint32Array.of(IMAGE_LAYOUT).buffer)
const FIRST_LAYOUT_BYTES: Uint8Array = new Uint8Array(Uint32Array.of(1).buffer)
const END_BYTES = 8

export const IMAGE_PREFIX = 'image-'
const NAME = /^image-(\d+)-(\d+)$/

export function imageName(group: GroupId, index: LogIndex): string {
  return `${IMAGE_PREFIX}${group}-${index}`
}

/** Reads the name of a finished image. Undefined for any other file. */
export function parseImageName(name: string): { readonly group: GroupId; readonly index: LogIndex } | undefined {
  const [, group, index] = NAME.exec(name) ?? []
  const found = { group: Number(group) as GroupId, index: Number(index) }
  return imageName(found.group, found.index) === name && group !== undefined ? found : undefined
}

export function writeBlock(list: ByteWriter, { block, position, slots, slotBytes, checksums }: KeptBlock): void {
  list.u53(block)
  list.u53(position)
  list.u32(slots)
  list.u32(slotBytes)
  list.blob(checksums)
}

/** Ends a list of blocks. Returns the bytes that follow the frames. */
export function endList(list: ByteWriter): Uint8Array {
  list.u32(list.length)
  list.raw(LAYOUT_BYTES)
  return list.lend()
}

/** Reads the blocks of an image, and the size of its frames. Throws `DATA_DAMAGED`, also for another layout. */
export function readList(file: StoredSnapshot): { readonly blocks: readonly KeptBlock[]; readonly bytes: number } {
  const end = new ByteReader(file.read(Math.max(0, file.bytes - END_BYTES), END_BYTES))
  const length = end.u32()
  const bytes = file.bytes - END_BYTES - length
  const layout = end.u32()
  const isFirst = layout === new ByteReader(FIRST_LAYOUT_BYTES).u32()
  if ((!isFirst && layout !== new ByteReader(LAYOUT_BYTES).u32()) || bytes < 0)
    throw malformed('another version of Troupe, or another kind of processor, has written the image')
  const list = new ByteReader(file.read(bytes, length))
  const blocks: KeptBlock[] = []
  while (list.remaining > 0) {
    const block = list.u53()
    const position = isFirst ? placeOf(block) : list.u53()
    blocks.push({ block, position, slots: list.u32(), slotBytes: list.u32(), checksums: list.blob() })
  }
  return { blocks, bytes }
}
