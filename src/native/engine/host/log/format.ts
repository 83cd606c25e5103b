/**
 * The log's format: batches of records in numbered segments. docs/decisions/0004 explains each field.
 *
 * A batch is what one write and one sync make durable. It starts at a sector boundary, so that a torn write never
 * damages a sector with confirmed bytes. All numbers are little-endian.
 */

import { ByteWriter, putU53, u53At, viewOf, wordAt } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { hashNumber } from '../../../../base/binary/hash.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { EntryKind } from '../../protocol/raft/message.ts'

export const FORMAT_VERSION = 1
export const SECTOR = 512
export const BATCH_HEADER = 64
export const RECORD_HEAD = 40

export const MAGIC = 0x4c505254 // 'TRPL'

/** The kinds of records. These numbers are on disk and never change their meaning. */
export const RECORD = {
  command: 1,
  empty: 2,
  configuration: 3,
  hardState: 16,
  /** The log of a group now begins at this position; the entries after the position stay. */
  compacted: 17,
  /** A snapshot that ends at this position replaces the log of a group. */
  installed: 18,
  /** At the beginning of every segment, for each group: what a reader needs when the older segments are gone. */
  checkpoint: 19,
} as const

export interface BatchHeader {
  readonly version: number
  readonly segment: number
  /** The number of the batch, counted over all segments (files of the log) from 1. */
  readonly sequence: number
  /** The sequence of the segment's first batch. Batches from this sequence on in older segments are superseded. */
  readonly segmentFirst: number
  /** The marker of the batch: when this batch was written, the disk had confirmed every batch up to this sequence. */
  readonly synced: number
  /**
   * A random number of the start that wrote the segment; 0 in segments of version 0.1.0. Old bytes in a recycled
   * segment have another salt, so they are never taken for batches of the new one.
   */
  readonly salt: number
  /**
   * The size that the segment's file had when it was created, and below which it never shrinks; 0 in segments of
   * version 0.1.0.
   */
  readonly segmentBytes: number
  /** A hash over the heads of all records: it detects an older record that was there before and is valid by itself. */
  readonly digest: number
  /** The size of the records after the header. */
  readonly length: number
}

export interface RecordHead {
  readonly kind: number
  readonly group: number
  readonly term: number
  readonly index: number
  /** The group's hash chain, up to and including this record. */
  readonly chain: number
  readonly payloadCrc: number
  /** The size of the payload after the record's head. */
  readonly length: number
}

export function toSectors(bytes: number): number {
  return Math.ceil(bytes / SECTOR) * SECTOR
}

export function writeBatchHeader(
  { bytes, view }: { readonly bytes: Uint8Array; readonly view: DataView },
  header: Omit<BatchHeader, 'length' | 'digest'>,
  { length, digest }: Pick<BatchHeader, 'length' | 'digest'>,
): void {
  view.setUint32(0, MAGIC, true)
  view.setUint16(8, header.version, true)
  view.setUint16(10, 0)
  view.setUint32(12, header.segment, true)
  putU53(view, 16, header.sequence)
  putU53(view, 24, header.segmentFirst)
  putU53(view, 32, header.synced)
  view.setUint32(40, length, true)
  view.setUint32(44, digest, true)
  putU53(view, 48, header.salt)
  putU53(view, 56, header.segmentBytes)
  view.setUint32(4, crc32(bytes.subarray(8, BATCH_HEADER)), true)
}

/** Reads the header at this offset; undefined when there is none that was written for this segment. */
export function readBatchHeader(bytes: Uint8Array, at: number, segment: number): BatchHeader | undefined {
  if (at + BATCH_HEADER > bytes.length) return
  const view = viewOf(bytes)
  if (view.getUint32(at, true) !== MAGIC || view.getUint32(at + 12, true) !== segment) return
  if (view.getUint32(at + 4, true) !== crc32(bytes.subarray(at + 8, at + BATCH_HEADER))) return
  return {
    version: view.getUint16(at + 8, true),
    segment,
    sequence: u53At(view, at + 16),
    segmentFirst: u53At(view, at + 24),
    synced: u53At(view, at + 32),
    length: view.getUint32(at + 40, true),
    digest: view.getUint32(at + 44, true),
    salt: u53At(view, at + 48),
    segmentBytes: u53At(view, at + 56),
  }
}

