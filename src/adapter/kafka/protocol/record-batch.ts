/** Writes and reads record batches: the format, version 2, in which Kafka sends and stores records. */

import { malformed } from '../../../base/binary/bytes.ts'
import { crc32c } from '../../../base/binary/crc.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { textOfBytes } from '../../shared/value/binary-text.ts'
import { KafkaReader, type KafkaWriter, sizeOfVarint } from './bytes.ts'
import { type Decompressors, decompress } from './compression.ts'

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
/**
 * How many bytes a record needs at most beside its key, value and headers: for its length, attributes, time, offset,
 * and the lengths of its parts.
 */
const RECORD_HEAD_BYTES = 1 + 6 * 5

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

export function writeBatch(
  out: KafkaWriter,
  records: readonly KafkaRecord[],
  { producer, epoch, first }: Sequence,
): void {
  const start = out.length
  const time = records[0]?.time ?? 0
  const newest = records.reduce((latest, record) => Math.max(latest, record.time), time)
  out.int64(0n).int32(0).int32(-1).int8(MAGIC).int32(0)
  const checked = out.length
  out.int16(0).int32(records.length - 1)
  out.int64(BigInt(Math.trunc(time))).int64(BigInt(Math.trunc(newest)))
  out.int64(producer).int16(epoch).int32(first).int32(records.length)
  for (const [at, record] of records.entries()) writeRecord(out, record, at, Math.trunc(record.time) - Math.trunc(time))
  out.setInt32(start + 8, out.length - start - 12)
  out.setUint32(checked - 4, crc32c(out.since(checked)))
}

function writeRecord(out: KafkaWriter, { key, value, headers }: KafkaRecord, offset: number, time: number): void {
  const names = headers.map(({ name }) => Buffer.from(name))
  let size = 1 + sizeOfVarint(time) + sizeOfVarint(offset) + sizeOfBlob(key) + sizeOfBlob(value)
  size += sizeOfVarint(headers.length)
  for (const [at, header] of headers.entries()) size += sizeOfBlob(names[at]) + sizeOfBlob(header.value)
  out.varint(size).int8(0).varint(time).varint(offset)
  writeBlob(out, key)
  writeBlob(out, value)
  out.varint(headers.length)
  for (const [at, header] of headers.entries()) {
    writeBlob(out, names[at])
    writeBlob(out, header.value)
  }
}

function sizeOfBlob(bytes: Uint8Array | undefined): number {
  return bytes === undefined ? 1 : sizeOfVarint(bytes.length) + bytes.length
}

function writeBlob(out: KafkaWriter, bytes: Uint8Array | undefined): void {
  if (bytes === undefined) out.varint(-1)
  else out.varint(bytes.length).raw(bytes)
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
export function readBatches(
  { bytes, aborted }: FetchedBatches,
  from: bigint,
  decompressors: Decompressors,
): DecodedBatches {
  const reader = new KafkaReader(bytes)
  const records: FetchedRecord[] = []
  const transactions = new Transactions(aborted)
  let end: bigint | undefined
  while (reader.remaining >= 12) {
    const base = reader.int64()
    const length = reader.int32()
    if (length > reader.remaining) break
    try {
      const batch = readHead(base, reader.raw(length))
      const found = transactions.hasRecords(batch) ? readRecords(batch, decompressors) : []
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

function readHead(base: bigint, bytes: Buffer): BatchHead {
  const reader = new KafkaReader(bytes)
  reader.int32()
  const magic = reader.int8()
  if (magic !== MAGIC) {
    const message = `this topic has records in the format of Kafka 0.10 or earlier (${magic}): copy them to a new topic`
    throw new TroupeError('UNSUPPORTED', message)
  }
  const checksum = reader.int32() >>> 0
  if (crc32c(bytes.subarray(9)) !== checksum) throw malformed(`the record batch at offset ${base} has a wrong checksum`)
  const attributes = reader.int16()
  const last = base + BigInt(reader.int32())
  const time = Number(reader.int64())
  const newest = Number(reader.int64())
  const producer = reader.int64()
  reader.int16()
  reader.int32()
  const count = reader.int32()
  if (last < base || count < 0) throw malformed(`the record batch at offset ${base} has ${count} records up to ${last}`)
  return {
    base,
    last,
    time,
    appendedAt: (attributes & APPEND_TIME_FLAG) === 0 ? undefined : newest,
    producer,
    codec: attributes & COMPRESSION_MASK,
    isTransaction: (attributes & TRANSACTION_FLAG) !== 0,
    isControl: (attributes & CONTROL_FLAG) !== 0,
    count,
    content: reader.raw(reader.remaining),
  }
}

function readRecords(batch: BatchHead, decompressors: Decompressors): readonly FetchedRecord[] {
  if (batch.count === 0) return []
  try {
    return recordsIn(batch, decompress(batch.codec, batch.content, decompressors))
  } catch (cause) {
    if (isTroupeError(cause, 'UNSUPPORTED')) throw cause
    const said = cause instanceof Error ? cause.message : String(cause)
    const message = `the records at the offsets ${batch.base} to ${batch.last} are damaged (${said}): send them again, and read on from offset ${batch.last + 1n}`
    throw new TroupeError('DATA_DAMAGED', message, { cause })
  }
}

function recordsIn(batch: BatchHead, content: Buffer): readonly FetchedRecord[] {
  const reader = new KafkaReader(content)
  const records: FetchedRecord[] = []
  const text = (): string | undefined => {
    const length = reader.varint()
    return length < 0 ? undefined : textOfBytes(reader.raw(length))
  }
  for (let left = batch.count; left > 0; left--) {
    const size = reader.varint()
    const rest = reader.remaining - size
    reader.int8()
    const delay = reader.varint()
    const offset = batch.base + BigInt(reader.varint())
    const key = text()
    const length = reader.varint()
    const value = length < 0 ? undefined : reader.raw(length)
    const count = reader.varint()
    const given: [string, string][] = []
    for (let more = count; more > 0; more--) given.push([text() ?? '', text() ?? ''])
    if (reader.remaining !== rest) throw malformed(`a record has another length than ${size} bytes`)
    if (offset < batch.base || offset > batch.last) throw malformed(`a record has the offset ${offset}`)
    // An assignment would lose a header with the name `__proto__`.
    const headers = count === 0 ? NO_HEADERS : Object.fromEntries(given)
    const record: Mutable<FetchedRecord> = { offset, time: batch.appendedAt ?? batch.time + delay, key, value, headers }
    if (batch.producer < 0n || batch.isTransaction) record.isForeign = true
    if (count > 1 && Object.keys(headers).length < count) record.earlier = earlierOf(given)
    records.push(record)
  }
  if (reader.remaining > 0) throw malformed(`a batch has more than its ${batch.count} records`)
  return records
}

function earlierOf(headers: readonly (readonly [string, string])[]): readonly (readonly [string, string])[] {
  const last = new Map(headers.map(([name], at) => [name, at]))
  return headers.filter(([name], at) => last.get(name) !== at)
}
