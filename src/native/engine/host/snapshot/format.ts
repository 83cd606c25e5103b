/** The format of snapshot files: a header, padded to whole sectors, then the body in blocks, each with its checksum. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { TroupeError } from '../../../../base/error.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { REMEDY } from '../disk-error.ts'
import type { SnapshotHeader } from '../log-device.ts'

const MAGIC = 0x53505254 // 'TRPS'
/** The second format adds cold blocks, and the third a parity. A file has the lowest one that it can have. */
const [FIRST_FORMAT, BLOCKS_FORMAT, FORMAT_VERSION] = [1, 2, 3]
/** The size of the fields after the configuration. Earlier versions wrote none, and padded the header with zeros. */
const LATER_FIELDS_BYTES = 20
export const SECTOR = 512
/** The size of the beginning of a snapshot file: magic number, checksum, format and length of the header. */
export const PREFIX_BYTES = 16
/** The size of a block of a snapshot, without its checksum. */
export const BLOCK_BYTES: number = 64 * 1024
/** The distance between two blocks of a snapshot: each begins with its checksum. */
export const BLOCK_STRIDE: number = BLOCK_BYTES + 4

const NAME = /^snapshot-(\d+)-(\d+)$/
export const PARTIAL: string = '.partial'
/** The ending of a snapshot whose group this node has left, until the log says so on disk. */
export const LEFT: string = '.left'

export function snapshotName(group: GroupId, index: LogIndex): string {
  return `snapshot-${group}-${String(index).padStart(16, '0')}`
}

/** Reads the name of a snapshot file. Undefined when the file is no snapshot. */
export function parseName(name: string): { readonly group: GroupId; readonly index: LogIndex } | undefined {
  const match = NAME.exec(name)
  if (match === null) return
  const [group, index] = [Number(match[1]) as GroupId, Number(match[2])]
  return snapshotName(group, index) === name ? { group, index } : undefined
}

/** The sizes of the cold blocks to which a snapshot refers, and of their list. See `block-list.ts`. */
export interface BlockSizes {
  /** The size of the list at the end of the body. */
  readonly listBytes: number
  /** The size of the blocks as frames. */
  readonly blockBytes: number
}

export const NO_BLOCKS: BlockSizes = { listBytes: 0, blockBytes: 0 }

export interface FileHeader extends BlockSizes {
  readonly group: GroupId
  readonly header: SnapshotHeader
  readonly bodyBytes: number
  /** A hash of the checksums of the body. */
  readonly digest: number
  /** See `parity.ts`. */
  readonly hasParity?: boolean
}

/** Encodes the header with its padding. Its size depends only on the configuration. */
export function encodeHeader(fields: FileHeader): Uint8Array {
  const { group, header, bodyBytes, digest, listBytes, blockBytes } = fields
  const writer = new ByteWriter(SECTOR)
  writer.u32(MAGIC)
  writer.u32(0)
  writer.u32(fields.hasParity === true ? FORMAT_VERSION : listBytes === 0 ? FIRST_FORMAT : BLOCKS_FORMAT)
  writer.u32(0)
  writer.u32(group)
  writer.u53(header.position.index)
  writer.u53(header.position.term)
  writer.u32(header.chain)
  writer.u53(bodyBytes)
  writer.blob(header.configuration)
  writer.u32(digest)
  writer.u53(listBytes)
  writer.u53(blockBytes)
  const padded = new Uint8Array(Math.ceil(writer.length / SECTOR) * SECTOR)
  writer.patchU32(12, padded.length)
  padded.set(writer.take())
  new DataView(padded.buffer).setUint32(4, crc32(padded.subarray(8)), true)
  return padded
}

/**
 * Reads the length of the whole header from its beginning, which is the same in every format; undefined if that is
 * invalid.
 */
export function headerBytes(prefix: Uint8Array): number | undefined {
  if (prefix.length < PREFIX_BYTES) return
  const reader = new ByteReader(prefix)
  if (reader.u32() !== MAGIC) return
  reader.raw(8)
  const length = reader.u32()
  return length < PREFIX_BYTES ? undefined : length
}

/** Decodes the header of a snapshot. Undefined when the checksum does not match. Throws `VERSION_SKEW`. */
export function decodeHeader(name: string, bytes: Uint8Array): FileHeader | undefined {
  const reader = new ByteReader(bytes)
  reader.u32()
  if (reader.u32() !== crc32(bytes.subarray(8))) return
  const format = reader.u32()
  if (format > FORMAT_VERSION) throw tooNew(name, format)
  reader.u32()
  const group = reader.u32() as GroupId
  const position = { index: reader.u53(), term: reader.u53() }
  const chain = reader.u32()
  const bodyBytes = reader.u53()
  const header = { position, chain, configuration: reader.blob() }
  if (reader.remaining < LATER_FIELDS_BYTES) return { group, header, bodyBytes, digest: 0, ...NO_BLOCKS }
  const hasParity = format > BLOCKS_FORMAT
  return {
    group,
    header,
    bodyBytes,
    hasParity,
    digest: reader.u32(),
    listBytes: reader.u53(),
    blockBytes: reader.u53(),
  }
}

export function fileBytes(headerSize: number, bodyBytes: number): number {
  return headerSize + bodyBytes + Math.ceil(bodyBytes / BLOCK_BYTES) * 4
}

function tooNew(file: string, format: number): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    `the snapshot file ${file} has format ${format}, but this version of Troupe reads only up to format ` +
      `${FORMAT_VERSION}. Start the version of Troupe that wrote it, or a newer one.`,
    { details: { file, format } },
  )
}

/**
 * The error for a missing snapshot: the log of a group begins at entry `start`, and no snapshot covers the entries
 * before.
 */
export function missingSnapshot(group: GroupId, start: LogIndex, end: LogIndex): TroupeError {
  const file = snapshotName(group, start)
  return new TroupeError(
    'DATA_DAMAGED',
    `the snapshot file ${file} of group ${group}, or a newer one, is missing: the group's log begins after entry ` +
      `${start}, but its newest snapshot ends at entry ${end}. ${REMEDY}`,
    { details: { file, offset: 0, group } },
  )
}

export function damagedSnapshot(file: string, offset: number): TroupeError {
  return new TroupeError('DATA_DAMAGED', `the snapshot file ${file} is damaged at byte ${offset}. ${REMEDY}`, {
    details: { file, offset },
  })
}
