/** Provides topics in JetStream: a stream keeps the records, and each partition is a subject. */

import type {
  CallOptions,
  NamedTopic,
  OutgoingRecord,
  Position,
  Published,
  Receipt,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../contract/contract.ts'
import { checkOffset, partitionOf } from '../../contract/convention/topic.ts'
import { topicDeleted } from '../shared/errors.ts'
import { OpenFeeds } from '../shared/feeds.ts'
import { subscribe, type TopicReader } from '../shared/group/subscription.ts'
import type { JetStream } from './api.ts'
import type { Deadline } from './client.ts'
import { GroupStore } from './group-store.ts'
import { type Payloads, writeHeaders } from './message-format.ts'
import { checkSize, type Outgoing, publish } from './publisher.ts'
import type { MessageOptions } from './queues.ts'
import { type Streams, streamInfo } from './streams.ts'
import { NatsSubscription, offsetSince } from './subscription.ts'
import { type TopicCatalog, topicCatalog } from './topic-catalog.ts'

export class NatsTopics implements Topics {
  readonly #api: JetStream
  readonly #streams: Streams
  readonly #catalog: TopicCatalog
  readonly #receipt: Receipt
  readonly #payloads: Payloads
  readonly #subscriptions = new OpenFeeds()
  /** Counts records without a key, to spread them over the partitions. */
  #records = 0

  constructor(streams: Streams, { receipt, payloads }: MessageOptions) {
    this.#api = streams.api
    this.#streams = streams
    this.#catalog = topicCatalog(streams)
    this.#receipt = receipt
    this.#payloads = payloads
  }

  publish(topic: NamedTopic, given: OutgoingRecord, options: CallOptions): Promise<Published> {
    const { client, backlog } = this.#api
    const { key } = given
    const store = async (deadline: Deadline): Promise<Published> => {
      const target = await this.#catalog.find(topic, deadline)
      const { payload, headers } = this.encode(given)
      const partition = key === '' ? this.#records++ % target.partitions : partitionOf(key, target.partitions)
      const record = { subject: `${target.subject}.${partition}`, payload, headers }
      const { sequence } = await publish(this.#api, record, deadline, () => this.#catalog.findAgain(topic, deadline))
      return { partition, offset: BigInt(sequence - 1), receipt: this.#receipt }
    }
    return client.run(options, (deadline) => backlog.during(given.payload, () => store(deadline)))
  }

  /** Translates a record for NATS. Throws if the server could not store it. */
  encode(record: OutgoingRecord): Omit<Outgoing, 'subject'> {
    const headers = this.#api.client.headers()
    writeHeaders(headers, record.key, record.headers)
    const encoded = { payload: this.#payloads.write(record.payload, headers), headers }
    checkSize(this.#api, encoded)
    return encoded
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    const [feeds, payloads] = [this.#subscriptions, this.#payloads]
    const reader: TopicReader = {
      topic: topic.name,
      calls: this.#api.client.calls,
      feeds,
      storeOf: (group) => new GroupStore(this.#streams, topic.name, group),
      starts: (from, signal) => this.starts(topic, from, signal),
      read: (reading, partition) =>
        new NatsSubscription(this.#api, this.#catalog, topic, { ...reading, partition, payloads, feeds }).feed,
    }
    return subscribe(reader, options)
  }

  /** Ends all subscriptions with `CLOSED`. Resolves when their consumer groups know it. */
  close(): Promise<void> {
    return this.#subscriptions.close()
  }

  /** Ends the subscriptions of this process to a topic that was deleted. */
  drop(topic: string): void {
    this.#catalog.forget(topic)
    this.#subscriptions.fail(topic, topicDeleted(topic))
  }

  /** Finds the offsets of a position, by partition. */
  starts(topic: NamedTopic, from: Position, signal: AbortSignal): Promise<readonly number[]> {
    return this.#api.client.run({ signal }, async (deadline) => {
      const target = await this.#catalog.find(topic, deadline)
      const { state } = (await streamInfo(this.#api, target.stream, deadline)) ?? {}
      const [first, end] = [Math.max(0, (state?.first_seq ?? 0) - 1), state?.last_seq ?? 0]
      const offsetOf = async (partition: number): Promise<number> => {
        if (typeof from === 'string') return from === 'earliest' ? first : end
        if ('time' in from) return offsetSince(this.#api, target, { partition, time: from.time }, deadline)
        const given = from.offsets.get(partition) ?? BigInt(first)
        return Number(checkOffset(given, { topic: target.name, partition, end: BigInt(end) }))
      }
      return Promise.all(Array.from({ length: target.partitions }, (_, partition) => offsetOf(partition)))
    })
  }
}
