/** Provides topics in RabbitMQ, with a stream for each partition. */

import type { Feed } from '../../call/feed.ts'
import type {
  CallOptions,
  NamedTopic,
  OutgoingRecord,
  Position,
  Published,
  ReadRecord,
  Receipt,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../contract/contract.ts'
import { partitionOf } from '../../contract/convention/topic.ts'
import { closed } from '../../contract/errors.ts'
import { unsupported } from '../../contract/middleware/lacking.ts'
import { OpenFeeds } from '../shared/feeds.ts'
import type { Start } from '../shared/group/state.ts'
import { subscribe, type TopicReader } from '../shared/group/subscription.ts'
import { GroupLog, type LogParts } from './group-log.ts'
import { PartitionReader, type Start as ReaderStart } from './partition-reader.ts'

/**
 * The guarantees of a published record: RabbitMQ confirms it when a majority has it, and leaves it to the system to
 * write it to disk.
 */
const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'os' }

export class RabbitmqTopics implements Topics {
  readonly #parts: LogParts
  readonly #subscriptions = new OpenFeeds()
  #published = 0

  constructor(parts: LogParts) {
    this.#parts = parts
  }

  async publish(topic: NamedTopic, record: OutgoingRecord, options: CallOptions): Promise<Published> {
    const { sender, envelopes } = this.#parts
    const { partitions } = topic.rules
    const partition = record.key === '' ? this.#published++ % partitions : partitionOf(record.key, partitions)
    const target = { topic, partition }
    await sender.send(target, envelopes.pack(record, sender.addressOf(target)), options)
    return {
      partition,
      receipt: RECEIPT,
      get offset() {
        return unsupported('rabbitmq', 'topics.offsets')
      },
    }
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    const feeds = this.#subscriptions
    const reader: TopicReader = {
      topic: topic.name,
      calls: this.#parts.calls,
      feeds,
      storeOf: (group) => new GroupLog(this.#parts, topic, group),
      starts: async (from) => startsOf(topic, from),
      read: (reading, partition) => new RabbitmqSubscription({ ...this.#parts, feeds }, topic, reading, partition).feed,
    }
    return subscribe(reader, options)
  }

  /** Ends all subscriptions with `CLOSED`. Resolves when their consumer groups know it. */
  close(): Promise<void> {
    return this.#subscriptions.close()
  }
}

/** Returns the positions at which a new consumer group begins. RabbitMQ does not tell where a stream ends. */
function startsOf({ rules }: NamedTopic, from: Position): readonly Start[] {
  const now = Date.now()
  return Array.from({ length: rules.partitions }, (_, partition) => {
    if (typeof from === 'string') return from === 'earliest' ? 0 : { time: now }
    return 'time' in from ? from : Number(from.offsets.get(partition) ?? 0n)
  })
}

class RabbitmqSubscription {
  readonly feed: Feed<RecordBatch>
  readonly #topic: string
  readonly #readers: PartitionReader[]
  readonly #ending = new AbortController()
  #isServing = false

  /** @param only the partition to read; undefined for all */
  constructor(
    parts: LogParts & { readonly feeds: OpenFeeds },
    topic: NamedTopic,
    options: SubscribeOptions,
    only?: number,
  ) {
    const partitions = only === undefined ? Array.from({ length: topic.rules.partitions }, (_, at) => at) : [only]
    this.#topic = topic.name
    this.feed = parts.feeds.create(topic.name, options.signal, {
      begin: () => this.#begin(),
      take: () => this.#take(options.batch),
      end: () => this.#ending.abort(closed()),
    })
    this.#readers = partitions.map((partition) => {
      const start = startOf(options.from ?? 'latest', partition)
      return new PartitionReader({ ...options, ...parts }, { topic, partition }, start, () => this.#serveSoon())
    })
  }

  #begin(): void {
    for (const reader of this.#readers) reader.run(this.#ending.signal).catch((error: unknown) => this.feed.fail(error))
  }

  /** Passes records on at the end of the turn of the event loop, so that records of one turn come in one batch. */
  #serveSoon(): void {
    if (this.#isServing) return
    this.#isServing = true
    setImmediate(() => {
      this.#isServing = false
      this.feed.wake()
    })
  }

  #take(limit: number): RecordBatch | undefined {
    for (let left = this.#readers.length; left > 0; left--) {
      const reader = this.#readers.shift()
      if (reader === undefined) break
      // Put this partition last, so that the next batch comes from another one if that has records.
      this.#readers.push(reader)
      const records = reader.take(limit)
      if (records.length > 0) return this.#batch(reader.partition, records)
    }
    return undefined
  }

  #batch(partition: number, records: readonly ReadRecord[]): RecordBatch {
    return {
      topic: this.#topic,
      partition,
      records,
      lost: this.#ending.signal,
      get lag() {
        return unsupported('rabbitmq', 'topics.offsets')
      },
      commit: async ({ signal }) => signal?.throwIfAborted(),
    }
  }
}

function startOf(position: Position, partition: number): ReaderStart {
  if (typeof position === 'string' || 'time' in position) return position
  const offset = position.offsets.get(partition)
  return offset === undefined ? 'earliest' : { offset }
}
