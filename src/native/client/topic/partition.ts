/** Reads the records of one partition from an offset on, as fast as the consumer takes them. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, ReadRecord, RecordBatch, SubscribeOptions } from '../../../contract/contract.ts'
import { decodeRecords } from '../../format/command/topic.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { readSubscriptionEvent, skippedIn, writeSubscribeRequest } from '../../format/wire/subscription.ts'
import type { Router } from '../route/router.ts'
import { ShardStream, type StreamHandler } from '../stream/shard-stream.ts'
import { PresentRecord } from './read.ts'

/** Bytes of records that may wait for the consumer: for all partitions of a subscription, and for one of them. */
const ROOM_BYTES = 8 * 1024 * 1024
const MOST_ROOM_BYTES = 256 * 1024

/** Where the reader of a partition begins. */
export interface StartOffset {
  readonly offset: number
  /** The time on the leader's clock of the partition's newest record; 0 if unknown or if there was none. */
  readonly newest: number
}

export const FIRST: StartOffset = { offset: 0, newest: 0 }

export interface PartitionPlace {
  readonly topic: string
  readonly partition: number
  readonly shard: number
  readonly from: StartOffset
  /** The number of partitions that the subscription reads. */
  readonly partitions: number
  /** The most records in one batch. */
  readonly batch: number
  readonly onSkipped?: SubscribeOptions['onSkipped']
}

export interface BatchHandler {
  readonly feed: { fail(error: unknown): void }
  received(batch: PartitionBatch): void
  /** Called when the consumer has taken a batch. */
  taken?(batch: PartitionBatch): void
  /** Called when the topic was deleted, and the reader has ended. */
  deleted(reader: PartitionReader): void
  commit(batch: PartitionBatch, options: CallOptions): Promise<void>
  /** Called before `lost` of a batch is read: the member's lease may be over although its timer has not run yet. */
  look(): void
}

interface BatchEnd {
  /** The offset of the next record to read. */
  readonly next: number
  /** Bytes of credit to give when the batch has been taken. */
  readonly bytes: number
  readonly lag: RecordBatch['lag']
}

export class PartitionBatch implements RecordBatch {
  readonly topic: string
  readonly partition: number
  readonly reader: PartitionReader
  readonly #records: ReadRecord[]
  #end: BatchEnd

  constructor(reader: PartitionReader, records: ReadRecord[], end: BatchEnd) {
    this.reader = reader
    this.topic = reader.topic
    this.partition = reader.partition
    this.#records = records
    this.#end = end
  }

  get records(): readonly ReadRecord[] {
    return this.#records
  }

  get next(): number {
    return this.#end.next
  }

  get bytes(): number {
    return this.#end.bytes
  }

  get lag(): RecordBatch['lag'] {
    return this.#end.lag
  }

  /** Adds the records that follow to the batch. Only allowed until the consumer has taken the batch. */
  extend(records: readonly ReadRecord[], end: BatchEnd): void {
    this.#records.push(...records)
    this.#end = { ...end, bytes: this.bytes + end.bytes }
  }

  get lost(): AbortSignal {
    return this.reader.lostSignal
  }

  commit(options: CallOptions): Promise<void> {
    return this.reader.commit(this, options)
  }

