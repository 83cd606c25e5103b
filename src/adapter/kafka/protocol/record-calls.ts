/** Defines requests about records and offsets. */

import { type Reader, Writer } from '@platformatic/kafka'
import { deleteRecordsV2, initProducerIdV3, listOffsetsV4, listOffsetsV5, produceV7 } from '@platformatic/kafka/apis'
import type { Millis } from '../../../base/time.ts'
import {
  byPlace,
  byTopic,
  type Call,
  callOf,
  type Place,
  plainRequest,
  readList,
  readPlaces,
  writePlaces,
} from './call.ts'
import { type FetchedBatches, type KafkaRecord, type Sequence, writeBatch } from './record-batch.ts'
import { accept } from './refusal.ts'

/** The records of one partition that are stored together, or not at all. */
export interface OutgoingBatch extends Place, Sequence {
  readonly records: readonly KafkaRecord[]
}

export interface StoredBatch extends Place {
  /** The code of the error; 0 for none. */
  readonly error: number
  /** The offset that the first record of the batch got. */
  readonly offset: bigint
}

/** How long the broker waits for the replicas. Then it answers even if too few of them have the records. */
const REPLICATION_MS: Millis = 5000

/**
 * The client gives all batches of a request one epoch. But a batch whose answer was lost must keep its own, or the
 * broker stores it twice.
 */
const PRODUCE = plainRequest(
  produceV7.api,
  (batches: readonly OutgoingBatch[]) => {
    const out = Writer.create().appendString(null, false).appendInt16(-1).appendInt32(REPLICATION_MS)
    return writePlaces(out, batches, (batch) => out.appendBytes(writeBatch(batch.records, batch), false))
  },
  (from) => produceV7.parseResponse(0, produceV7.api.key, produceV7.api.version, from),
)

/** Sends batches of records. The answer comes when all replicas that are in sync have the records. */
export function produce(batches: readonly OutgoingBatch[]): Call<readonly StoredBatch[]> {
  return callOf(PRODUCE, [batches], storedIn, REPLICATION_MS)
}

function storedIn({ responses }: produceV7.ProduceResponse): readonly StoredBatch[] {
  const stored: StoredBatch[] = []
  for (const { name: topic, partitionResponses } of responses)
    for (const { index, errorCode, baseOffset } of partitionResponses)
      stored.push({ topic, partition: index, error: errorCode, offset: baseOffset })
  return stored
}

/** A partition, and the offset from which to read it. */
export interface ReadPlace extends Place {
  readonly offset: bigint
}

export interface FetchOptions {
  /** How long the broker waits for the first record. */
  readonly waitMs: Millis
  /** The most bytes of the answer, both for all partitions and for each. A batch that is larger is returned alone. */
  readonly bytes: number
  readonly partitionBytes: number
}

export interface FetchedPartition extends Place, FetchedBatches {
  readonly error: number
  /** The offset after the last record of the partition that can be read. */
  readonly end: bigint
  /** The offset of the oldest record that the partition keeps. */
  readonly first: bigint
}

/** The isolation level that leaves out transactions which are not committed. */
const READ_COMMITTED = 1

/** The client checks no checksums, and loses the records of all partitions if one batch cannot be read. */
const FETCH = plainRequest({ key: 1, version: 10 }, writeFetch, readFetch)

export function fetchRecords(places: readonly ReadPlace[], options: FetchOptions): Call<readonly FetchedPartition[]> {
  return callOf(FETCH, [places, options], ({ partitions }) => partitions, options.waitMs)
}

function writeFetch(places: readonly ReadPlace[], { waitMs, bytes, partitionBytes }: FetchOptions): Writer {
  const out = Writer.create().appendInt32(-1).appendInt32(waitMs).appendInt32(1).appendInt32(bytes)
  out.appendInt8(READ_COMMITTED).appendInt32(0).appendInt32(-1)
  writePlaces(out, places, ({ offset }) =>
    out.appendInt32(-1).appendInt64(offset).appendInt64(-1n).appendInt32(partitionBytes),
  )
  return out.appendInt32(0)
}

function readFetch(from: Reader): {
  readonly throttleTimeMs: Millis
  readonly partitions: readonly FetchedPartition[]
} {
  const throttleTimeMs = from.readInt32()
  accept(from.readInt16())
  const partitions = readPlaces(from.skip(4), ({ topic, partition }) => {
    const [error, end, first] = [from.readInt16(), from.skip(8).readInt64(), from.readInt64()]
    const aborted = readList(from, () => ({ producer: from.readInt64(), first: from.readInt64() }))
    return { topic, partition, error, end, first, aborted, bytes: from.readBytes(false) }
  })
  return { throttleTimeMs, partitions }
}

export const EARLIEST = -2n
export const LATEST = -1n

export interface FoundOffset extends Place {
  readonly error: number
  /** The offset of the first record that is as new as the given time; -1 if there is none. */
  readonly offset: bigint
}

/**
 * Asks for the offsets of records by their times.
 *
 * @param time the time of the first record in milliseconds since 1970, or `EARLIEST` or `LATEST`
 */
export function findOffsets(places: readonly Place[], time: bigint): Call<readonly FoundOffset[]> {
  const asked = byTopic(places, ({ partition }) => ({
    partitionIndex: partition,
    currentLeaderEpoch: -1,
    timestamp: time,
  }))
  const by = (request: typeof listOffsetsV5.api): Call<readonly FoundOffset[]> =>
    callOf(request, [-1, READ_COMMITTED, asked], ({ topics }) =>
      byPlace(topics, (place, { errorCode, offset }) => ({ ...place, error: errorCode, offset })),
    )
  // Redpanda 24 lacks version 5, and MSK Serverless lacks version 4.
  return { ...by(listOffsetsV5.api), older: by(listOffsetsV4.api) }
}

/** Deletes the records before these offsets. */
export function deleteRecords(places: readonly ReadPlace[]): Call<readonly FoundOffset[]> {
  const asked = byTopic(places, ({ partition, offset }) => ({ partitionIndex: partition, offset }))
  return callOf(deleteRecordsV2.api, [asked, REPLICATION_MS], ({ topics }) =>
    byPlace(topics, (place, { errorCode, lowWatermark }) => ({ ...place, error: errorCode, offset: lowWatermark })),
  )
}

export interface ProducerId {
  readonly producer: bigint
  readonly epoch: number
}

/** Asks for a producer's id, by which brokers recognise what this program sends twice. */
export function newProducer(): Call<ProducerId> {
  return callOf(initProducerIdV3.api, [null, 60_000, -1n, -1], ({ errorCode, producerId, producerEpoch }) => {
    accept(errorCode)
    return { producer: producerId, epoch: producerEpoch }
  })
}
