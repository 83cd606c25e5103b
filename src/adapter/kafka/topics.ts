/** Provides topics in Kafka. */

import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type {
  CallOptions,
  NamedTopic,
  OutgoingRecord,
  Published,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../contract/contract.ts'
import { OpenFeeds } from '../shared/feeds.ts'
import type { TopicCatalog } from './catalog.ts'
import { GroupSource } from './group-source.ts'
import type { KafkaPublisher } from './publisher.ts'
import { KafkaSubscription, type ReadingParts, type Source } from './subscription.ts'
import { denialRetryOf, TopicSource } from './topic-source.ts'

export interface TopicParts extends ReadingParts {
  readonly catalog: TopicCatalog
  readonly publisher: KafkaPublisher
  readonly sessionMs: Millis
}

export class KafkaTopics implements Topics {
  readonly #parts: TopicParts
  readonly #subscriptions = new Set<KafkaSubscription>()
  readonly #feeds = new OpenFeeds()
  #count = 0

  constructor(parts: TopicParts) {
    this.#parts = parts
  }

  async publish(topic: NamedTopic, record: OutgoingRecord, options: CallOptions): Promise<Published> {
    return this.#parts.publisher.publish(topic, this.#parts.format.toKafka(record), options)
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    if (options.expires !== undefined) {
      const message =
        'Kafka has one time for the offsets of all groups: set `offsets.retention.minutes` there, and leave out `retention`'
      throw new TroupeError('UNSUPPORTED', message)
    }
    return {
      [Symbol.asyncIterator]: () => {
        this.#count += 1
        const purpose = `reader-${this.#count}`
        const parts = { ...this.#parts, feeds: this.#feeds }
        const subscription = new KafkaSubscription(parts, purpose, options, this.#sourceOf(topic, options, purpose))
        for (const other of this.#subscriptions) if (other.feed.isEnded) this.#subscriptions.delete(other)
        this.#subscriptions.add(subscription)
        return subscription.feed
      },
    }
  }

  /** Tells the subscriptions of this process that a topic was deleted. */
  dropTopic(topic: string): void {
    for (const subscription of this.#subscriptions) subscription.dropTopic(topic)
  }

  /** Ends all subscriptions with `CLOSED`, and resolves when their groups know it. */
  close(): Promise<void> {
    return this.#feeds.close()
  }

  #sourceOf(topic: NamedTopic, { group, from }: SubscribeOptions, purpose: string): Source {
    const { cluster, catalog, sessionMs } = this.#parts
    if (group === undefined) return new TopicSource(cluster, catalog, topic, from ?? 'latest')
    const options = { group, topics: [topic], from: from ?? 'earliest', sessionMs, purpose }
    return new GroupSource(cluster, catalog, { ...options, denials: denialRetryOf(cluster, topic.name) })
  }
}