  commitBefore(offset: bigint, options: CallOptions): Promise<void> {
    return this.reader.commit(new PartitionBatch(this.reader, [], { ...this.#end, next: Number(offset) }), options)
  }
}

export class PartitionReader implements StreamHandler {
  readonly topic: string
  readonly partition: number
  readonly #place: PartitionPlace
  readonly #handler: BatchHandler
  readonly #router: Router
  readonly #controller = new AbortController()
  #stream: ShardStream | undefined
  #next: number
  /** The time on the leader's clock of the newest record that this reader knows. */
  #seen: number
  #untaken = 0
  /** When the last records arrived, or the reader began. */
  heardAt: Millis
  /** The newest batch until it is taken. It grows, so that a slow consumer gets large batches. */
  #newest: PartitionBatch | undefined

  constructor(place: PartitionPlace, router: Router, handler: BatchHandler) {
    this.topic = place.topic
    this.partition = place.partition
    this.#place = place
    this.#next = place.from.offset
    this.#seen = place.from.newest
    this.heardAt = router.clock.now()
    this.#handler = handler
    this.#router = router
  }

  get lostSignal(): AbortSignal {
    this.#handler.look()
    return this.#controller.signal
  }

  /** Begins, or continues after `stop` with the next record. */
  begin(): void {
    const place = { operation: OPERATION.subscribe, shard: this.#place.shard }
    this.#stream = new ShardStream(place, this.#router, this)
    this.#stream.begin()
  }

  encode(writer: ByteWriter): void {
    const { topic, partition } = this
    writeSubscribeRequest(writer, {
      topic,
      partition,
      offset: this.#next,
      creditBytes: Math.max(0, Math.min(MOST_ROOM_BYTES, ROOM_BYTES / this.#place.partitions) - this.#untaken),
      seen: this.#seen,
    })
  }

  event(bytes: Uint8Array): void {
    const event = readSubscriptionEvent(new ByteReader(bytes))
    const { next, end, records } = event
    if (next < this.#next || end === 0) {
      this.stop()
      this.#handler.deleted(this)
      return
    }
    this.heardAt = this.#router.clock.now()
    const count = skippedIn(event)
    if (count > 0) this.#place.onSkipped?.({ topic: this.topic, partition: this.partition, count, next: BigInt(next) })
    const all = count > 0 ? [] : decodeRecords(records)
    if ((all[0]?.offset ?? next) < this.#next) {
      const found = `partition ${this.partition} of topic '${this.topic}' sent a record again`
      this.#router.invariants?.violated('order-per-key', found)
    }
    this.#next = next
    this.#seen = Math.max(this.#seen, all.at(-1)?.time ?? 0)
    // The next records have expired. Nobody takes such an event, so its credit goes back at once.
    if (all.length === 0) this.#stream?.credit(bytes.length)
    else this.#untaken += bytes.length
    for (let from = 0; from < all.length;) {
      const room = this.#place.batch - (this.#newest?.records.length ?? 0)
      const part = all.slice(from, from + (room || this.#place.batch))
      const last = part.at(-1)
      if (last === undefined) return
      from += part.length
      const following = all[from]
      const through = following === undefined ? next : last.offset + 1
      const behind = end - next + all.length - from
      // The time of the following records is unknown, but later than that of the last one here.
      const { time } = following ?? last
      const ms = behind === 0 ? 0 : Math.max(0, this.#router.clock.wallTime() - time / 1000)
      const present = part.map((record) => new PresentRecord(record, this.topic, this.partition))
      const batchEnd = {
        next: through,
        bytes: following === undefined ? bytes.length : 0,
        lag: { records: behind, ms },
      }
      if (room > 0 && this.#newest !== undefined) this.#newest.extend(present, batchEnd)
      else this.#hand(new PartitionBatch(this, present, batchEnd))
    }
  }

  #hand(batch: PartitionBatch): void {
    this.#newest = batch
    this.#handler.received(batch)
  }

  /**
   * Ends the subscription if the topic has migrated. After any other loss, records that have arrived stay valid, and the
   * stream continues after them.
   */
  lost(refusal?: TroupeError): void {
    if (refusal?.code === 'MIGRATED') this.#handler.feed.fail(refusal)
  }

  taken(batch: PartitionBatch): void {
    if (this.#newest === batch) this.#newest = undefined
    this.#handler.taken?.(batch)
    this.#untaken -= batch.bytes
    this.#stream?.credit(batch.bytes)
  }

  commit(batch: PartitionBatch, options: CallOptions): Promise<void> {
    return this.#handler.commit(batch, options)
  }

  /** Stops reading. Batches that were taken may still be committed. */
  stop(): void {
    this.#stream?.end()
  }

  /** Stops reading, because the partition belongs to another subscription now. */
  lose(): void {
    this.#stream?.end()
    const message = `this subscription has lost partition ${this.partition} of '${this.topic}': stop handling this batch`
    if (!this.#controller.signal.aborted) this.#controller.abort(new TroupeError('LEASE_LOST', message))
  }
}
