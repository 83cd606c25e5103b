/** Provides topics in JetStream: a stream keeps the records, and each partition is a subject. */

import { TroupeError } from '../../base/error.ts'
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
import { closed } from '../../contract/errors.ts'
import type { Start } from '../shared/group/state.ts'
import { GroupSubscription } from '../shared/group/subscription.ts'
import type { JetStream } from './api.ts'
import type { Deadline } from './deadline.ts'
import { GroupStore } from './group-store.ts'
import { writeHeaders } from './headers.ts'
import type { Payloads } from './payloads.ts'
import { checkSize, publish } from './publisher.ts'
import type { MessageOptions } from './queues.ts'
import { type Streams, streamInfo } from './streams.ts'
import { offsetSince, Subscription } from './subscription.ts'
import { type TopicPlaces, topicPlaces } from './topic-catalog.ts'

export class NatsTopics implements Topics {
  readonly #api: JetStream
  readonly #streams: Streams
  readonly #places: TopicPlaces
  readonly #receipt: Receipt
  readonly #payloads: Payloads
  readonly #subscriptions = new Set<Subscription | GroupSubscription>()
  /** Counts records without a key, to spread them over the partitions. */
  #records = 0

  constructor(streams: Streams, { receipt, payloads }: MessageOptions) {
    this.#api = streams.api
    this.#streams = streams
    this.#places = topicPlaces(streams)
    this.#receipt = receipt
    this.#payloads = payloads
  }

  publish(
    topic: NamedTopic,
    { key, payload: value, headers: given }: OutgoingRecord,
    options: CallOptions,
  ): Promise<Published> {
    const { client, backlog } = this.#api
    const store = async (deadline: Deadline): Promise<Published> => {
      const place = await this.#places.find(topic, deadline)
      const headers = client.headers()
      writeHeaders(headers, key, given)
      const payload = this.#payloads.write(value, headers)
      checkSize(this.#api, { payload, headers })
      const partition = key === '' ? this.#records++ % place.partitions : partitionOf(key, place.partitions)
      const record = { subject: `${place.subject}.${partition}`, payload, headers }
      const { sequence } = await publish(this.#api, record, deadline, async () => {
        this.#places.forget(topic.name)
        return (await this.#places.find(topic, deadline)).stream
      })
      return { partition, offset: BigInt(sequence - 1), receipt: this.#receipt }
    }
    return client.run(options, (deadline) => backlog.during(value, () => store(deadline)))
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    const { group } = options
    return {
      [Symbol.asyncIterator]: () =>
        group === undefined ? this.#read(topic, options) : this.#join(topic, group, options),
    }
  }

  /** Ends all subscriptions with `CLOSED`. Resolves when their consumer groups know it. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#subscriptions, async (subscription) => subscription.fail(closed())))
  }

  #read(topic: NamedTopic, options: SubscribeOptions, partition?: number): Subscription {
    const subscription: Subscription = new Subscription(this.#api, this.#places, topic, {
      ...options,
      ...(partition !== undefined && { partition }),
      payloads: this.#payloads,
      begun: () => {
        this.#api.client.check(options)
        this.#subscriptions.add(subscription)
      },
      ended: () => this.#subscriptions.delete(subscription),
    })
    return subscription
  }

  #join(topic: NamedTopic, group: string, options: SubscribeOptions): GroupSubscription {
    const { calls } = this.#api.client
    const read = (partition: number, from: Start, signal: AbortSignal): AsyncIterable<RecordBatch> => {
      const position = typeof from === 'number' ? { offsets: new Map([[partition, BigInt(from)]]) } : from
      return { [Symbol.asyncIterator]: () => this.#read(topic, { ...options, signal, from: position }, partition) }
    }
    const { from = 'earliest' } = options
    const starts = (signal: AbortSignal): Promise<readonly Start[]> => this.starts(topic, from, signal)
    const store = new GroupStore(this.#streams, topic.name, group)
    const parts = { topic: topic.name, store, calls, read, starts, wallTime: () => Date.now() }
    const subscription = new GroupSubscription(parts, group, options, {
      begun: () => this.#subscriptions.add(subscription),
      ended: () => this.#subscriptions.delete(subscription),
    })
    return subscription
  }

  /** Ends the subscriptions of this process to a topic that was deleted. */
  drop(topic: string): void {
    this.#places.forget(topic)
    for (const subscription of this.#subscriptions)
      if (subscription.topic === topic) void subscription.fail(gone(topic))
  }

  /** Finds the offsets of a position, by partition. */
  starts(topic: NamedTopic, from: Position, signal: AbortSignal): Promise<readonly number[]> {
    return this.#api.client.run({ signal }, async (deadline) => {
      const place = await this.#places.find(topic, deadline)
      const end = (await streamInfo(this.#api, place.stream, deadline))?.state.last_seq ?? 0
      const offsetOf = async (partition: number): Promise<number> => {
        if (typeof from === 'string') return from === 'earliest' ? 0 : end
        if ('time' in from) return offsetSince(this.#api, place, { partition, time: from.time }, deadline)
        const given = from.offsets.get(partition) ?? 0n
        return Number(checkOffset(given, { topic: place.name, partition, end: BigInt(end) }))
      }
      return Promise.all(Array.from({ length: place.partitions }, (_, partition) => offsetOf(partition)))
    })
  }
}

function gone(topic: string): TroupeError {
  return new TroupeError('CLOSED', `topic '${topic}' was deleted: subscribe again to read a new topic of this name`)
}
