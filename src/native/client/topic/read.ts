/** Reads records of a partition once, without a subscription. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { decodeHeaders, type Headers } from '../../../base/binary/headers.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions, ReadRecord, RecordRange } from '../../../contract/contract.ts'
import { ANSWER_HEAD_BYTES } from '../../format/command/command.ts'
import { decodeRecords, encodeFetch, TOPIC_QUERY, type TopicRecord } from '../../format/command/topic.ts'
import { ASK } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

const PAGE_BYTES = 256 * 1024

export async function readRecords(
  router: Router,
  topic: string,
  { partition, from, limit }: RecordRange,
  options: CallOptions,
): Promise<readonly ReadRecord[]> {
  const found: ReadRecord[] = []
  for (let offset = Number(from); found.length < limit;) {
    const records = await fetchRecords(router, { topic, partition, offset, limitBytes: PAGE_BYTES }, options)
    if (records.length === 0) break
    for (const record of records) found.push(new PresentRecord(record, topic, partition))
    offset = (records.at(-1)?.offset ?? offset) + 1
  }
  return found.slice(0, limit)
}

/** Reads the next records from an offset on: at least one, unless there is none. */
export async function fetchRecords(
  router: Router,
  query: Parameters<typeof encodeFetch>[1],
  options: CallOptions,
): Promise<readonly TopicRecord[]> {
  const value = router.bodies.write((writer) => {
    writer.u8(TOPIC_QUERY.fetch)
    encodeFetch(writer, query)
  })
  const asked = new Operation(ASK, { map: query.topic, key: String(query.partition), value })
  const reader = new ByteReader(await router.submit(asked, options), ANSWER_HEAD_BYTES)
  return reader.u32() === 0 ? [] : decodeRecords(reader.raw(reader.remaining))
}

/** Counts the records of a partition from an offset on. */
export async function countRecords(
  router: Router,
  { topic, partition, offset }: { readonly topic: string; readonly partition: number; readonly offset: number },
  options: CallOptions,
): Promise<number> {
  const value = router.bodies.write((writer) => {
    writer.u8(TOPIC_QUERY.count)
    writer.text(topic)
    writer.u32(partition)
    writer.u53(offset)
  })
  const answer = await router.submit(new Operation(ASK, { map: topic, key: String(partition), value }), options)
  return new ByteReader(answer, 1).u53()
}

/** A record as the driver returns it. It is a class for the reason that `youngCopy` gives. */
export class PresentRecord implements ReadRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: bigint
  readonly time: WallMillis
  readonly key: string
  readonly headers: Headers
  readonly payload: Uint8Array

  constructor(record: TopicRecord, topic: string, partition: number) {
    this.topic = topic
    this.partition = partition
    this.offset = BigInt(record.offset)
    this.time = record.time / 1000
    this.key = record.key
    this.headers = decodeHeaders(record.headers)
    this.payload = record.payload
  }
}
