/** Provides topics in PostgreSQL: each record is a row, and so is each consumer group. */

import { EndableIterator } from '../../../call/endable-iterator.ts'
import type {
  CallOptions,
  Fence,
  NamedTopic,
  OutgoingRecord,
  Published,
  RecordBatch,
  SubscribeOptions,
  Topics,
} from '../../../contract/contract.ts'
import { OpenFeeds } from '../../shared/feeds.ts'
import { subscribe, type TopicReader } from '../../shared/group/subscription.ts'
import type { PostgresParts } from '../part/parts.ts'
import { Publishing } from '../write/publishing.ts'
import { groupStore } from './group-store.ts'
import { PostgresSubscription } from './subscription.ts'

export class PostgresTopics implements Topics {
  readonly #parts: PostgresParts
  readonly #publishing: Publishing
  readonly #groups = new OpenFeeds()

  constructor(parts: PostgresParts) {
    this.#parts = parts
    this.#publishing = new Publishing(parts)
  }

  publish(
    topic: NamedTopic,
    record: OutgoingRecord,
    options: CallOptions & { readonly fence?: Fence },
  ): Promise<Published> {
    return this.#publishing.publish(topic, record, options)
  }

  subscribe(topic: NamedTopic, options: SubscribeOptions): AsyncIterable<RecordBatch> {
    return {
      [Symbol.asyncIterator]: () => subscribe(this.#readerOf(topic, options), options)[Symbol.asyncIterator](),
    }
  }

  /** Ends the members of consumer groups with `CLOSED`. Resolves when their groups know it. */
  close(): Promise<void> {
    return this.#groups.close()
  }

  #readerOf(topic: NamedTopic, options: SubscribeOptions): TopicReader {
    const { database } = this.#parts
    const subscription = new PostgresSubscription(this.#parts, topic, options)
    return {
      topic: topic.name,
      calls: database.calls,
      feeds: this.#groups,
      storeOf: (group) => groupStore(this.#parts, topic.name, group),
      starts: async (from, signal) => (await subscription.open(from, signal)).map(({ next }) => Number(next)),
      read: ({ from, signal }, partition) =>
        new EndableIterator(database.calls, signal, (end) => {
          if (partition === undefined)
            return /[*>]/.test(topic.name) ? subscription.readMatching(end) : subscription.readAll(end)
          const next = typeof from === 'object' && 'offsets' in from ? from.offsets.get(partition) : undefined
          return subscription.readOne(partition, next ?? 0n, end)
        }),
    }
  }
}
