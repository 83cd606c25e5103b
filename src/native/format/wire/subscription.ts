/** Encodes subscriptions: streams of one partition's records from an offset on, with flow control by credit. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'

export interface SubscribeRequest {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly creditBytes: number
  /**
   * The leader's time of the newest record that the reader knows, 0 for none. It shows whether the topic was deleted
   * and created again since.
   */
  readonly seen: number
}

/** The last byte of a request: the reader understands events about deleted records. */
const HEARS_OF_SKIPS = 1

export function writeSubscribeRequest(writer: ByteWriter, request: SubscribeRequest): void {
  writer.text(request.topic)
  writer.u32(request.partition)
  writer.u53(request.offset)
  writer.u32(request.creditBytes)
  writer.u53(request.seen)
  writer.u8(HEARS_OF_SKIPS)
}

export function readSubscribeRequest(reader: ByteReader): SubscribeRequest {
  const asked = { topic: reader.text(), partition: reader.u32(), offset: reader.u53(), creditBytes: reader.u32() }
  const seen = reader.u53()
  if (reader.u8() !== HEARS_OF_SKIPS) throw malformed(`a subscription must end with the byte ${HEARS_OF_SKIPS}`)
  return { ...asked, seen }
}

/**
 * An `event` of a subscription: `[next u53, end u53, records]`. `end - next` is the reader's lag: the number of
 * records that follow these. An `end` of 0 means that the topic was deleted and the subscription has
 * ended.
 */
export interface SubscriptionEvent {
  readonly next: number
  readonly end: number
  readonly records: Uint8Array
}

export function writeSubscriptionEvent(writer: ByteWriter, event: SubscriptionEvent): void {
  writer.u53(event.next)
  writer.u53(event.end)
  writer.raw(event.records)
}

export function readSubscriptionEvent(reader: ByteReader): SubscriptionEvent {
  return { next: reader.u53(), end: reader.u53(), records: reader.raw(reader.remaining) }
}

/** The length of the `records` of an event that counts deleted records instead. Each record is longer. */
const SKIPPED_BYTES = 8

/** Returns the `records` of an event which says that so many records before `next` were deleted. */
export function encodeSkipped(count: number): Uint8Array {
  const writer = new ByteWriter(SKIPPED_BYTES)
  writer.u53(count)
  return writer.take(0)
}

/** Returns how many deleted records an event counts; 0 if it has records. */
export function skippedIn({ records }: SubscriptionEvent): number {
  return records.length === SKIPPED_BYTES ? new ByteReader(records).u53() : 0
}
