/** Reads all partitions of a topic, or of the topics that match a pattern. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Feed, FeedSource } from '../../../call/feed.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage } from '../../../call/retry.ts'
import { standing } from '../../../call/standing.ts'
import type { NamedTopic, RecordBatch, SubscribeOptions } from '../../../contract/contract.ts'
import { decodeTopicSettings, TOPIC_MAP } from '../../format/command/topic.ts'
import type { Router } from '../route/router.ts'
import { feedOf } from '../stream/feed.ts'
import { watch } from '../stream/watch.ts'
import {
  type BatchHandler,
  FIRST,
  PartitionBatch,
  type PartitionPlace,
  PartitionReader,
  type StartOffset,
} from './partition.ts'

/** The pause before another try. */
export const RETRY_DELAY_MS: Millis = 200
/** How often a subscription by a pattern checks for topics that the cluster has dropped. */
const LOOK_MS = 3_600_000

/** Whether the subscription tries again after this error, and a member joins again. */
export function mayResume(error: unknown): boolean {
  return isOutage(error) || isTroupeError(error, 'LEASE_LOST', 'FENCED', 'COMPACTED')
}

export interface SubscriptionParts {
  readonly router: Router
  /**
   * Waits until the topic's rules are known, or for a pattern the shards. Rejects if an offset in `from` is invalid.
   */
  readonly prepare: () => Promise<unknown>
  /** Returns where to begin in a partition without a committed offset. */
  readonly beginning: (topic: string, partition: number) => Promise<StartOffset>
  readonly shardOf: (topic: string, partition: number) => number
  /** The topics of the subscription. A pattern may match more of them later. */
  readonly topics: () => Promise<readonly NamedTopic[]>
  readonly isPattern: boolean
  /** Whether the subscription includes a topic of this name. */
  readonly isMeant: (name: string) => boolean
}

/** Returns an iterator that gives credit for the batches that its consumer takes. */
export function batches(
  source: BatchHandler & { readonly feed: Feed<RecordBatch> },
): AsyncIterator<RecordBatch, undefined> {
  return {
    async next() {
      source.look()
      const result = await source.feed.next()
      if (result.done !== true && result.value instanceof PartitionBatch) result.value.reader.taken(result.value)
      return result
    },
    return: () => source.feed.return(),
  }
}

export class GrouplessSubscription implements FeedSource<RecordBatch>, BatchHandler {
  readonly feed: Feed<RecordBatch>
  readonly #parts: SubscriptionParts
  readonly #options: SubscribeOptions
  readonly #readers = new Map<string, readonly PartitionReader[]>()
  readonly #over = new AbortController()
  #from: SubscriptionParts['beginning']
  /** When to look next for topics that the cluster has dropped. */
  #looksAt: Millis

  constructor(options: SubscribeOptions, parts: SubscriptionParts) {
    this.#looksAt = parts.router.clock.now() + LOOK_MS
    this.#parts = parts
    this.#from = parts.beginning
    this.#options = options
    this.feed = feedOf<RecordBatch>(parts.router, this, options.signal)
  }

  begin(): void {
    this.#run().catch((error: unknown) => this.feed.fail(error))
  }

