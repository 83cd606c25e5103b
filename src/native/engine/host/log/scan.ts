/** Reads batches from one segment and checks that they are complete. */

import { viewOf } from '../../../../base/binary/bytes.ts'
import { TroupeError } from '../../../../base/error.ts'
import {
  BATCH_HEADER,
  type BatchHeader,
  FORMAT_VERSION,
  hasPayload,
  isEntry,
  nextDigest,
  RECORD_HEAD,
  type RecordHead,
  readBatchHeader,
  readHead,
  SECTOR,
  segmentNamedAt,
  toSectors,
} from './format.ts'

export interface SegmentBytes {
  readonly number: number
  readonly name: string
  readonly bytes: Uint8Array
  /** The salts that batches of this segment may have; other batches are leftovers. */
  readonly salts: ReadonlySet<number>
}

export interface ScannedBatch {
  readonly header: BatchHeader
  readonly records: readonly ScannedRecord[]
}

export interface ScannedRecord {
  readonly head: RecordHead
  /** The offset of the record's head in the segment. */
  readonly at: number
  /** Whether the payload does not match its checksum. */
  readonly isDamaged: boolean
}

export interface WholeRecord {
  readonly head: RecordHead
  readonly payload: Uint8Array
}

/**
 * Reads the batch at this offset; undefined when any part of it is damaged.
 *
 * @param isTolerant whether payloads of entries may be damaged
 */
export function readBatch(segment: SegmentBytes, at: number, isTolerant = false): ScannedBatch | undefined {
  const header = headerAt(segment, at)
  if (header === undefined) return
  const end = at + BATCH_HEADER + header.length
  if (end > segment.bytes.length) return
  const records: ScannedRecord[] = []
  const view = viewOf(segment.bytes)
  let digest = 0
  for (let next = at + BATCH_HEADER; next < end;) {
    const head = readHead(segment.bytes, next, end, segment.number)
    if (head === undefined) return
    const isDamaged = !hasPayload(segment.bytes, next, head)
    if (isDamaged && !(isTolerant && isEntry(head.kind))) return
    records.push({ head, at: next, isDamaged })
    digest = nextDigest(digest, view, next)
    next += RECORD_HEAD + head.length
  }
  return header.salt === 0 || header.digest === digest ? { header, records } : undefined
}

/** The distance from the beginning of a batch to the next one. */
export function batchSize(header: BatchHeader): number {
  return toSectors(BATCH_HEADER + header.length)
}

/**
 * Finds the first batch header from this offset on for which `wanted` is true, and its offset. The batch after the
 * header may be damaged.
 */
export function findHeader(
  segment: SegmentBytes,
  from: number,
  wanted: (header: BatchHeader) => boolean,
): { readonly header: BatchHeader; readonly at: number } | undefined {
  for (let at = from; at < segment.bytes.length; at += SECTOR) {
    if (segmentNamedAt(segment.bytes, at) !== segment.number) continue
    const header = headerAt(segment, at)
    if (header !== undefined && wanted(header)) return { header, at }
  }
  return
}

export function payloadOf(segment: SegmentBytes, record: ScannedRecord): Uint8Array {
  const from = record.at + RECORD_HEAD
  return segment.bytes.subarray(from, from + record.head.length)
}

export function wholeRecords(segment: SegmentBytes, batch: ScannedBatch | undefined): readonly WholeRecord[] {
  return (batch?.records ?? []).map((record) => ({ head: record.head, payload: payloadOf(segment, record).slice() }))
}

/**
 * Returns the length of an interrupted write at the end of the log. A reused file still has batches of its former
 * number there. In such a file, only the batches of this segment count.
 */
export function tornBytes(segment: SegmentBytes, offset: number): number {
  const { bytes, number } = segment
  const trailing = trailingBytes(bytes, offset)
  let [own, isReused] = [0, false]
  for (let at = offset; at < offset + trailing; at += SECTOR) {
    const named = segmentNamedAt(bytes, at)
    const header = named === undefined ? undefined : readBatchHeader(bytes, at, named)
    if (header?.segment === number) own = at - offset + BATCH_HEADER + header.length
    else if (header !== undefined) isReused = true
  }
  return isReused ? Math.min(own, trailing) : trailing
}

/** Returns the bytes from `offset` to the last one that is not zero; unused parts of a segment are zeros. */
function trailingBytes(bytes: Uint8Array, offset: number): number {
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2)
  let end = bytes.length
  if (end % 4 === 0) while (end > offset + 4 && words[end / 4 - 1] === 0) end -= 4
  while (end > offset && bytes[end - 1] === 0) end--
  return end - offset
}

function headerAt(segment: SegmentBytes, at: number): BatchHeader | undefined {
  const header = readBatchHeader(segment.bytes, at, segment.number)
  if (header === undefined || !segment.salts.has(header.salt)) return
  if (header.version <= FORMAT_VERSION) return header
  throw new TroupeError(
    'VERSION_SKEW',
    `the log file ${segment.name} has format ${header.version}, but this version of Troupe reads only up to format ` +
      `${FORMAT_VERSION}. Start the version that wrote it, or a newer one.`,
    { details: { file: segment.name, offset: at, format: header.version } },
  )
}
