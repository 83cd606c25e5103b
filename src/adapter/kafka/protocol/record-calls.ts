/** Defines requests about records and offsets. */

import type { Millis } from '../../../base/time.ts'
import type { Call, Place } from './call.ts'
import { readPlaces, writePlaces } from './call.ts'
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

/** Sends batches of records. The answer comes when all replicas that are in sync have the records. */
export function produce(batches: readonly OutgoingBatch[]): Call<readonly StoredBatch[]> {
  return {
    name: 'Produce',
    key: 0,
    version: 7,
    waitMs: REPLICATION_MS,
    write(out) {
      out.text(undefined).int16(-1).int32(REPLICATION_MS)
      writePlaces(out, batches, (batch) => {
        const start = out.int32(0).length
        writeBatch(out, batch.records, batch)
        out.setInt32(start - 4, out.length - start)
      })
    },
    read(from) {
      const all = readPlaces(from, (place) => {
        const stored = { ...place, error: from.int16(), offset: from.int64() }
        from.int64()
        from.int64()
        return stored
      })
      from.throttle()
      return all
    },
  }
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

export function fetchRecords(
  places: readonly ReadPlace[],
  { waitMs, bytes, partitionBytes }: FetchOptions,
): Call<readonly FetchedPartition[]> {
  return {
    name: 'Fetch',
    key: 1,
    version: 10,
    waitMs,
    write(out) {
      out.int32(-1).int32(waitMs).int32(1).int32(bytes).int8(READ_COMMITTED).int32(0).int32(-1)
      writePlaces(out, places, ({ offset }) => out.int32(-1).int64(offset).int64(-1n).int32(partitionBytes))
      out.int32(0)
    },
    read(from) {
      from.throttle()
      accept(from.int16())
      from.int32()
      return readPlaces(from, (place) => {
        const error = from.int16()
        from.int64()
        const [end, first] = [from.int64(), from.int64()]
        const aborted = from.list(() => ({ producer: from.int64(), first: from.int64() }))
        return { ...place, error, end, first, aborted, bytes: from.blob() }
      })
    },
  }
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
  return {
    name: 'ListOffsets',
    key: 2,
    version: 2,
    write(out) {
      out.int32(-1).int8(READ_COMMITTED)
      writePlaces(out, places, () => out.int64(time))
    },
    read(from) {
      from.throttle()
      return readPlaces(from, (place) => {
        const error = from.int16()
        from.int64()
        return { ...place, error, offset: from.int64() }
      })
    },
  }
}

/** Deletes the records before these offsets. */
export function deleteRecords(places: readonly ReadPlace[]): Call<readonly FoundOffset[]> {
  return {
    name: 'DeleteRecords',
    key: 21,
    version: 1,
    write(out) {
      writePlaces(out, places, ({ offset }) => out.int64(offset))
      out.int32(REPLICATION_MS)
    },
    read(from) {
      from.throttle()
      return readPlaces(from, (place) => {
        const offset = from.int64()
        return { ...place, offset, error: from.int16() }
      })
    },
  }
}

export interface ProducerId {
  readonly producer: bigint
  readonly epoch: number
}

/** Asks for a producer's id, by which brokers recognise what this program sends twice. */
export function newProducer(): Call<ProducerId> {
  return {
    name: 'InitProducerId',
    key: 22,
    version: 1,
    write: (out) => out.text(undefined).int32(60_000),
    read(from) {
      from.throttle()
      accept(from.int16())
      return { producer: from.int64(), epoch: from.int16() }
    },
  }
}
