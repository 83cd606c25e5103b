/** Writes and reads record batches: the format, version 2, in which Kafka sends and stores records. */

import { readRecord } from '@platformatic/kafka'
import { required } from '../../../base/assert.ts'
import { malformed } from '../../../base/binary/bytes.ts'
import { crc32c } from '../../../base/binary/crc.ts'
import { isTroupeError, messageOf, TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { textOfBytes } from '../../shared/value/binary-text.ts'
import { decompress } from './compression.ts'
import { ForwardReader } from './forward-reader.ts'

export interface KafkaRecord {
  /** Undefined for `null`. */
  readonly key: Uint8Array | undefined
  /** The value of the record; undefined for `null`, which deletes the key of a compacted topic. */
  readonly value: Uint8Array | undefined
  readonly headers: readonly KafkaHeader[]
  readonly time: WallMillis
}

export interface KafkaHeader {
  readonly name: string
  readonly value: Uint8Array
}

/** A record that was read. Its key and headers are texts; see `textOfBytes`. */
export interface FetchedRecord {
  readonly offset: bigint
  readonly time: WallMillis
  readonly key: string | undefined
  readonly value: Buffer | undefined
  /** The last header of each name. */
  readonly headers: Readonly<Record<string, string>>
  /** The headers before the last one of their name, if a name repeats. */
  readonly earlier?: readonly (readonly [name: string, value: string])[]
  /** Set if the producer had no id, or a transaction. The producers of this driver have an id and no transactions. */
  readonly isForeign?: true
}

type Mutable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] }

const NO_HEADERS: FetchedRecord['headers'] = Object.freeze({})

/** The identity by which a broker recognises a batch that it has already stored. */
export interface Sequence {
  readonly producer: bigint
  readonly epoch: number
  /** The sequence number of the first record. */
  readonly first: number
}

/** How many bytes a batch has without its records. */
export const BATCH_HEAD_BYTES = 61
/** The positions of the fields in the head of a batch. It begins with the offset of its first record. */
const AT = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  checksum: 17,
  attributes: 21,
  lastOffset: 23,
  time: 27,
  newest: 35,
  producer: 43,
  epoch: 51,
  sequence: 53,
  count: 57,
} as const
/** The most bytes of a signed number of 32 bits. */
const VARINT_BYTES = 5
/**
 * How many bytes a record needs at most beside its key, value and headers: for its length, attributes, time, offset,
 * and the lengths of its parts.
 */
const RECORD_HEAD_BYTES = 1 + 6 * VARINT_BYTES

const MAGIC = 2
const COMPRESSION_MASK = 7
const APPEND_TIME_FLAG = 8
const TRANSACTION_FLAG = 16
const CONTROL_FLAG = 32

/** Returns the most bytes that a record can take in a batch. */
export function sizeOfRecord({ key, value, headers }: Omit<KafkaRecord, 'time'>): number {
  let size = RECORD_HEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) size += 10 + header.name.length * 3 + header.value.length
  return size
}

/** Writes a batch into one buffer. The client allocates a buffer for each field, which takes more than twice as long. */
export function writeBatch(records: readonly KafkaRecord[], { producer, epoch, first }: Sequence): Buffer {
  const out = Buffer.allocUnsafe(records.reduce((size, record) => size + sizeOfRecord(record), BATCH_HEAD_BYTES))
  const time = Math.trunc(required(records[0], 'the first record').time)
  let [end, newest] = [BATCH_HEAD_BYTES, time]
  for (const [offset, record] of records.entries()) {
    newest = Math.max(newest, Math.trunc(record.time))
    end = writeRecord(out, end, record, { offset, delay: Math.trunc(record.time) - time })
  }
  out.fill(0, 0, BATCH_HEAD_BYTES)
  out.writeInt32BE(end - AT.leaderEpoch, AT.length)
  out.writeInt32BE(-1, AT.leaderEpoch)
  out.writeInt8(MAGIC, AT.magic)
  out.writeInt32BE(records.length - 1, AT.lastOffset)
  out.writeBigInt64BE(BigInt(time), AT.time)
  out.writeBigInt64BE(BigInt(newest), AT.newest)
  out.writeBigInt64BE(producer, AT.producer)
  out.writeInt16BE(epoch, AT.epoch)
  out.writeInt32BE(first, AT.sequence)
  out.writeInt32BE(records.length, AT.count)
  out.writeUInt32BE(crc32c(out.subarray(AT.attributes, end)), AT.checksum)
  return out.subarray(0, end)
}

