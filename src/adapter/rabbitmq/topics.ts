/** Provides topics in RabbitMQ, with a stream for each partition. */

import { Feed } from '../../call/feed.ts'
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
import type { Calls } from '../shared/calls.ts'
import type { Start } from '../shared/group/state.ts'
import { GroupSubscription } from '../shared/group/subscription.ts'
import { GroupLog, type LogParts } from './group-log.ts'
import { PartitionReader, type Start as ReaderStart } from './partition-reader.ts'

/**
 * The guarantees of a published record: RabbitMQ confirms it when a majority has it, and leaves it to the system to
 * write it to disk.
 */
const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'os' }

export class RabbitmqTopics implements Topics {
  readonly #parts: LogParts
  readonly #subscriptions = new Set<Subscription | GroupSubscription>()
  #published = 0

  constructor(parts: LogParts) {
    this.#parts = parts
  }

  async publish(topic: NamedTopic, record: OutgoingRecord, options: CallOptions): Promise<Published> {
    const { post, envelopes } = this.#parts
    const { partitions } = topic.rules
    const partition = record.key === '' ? this.#published++ % partitions : partitionOf(record.key, partitions)
    const place = { topic, partition }
    await post.send(place, envelopes.pack(record, post.addressOf(place)), options)
    return {
      partition,
      receipt: RECEIPT,
      get offset() {
        return unsupported('rabbitmq', 'topics.offsets')
      },
    }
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
    const changed = (isOpen: boolean): void => {
      if (isOpen) this.#subscriptions.add(subscription)
      else this.#subscriptions.delete(subscription)
    }
    const all = Array.from({ length: topic.rules.partitions }, (_, number) => number)
    const partitions = partition === undefined ? all : [partition]
    const subscription: Subscription = new Subscription(this.#parts, { topic, partitions }, options, changed)
    return subscription
  }

  #join(topic: NamedTopic, group: string, options: SubscribeOptions): GroupSubscription {
    const read = (partition: number, next: Start, signal: AbortSignal): AsyncIterable<RecordBatch> => {
      const from = typeof next === 'number' ? { offsets: new Map([[partition, BigInt(next)]]) } : next
      return { [Symbol.asyncIterator]: () => this.#read(topic, { ...options, signal, from }, partition) }
    }
    const store = new GroupLog(this.#parts, topic, group)
    const { calls } = this.#parts
    const starts = async (): Promise<readonly Start[]> => startsOf(topic, options.from)
    const parts = { topic: topic.name, store, calls, read, starts, wallTime: () => Date.now() }
    const subscription = new GroupSubscription(parts, group, options, {
      begun: () => this.#subscriptions.add(subscription),
      ended: () => {
        store.close()
        this.#subscriptions.delete(subscription)
      },
    })
    return subscription
  }
}

/** Returns the positions at which a new consumer group begins. RabbitMQ does not tell where a stream ends. */
function startsOf({ rules }: NamedTopic, from: Position = 'earliest'): readonly Start[] {
  const now = Date.now()
  return Array.from({ length: rules.partitions }, (_, partition) => {
    if (typeof from === 'string') return from === 'earliest' ? 0 : { time: now }
    return 'time' in from ? from : Number(from.offsets.get(partition) ?? 0n)
  })
}

/** The partitions that a subscription reads. */
interface Reading {
  readonly topic: NamedTopic
  readonly partitions: readonly number[]
}

class Subscription implements AsyncIterator<RecordBatch, undefined> {
  readonly #options: SubscribeOptions
  readonly #calls: Calls
  readonly #topic: string
  readonly #readers: PartitionReader[]
  readonly #changed: (isOpen: boolean) => void
  readonly #ending = new AbortController()
  readonly #feed = new Feed<RecordBatch>({
    begin: () => this.#begin(),
    end: () => this.#finish(),
  })
  #isServing = false

  /** @param changed called at the beginning and at the end */
  constructor(
    parts: LogParts,
    { topic, partitions }: Reading,
    options: SubscribeOptions,
    changed: (isOpen: boolean) => void,
  ) {
    this.#options = options
    this.#calls = parts.calls
    this.#topic = topic.name
    this.#changed = changed
    this.#readers = partitions.map((partition) => {
      const start = startOf(options.from ?? 'latest', partition)
      return new PartitionReader({ ...options, ...parts }, { topic, partition }, start, () => this.#serveSoon())
    })
  }

  next(): Promise<IteratorResult<RecordBatch, undefined>> {
    const next = this.#feed.next()
    this.#serve()
    return next
  }

  return(): Promise<IteratorResult<RecordBatch, undefined>> {
    return this.#feed.return()
  }

  fail(error: unknown): void {
    this.#feed.fail(error)
  }

  #begin(): void {
    const end = this.#calls.follow(this.#options.signal)
    end.signal.addEventListener('abort', () => this.fail(end.signal.reason), { once: true })
    this.#ending.signal.addEventListener('abort', () => end.release(), { once: true })
    this.#changed(true)
    for (const reader of this.#readers) {
      reader.run(this.#ending.signal).catch((error: unknown) => {
        if (!this.#ending.signal.aborted) this.fail(error)
      })
    }
  }

  #finish(): void {
    this.#ending.abort(closed())
    this.#changed(false)
  }

  /** Passes records on at the end of the turn of the event loop, so that records of one turn come in one batch. */
  #serveSoon(): void {
    if (this.#isServing) return
    this.#isServing = true
    setImmediate(() => {
      this.#isServing = false
      this.#serve()
    })
  }

  #serve(): void {
    for (let tried = 0; tried < this.#readers.length && this.#feed.isWaiting; tried++) {
      const [reader] = this.#readers.splice(0, 1)
      if (reader === undefined) return
      // Put this partition last, so that the next batch comes from another one if that has records.
      this.#readers.push(reader)
      const records = reader.take(this.#options.batch)
      if (records.length === 0) continue
      this.#feed.push(this.#batch(reader.partition, records))
      tried = -1
    }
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