/** The number of the segment in what may be the header of a batch; undefined if the bytes do not begin like one. */
export function segmentNamedAt(bytes: Uint8Array, at: number): number | undefined {
  return wordAt(bytes, at) >>> 0 === MAGIC ? wordAt(bytes, at + 12) >>> 0 : undefined
}

/** Adds the checksum of a record's head to the digest of its batch. */
export function nextDigest(digest: number, view: DataView, at: number): number {
  return hashNumber(view.getUint32(at, true), digest)
}

/** Writes the head of a record without its checksum, which {@link sealRecord} adds once the segment is known. */
export function writeRecordHead(view: DataView, at: number, head: RecordHead): void {
  view.setUint32(at + 4, head.payloadCrc, true)
  view.setUint32(at + 8, head.length, true)
  view.setUint32(at + 12, head.group, true)
  putU53(view, at + 16, head.term)
  putU53(view, at + 24, head.index)
  view.setUint32(at + 32, head.chain, true)
  view.setUint32(at + 36, head.kind, true)
}

/**
 * Writes the checksum of a record's head. Its seed is the segment's number, so old records in recycled segments are
 * invalid.
 */
export function sealRecord(bytes: Uint8Array, view: DataView, at: number, segment: number): void {
  view.setUint32(at, crc32(bytes.subarray(at + 4, at + RECORD_HEAD), segment), true)
}

/** Reads the record at this offset; undefined when its head or payload is damaged or reaches beyond `end`. */
export function readRecord(bytes: Uint8Array, at: number, end: number, segment: number): RecordHead | undefined {
  const head = readHead(bytes, at, end, segment)
  return head !== undefined && hasPayload(bytes, at, head) ? head : undefined
}

/** Whether the payload of the record at this offset is intact. */
export function hasPayload(bytes: Uint8Array, at: number, head: RecordHead): boolean {
  const payload = at + RECORD_HEAD
  return crc32(bytes.subarray(payload, payload + head.length)) === head.payloadCrc
}

/** Reads the head of the record at this offset; undefined when it is damaged, or the record reaches beyond `end`. */
export function readHead(bytes: Uint8Array, at: number, end: number, segment: number): RecordHead | undefined {
  if (at + RECORD_HEAD > end) return
  const view = viewOf(bytes)
  if (view.getUint32(at, true) !== crc32(bytes.subarray(at + 4, at + RECORD_HEAD), segment)) return
  const head = readRecordHead(view, at)
  return at + RECORD_HEAD + head.length > end ? undefined : head
}

function readRecordHead(view: DataView, at: number): RecordHead {
  return {
    payloadCrc: view.getUint32(at + 4, true),
    length: view.getUint32(at + 8, true),
    group: view.getUint32(at + 12, true),
    term: u53At(view, at + 16),
    index: u53At(view, at + 24),
    chain: view.getUint32(at + 32, true),
    kind: view.getUint32(at + 36, true),
  }
}

/** The hash over all entries of a group up to and including this one; equal on every replica. */
export function nextChain(chain: number, entry: Omit<RecordHead, 'chain' | 'group' | 'length'>): number {
  const position = hashNumber(entry.index, hashNumber(entry.term, chain))
  return hashNumber(entry.payloadCrc, hashNumber(entry.kind, position))
}

export function isEntry(kind: number): boolean {
  return kind <= RECORD.configuration
}

export function entryKind(kind: number): EntryKind {
  if (kind === RECORD.command) return 'command'
  return kind === RECORD.empty ? 'empty' : 'configuration'
}

export function encodeVote(vote: NodeId | undefined): Uint8Array {
  const writer = new ByteWriter(96)
  writer.text(vote ?? '')
  return writer.take()
}