/** Like the other functions that write, it returns the position after its bytes. */
function writeRecord(
  out: Buffer,
  start: number,
  { key, value, headers }: KafkaRecord,
  { offset, delay }: { readonly offset: number; readonly delay: number },
): number {
  // The record begins with its length, which is known only at the end.
  const body = start + VARINT_BYTES
  out[body] = 0
  let at = writeVarint(out, writeVarint(out, body + 1, delay), offset)
  at = writeVarint(out, writeBlob(out, writeBlob(out, at, key), value), headers.length)
  for (const header of headers) at = writeBlob(out, writeBlob(out, at, Buffer.from(header.name)), header.value)
  const moved = writeVarint(out, start, at - body)
  out.copyWithin(moved, body, at)
  return moved + at - body
}

function writeBlob(out: Buffer, start: number, bytes: Uint8Array | undefined): number {
  const at = writeVarint(out, start, bytes?.length ?? -1)
  if (bytes !== undefined) out.set(bytes, at)
  return at + (bytes?.length ?? 0)
}

function writeVarint(out: Buffer, start: number, value: number): number {
  let [at, left] = [start, ((value << 1) ^ (value >> 31)) >>> 0]
  for (; left > 127; left >>>= 7) out[at++] = (left & 127) | 128
  out[at] = left
  return at + 1
}

/** The batches of a partition as a broker returns them. */
export interface FetchedBatches {
  readonly bytes: Buffer
  /** The transactions that were aborted: the producer, and the offset of the first record. */
  readonly aborted: readonly { readonly producer: bigint; readonly first: bigint }[]
}

export interface DecodedBatches {
  readonly records: readonly FetchedRecord[]
  /** The offset after the last batch; undefined if there is no complete batch. */
  readonly end: bigint | undefined
}

/**
 * Returns the records from this offset on. The last batch may be cut off, and is then ignored. Throws only if the first
 * batch is damaged. Otherwise the records before the damaged batch are returned, and the next request begins with it.
 */
export function readBatches({ bytes, aborted }: FetchedBatches, from: bigint): DecodedBatches {
  const records: FetchedRecord[] = []
  const transactions = new Transactions(aborted)
  let end: bigint | undefined
  for (let at = 0; at + AT.leaderEpoch <= bytes.length;) {
    const start = at
    at += AT.leaderEpoch + Math.max(0, bytes.readInt32BE(at + AT.length))
    if (at > bytes.length) break
    try {
      const batch = readHead(bytes.subarray(start, at))
      const found = transactions.hasRecords(batch) ? readRecords(batch) : []
      for (const record of found) if (record.offset >= from) records.push(record)
      end = batch.last + 1n
    } catch (error) {
      if (end === undefined) throw error
      break
    }
  }
  return { records, end }
}

/** Tells which batches belong to aborted transactions. */
class Transactions {
  readonly #left: FetchedBatches['aborted'][number][]
  readonly #aborting = new Set<bigint>()

  constructor(aborted: FetchedBatches['aborted']) {
    this.#left = [...aborted].sort((a, b) => (a.first < b.first ? -1 : 1))
  }

