/**
 * Provides queues on top of consumer groups. They are an option, because Kafka itself has no queues that a Node program
 * can use.
 */

import { randomUUID } from 'node:crypto'
import { RecentNames } from '../../base/collection/recent-names.ts'
import type { Millis } from '../../base/time.ts'
import type {
  CallOptions,
  ConsumeOptions,
  Delivery,
  NamedQueue,
  OutgoingMessage,
  Published,
  QueueRules,
  Queues,
  Sent,
} from '../../contract/contract.ts'
import { NAMESPACE_MARK } from '../../contract/convention/namespace.ts'
import { keptFor } from '../../contract/convention/retention.ts'
import { DEFAULT_QUEUE_RULES } from '../../contract/model/rules.ts'
import { Consumers, type MessageFeed } from '../shared/queue/consumers.ts'
import type { WantedTopic } from './catalog.ts'
import { GroupSource } from './group-source.ts'
import { type DeliveryParts, KafkaSettler, kafkaMessage } from './held-message.ts'
import type { KafkaQueueOptions } from './protocol/options.ts'
import type { NewRecord } from './publisher.ts'
import { deadLetterOf, ID, retryOf } from './queue-letter.ts'
import { QueueReader } from './queue-reader.ts'
import type { TopicParts } from './topics.ts'

/** The consumer group whose members are all workers of a queue. */
const GROUP = 'workers'

export class KafkaQueues implements Queues {
  readonly #parts: TopicParts
  readonly #partitions: number
  readonly #consumers = new Consumers()
  readonly #rules = new RecentNames<QueueRules>()
  /** Consumers that have ended, and are leaving their groups. */
  readonly #leaving = new Set<Promise<void>>()
  #count = 0

  constructor(parts: TopicParts, { partitions }: KafkaQueueOptions) {
    this.#parts = parts
    this.#partitions = partitions
  }

  async send(queue: NamedQueue, { key, payload, headers }: OutgoingMessage, options: CallOptions): Promise<Sent> {
    this.#learn(queue)
    // A partition and an offset would repeat the ids, and so the idempotency keys, of the queue's previous engine.
    const id = randomUUID()
    const record = this.#parts.format.toKafka({ key, payload, headers: { ...headers, [ID]: id } })
    const { receipt } = await this.#publish('queue', queue.name, record, options)
    return { id, isDuplicate: false, receipt }
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery> {
    const rules = this.#learn(queue)
    return this.#consumers.consume(queue.name, options, (feed) => this.#feed(queue.name, rules, feed))
  }

  /** Ends all consumers, and resolves when others can have their messages. */
  async close(): Promise<void> {
    await this.#consumers.close()
    await Promise.all(this.#leaving)
  }

  /** Returns the rules of a queue. A queue without rules keeps those that this program has used before. */
  #learn({ name, rules }: NamedQueue): QueueRules {
    const known = rules ?? this.#rules.get(name) ?? DEFAULT_QUEUE_RULES
    this.#rules.set(name, known)
    return known
  }

  async #feed(queue: string, rules: QueueRules, feed: MessageFeed): Promise<void> {
    const { cluster, catalog, sessionMs } = this.#parts
    this.#count += 1
    const purpose = `worker-${this.#count}`
    const isOrdered = rules.order === 'key'
    const topics = [this.#topic('queue', queue), ...(isOrdered ? [] : [this.#topic('retry', queue)])]
    const source = new GroupSource(cluster, catalog, { group: GROUP, topics, from: 'earliest', sessionMs, purpose })
    const reader = new QueueReader(this.#parts, source, purpose, isOrdered)
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    this.#leaving.add(ended)
    const parts: DeliveryParts = {
      cluster,
      reader,
      rules,
      ended,
      signal: feed.signal,
      bury: ({ letter, attempt }, reason, error, call) =>
        this.#publish('dead', queue, deadLetterOf(letter, attempt, reason, error), call),
      sendAgain: ({ letter, attempt }, delay, call) =>
        this.#publish('retry', queue, retryOf(letter, attempt + 1, Date.now() + delay), call),
    }
    const running = reader.run(feed.signal).catch((error: unknown) => reader.fail(cluster.errorOf(error, 'consume')))
    try {
      await deliver(feed, reader, parts)
    } finally {
      await reader.end()
      await running
      this.#leaving.delete(ended)
      end()
    }
  }

  #publish(kind: Kind, queue: string, record: NewRecord, options: CallOptions): Promise<Published> {
    return this.#parts.publisher.publish(this.#topic(kind, queue), record, options)
  }

  #topic(kind: Kind, queue: string): WantedTopic {
    const { deadKeepMs } = this.#rules.get(queue) ?? DEFAULT_QUEUE_RULES
    const keepMs: Millis = kind === 'dead' ? keptFor('deadKeepMs', deadKeepMs) : NO_LIMIT
    const rules = { partitions: this.#partitions, keepMs, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }
    const at = queue.lastIndexOf(NAMESPACE_MARK) + 1
    return {
      name: `${queue.slice(0, at)}${kind}.${queue.slice(at)}`,
      rules,
      isFlexible: true,
      keepsAll: kind !== 'dead',
    }
  }
}

/**
 * The kinds of topics that a queue has: for its messages, for those that wait for another attempt, and for dead
 * letters.
 */
type Kind = 'queue' | 'retry' | 'dead'

const NO_LIMIT = Number.POSITIVE_INFINITY

/** Passes on messages while the consumer has room for them. */
async function deliver(feed: MessageFeed, reader: QueueReader, parts: DeliveryParts): Promise<void> {
  const settler = new KafkaSettler(parts)
  while (!feed.signal.aborted) {
    await feed.whenRoom()
    const entry = await reader.next(feed.signal)
    if (entry === undefined) return
    // The worker may have lost the partition, or begun to drain, while it waited.
    if (entry.lane.isLost) continue
    if (feed.room === 0) reader.offer(entry, 0)
    else entry.revoke = feed.deliver(kafkaMessage(entry, parts.rules), settler)
  }
}