  end(): void {
    this.#over.abort()
    for (const readers of this.#readers.values()) for (const reader of readers) reader.stop()
  }

  received(batch: PartitionBatch): void {
    this.feed.push(batch)
  }

  async commit(): Promise<void> {}

  look(): void {}

  /**
   * Stops reading a topic that was deleted. A subscription by a pattern continues with the other topics, and with a new
   * topic of this name.
   */
  deleted({ topic }: PartitionReader): void {
    const readers = this.#readers.get(topic)
    if (readers === undefined) return
    this.#readers.delete(topic)
    for (const reader of readers) reader.stop()
    if (this.#parts.isPattern) this.#again().catch((error: unknown) => this.feed.fail(error))
    else
      this.feed.fail(
        new TroupeError('CLOSED', `topic '${topic}' was deleted: subscribe again to read a new topic of this name`),
      )
  }

  /** Follows all topics that match the pattern now. A new topic with the deleted one's name may exist already. */
  async #again(): Promise<void> {
    await this.#follow(await this.#parts.topics(), async () => FIRST)
  }

  /** Starts the readers of partitions, and tries again after an outage. Once started, they survive outages. */
  async #run(): Promise<void> {
    const { prepare, isPattern, topics, router } = this.#parts
    while (!this.#over.signal.aborted) {
      try {
        await prepare()
        if (isPattern) await this.#followAll()
        else await this.#follow(await topics(), this.#from)
        return
      } catch (error) {
        if (this.#over.signal.aborted) return
        if (!mayResume(error)) throw error
      }
      await pause(router, RETRY_DELAY_MS)
    }
  }

  async #followAll(): Promise<void> {
    const { router, topics, isMeant } = this.#parts
    const { signal } = this.#over
    // Every shard gets the rules of a topic before the first record, so one shard is enough.
    const { changes, first } = await standing((onStanding) =>
      watch(router, { map: TOPIC_MAP, from: '', until: '', shard: 0 }, { signal, onStanding }),
    )
    try {
      await this.#follow(await topics(), this.#from)
      // Topics that are created later are read from their first record.
      this.#from = async () => FIRST
      for (let next = await first; next.done !== true; next = await changes.next()) {
        const { key: name, type } = next.value
        if (type !== 'set' || !isMeant(name)) continue
        const rules = decodeTopicSettings(new ByteReader(next.value.value))
        await this.#leaveForgotten()
        await this.#follow([{ name, rules }], this.#from)
      }
    } finally {
      await changes.return?.()
    }
  }

  /**
   * Stops reading topics that the cluster has dropped because nobody used them, which is not announced. Without this,
   * topics with generated names would accumulate.
   */
  async #leaveForgotten(): Promise<void> {
    const now = this.#parts.router.clock.now()
    if (now < this.#looksAt) return
    this.#looksAt = now + LOOK_MS
    const listed = new Set((await this.#parts.topics()).map(({ name }) => name))
    for (const [name, readers] of this.#readers) {
      if (listed.has(name) || readers.length === 0 || readers.some(({ heardAt }) => heardAt >= now)) continue
      this.#readers.delete(name)
      for (const reader of readers) reader.stop()
    }
  }

  async #follow(topics: readonly NamedTopic[], from: SubscriptionParts['beginning']): Promise<void> {
    for (const topic of topics) this.#widen(topic)
    const added = topics.filter(({ name }) => !this.#readers.has(name))
    await Promise.all(added.map((topic) => this.#read(topic, from)))
  }

  async #read({ name, rules: { partitions } }: NamedTopic, from: SubscriptionParts['beginning']): Promise<void> {
    // Marks the topic as followed, because several calls may find it at the same time.
    this.#readers.set(name, [])
    try {
      const beginnings = await Promise.all(Array.from({ length: partitions }, (_, partition) => from(name, partition)))
      if (this.#over.signal.aborted) return
      const readers = beginnings.map((beginning, partition) =>
        this.#readerOf({ topic: name, partition, from: beginning, partitions }),
      )
      this.#readers.set(name, readers)
      for (const reader of readers) reader.begin()
    } catch (error) {
      this.#readers.delete(name)
      throw error
    }
  }

  /** Starts readers for additional partitions. A topic that the cluster has dropped can return with more partitions. */
  #widen({ name, rules: { partitions } }: NamedTopic): void {
    const readers = this.#readers.get(name) ?? []
    if (readers.length === 0 || readers.length >= partitions || this.#over.signal.aborted) return
    const added = Array.from({ length: partitions - readers.length }, (_, at) =>
      this.#readerOf({ topic: name, partition: readers.length + at, from: FIRST, partitions }),
    )
    this.#readers.set(name, [...readers, ...added])
    for (const reader of added) reader.begin()
  }

  #readerOf(place: Omit<PartitionPlace, 'shard' | 'batch'>): PartitionReader {
    const { router, shardOf } = this.#parts
    const shard = shardOf(place.topic, place.partition)
    const { batch, onSkipped } = this.#options
    return new PartitionReader({ ...place, shard, batch, onSkipped }, router, this)
  }
}