  /** Whether the records of the next batch count. */
  hasRecords({ last, producer, isControl, isTransaction }: BatchHead): boolean {
    for (let next = this.#left[0]; next !== undefined && next.first <= last; next = this.#left[0]) {
      this.#aborting.add(next.producer)
      this.#left.shift()
    }
    // Skip the marker at the end of a transaction, which is no record.
    if (isControl) this.#aborting.delete(producer)
    return !(isControl || (isTransaction && this.#aborting.has(producer)))
  }
}

interface BatchHead {
  readonly base: bigint
  readonly last: bigint
  readonly time: WallMillis
  /** The time that the broker has set for all records; undefined if each record has its own. */
  readonly appendedAt: WallMillis | undefined
  readonly producer: bigint
  readonly codec: number
  readonly isTransaction: boolean
  readonly isControl: boolean
  readonly count: number
  readonly content: Buffer
}

function readHead(bytes: Buffer): BatchHead {
  const base = bytes.readBigInt64BE(0)
  const magic = bytes[AT.magic] ?? MAGIC
  if (magic !== MAGIC) {
    const message = `this topic has records in the format of Kafka 0.10 or earlier (${magic}): copy them to a new topic`
    throw new TroupeError('UNSUPPORTED', message)
  }
  if (bytes.length < BATCH_HEAD_BYTES || crc32c(bytes.subarray(AT.attributes)) !== bytes.readUInt32BE(AT.checksum))
    throw malformed(`the record batch at offset ${base} has a wrong checksum`)
  const attributes = bytes.readInt16BE(AT.attributes)
  const last = base + BigInt(bytes.readInt32BE(AT.lastOffset))
  const count = bytes.readInt32BE(AT.count)
  if (last < base || count < 0) throw malformed(`the record batch at offset ${base} has ${count} records up to ${last}`)
  return {
    base,
    last,
    time: Number(bytes.readBigInt64BE(AT.time)),
    appendedAt: (attributes & APPEND_TIME_FLAG) === 0 ? undefined : Number(bytes.readBigInt64BE(AT.newest)),
    producer: bytes.readBigInt64BE(AT.producer),
    codec: attributes & COMPRESSION_MASK,
    isTransaction: (attributes & TRANSACTION_FLAG) !== 0,
    isControl: (attributes & CONTROL_FLAG) !== 0,
    count,
    content: bytes.subarray(BATCH_HEAD_BYTES),
  }
}

function readRecords(batch: BatchHead): readonly FetchedRecord[] {
  if (batch.count === 0) return []
  try {
    return recordsIn(batch, decompress(batch.codec, batch.content))
  } catch (cause) {
    if (isTroupeError(cause, 'UNSUPPORTED')) throw cause
    const said = messageOf(cause)
    const message = `the records at the offsets ${batch.base} to ${batch.last} are damaged (${said}): send them again, and read on from offset ${batch.last + 1n}`
    throw new TroupeError('DATA_DAMAGED', message, { cause })
  }
}

function recordsIn(batch: BatchHead, content: Buffer): readonly FetchedRecord[] {
  const reader = ForwardReader.from(content)
  const records: FetchedRecord[] = []
  for (let left = batch.count; left > 0; left--) {
    const start = reader.position
    const [, sizeBytes] = reader.buffer.readUnsignedVarInt(start)
    const found = readRecord(reader)
    if (reader.position !== start + sizeBytes + found.length)
      throw malformed(`a record has another length than ${found.length} bytes`)
    records.push(recordOf(batch, found))
  }
  if (reader.remaining > 0) throw malformed(`a batch has more than its ${batch.count} records`)
  return records
}

function recordOf(batch: BatchHead, found: ReturnType<typeof readRecord>): FetchedRecord {
  const offset = batch.base + BigInt(found.offsetDelta)
  if (offset < batch.base || offset > batch.last) throw malformed(`a record has the offset ${offset}`)
  const time = batch.appendedAt ?? batch.time + Number(found.timestampDelta)
  const key = found.key === null ? undefined : textOfBytes(found.key)
  const given = found.headers.map(textsOf)
  // An assignment would lose a header with the name `__proto__`.
  const headers = given.length === 0 ? NO_HEADERS : Object.fromEntries(given)
  const record: Mutable<FetchedRecord> = { offset, time, key, value: found.value ?? undefined, headers }
  if (batch.producer < 0n || batch.isTransaction) record.isForeign = true
  if (given.length > 1 && Object.keys(headers).length < given.length) record.earlier = earlierOf(given)
  return record
}

function textsOf([name, value]: readonly [Buffer | null, Buffer | null]): readonly [string, string] {
  return [name === null ? '' : textOfBytes(name), value === null ? '' : textOfBytes(value)]
}

function earlierOf(headers: readonly (readonly [string, string])[]): readonly (readonly [string, string])[] {
  const last = new Map(headers.map(([name], at) => [name, at]))
  return headers.filter(([name], at) => last.get(name) !== at)
}
