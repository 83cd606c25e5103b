/** The subscriptions of a group: each streams the records of one partition, as fast as its reader gives credit. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { NoteLimit } from '../../../../telemetry/log/limits.ts'
import type { Bar } from '../../../format/command/migration.ts'
import { REPLY } from '../../../format/wire/request.ts'
import { encodeSkipped, type SubscribeRequest, writeSubscriptionEvent } from '../../../format/wire/subscription.ts'
import type { TopicFollower, TopicView } from '../../machine/table/leader-view.ts'
import { barRefusal, streamEnd } from '../stream/refusal.ts'
import type { Source } from '../stream/source.ts'

/** The size of the records in one event of a subscription. */
const EVENT_BYTES = 64 * 1024
const SUBSCRIPTIONS_LIMIT = 65_536
/** How much credit an event costs besides its records, so that empty records are not sent without limit. */
const RECORD_BYTES = 16

export interface SubscriptionPorts {
  readonly reached?: NoteLimit | undefined
  isActive(): boolean
  topics(): TopicView
  /** Returns the mark by which a migration bars a topic. */
  barOf(topic: string): Bar | undefined
}

/**
 * Keeps the subscriptions by their partition, so that a write to a partition costs time only for the subscriptions of
 * that partition.
 */
export class Subscriptions {
  readonly #ports: SubscriptionPorts
  readonly #all = new Set<Subscription>()
  /** Whether subscriptions are served. They wait until `advance` finds this replica active. */
  #isServing = false

  constructor(ports: SubscriptionPorts) {
    this.#ports = ports
  }

  open(source: Source, id: number, request: SubscribeRequest): void {
    if (this.#all.size >= SUBSCRIPTIONS_LIMIT) {
      this.#ports.reached?.('streams', request.topic)
      source.reply(id, REPLY.ended, streamEnd('OVERLOADED'))
      return
    }
    const bar = this.#ports.barOf(request.topic)
    if (bar !== undefined) {
      source.reply(id, REPLY.refused, barRefusal(bar))
      return
    }
    const subscription = new Subscription(source, id, request, {
      topics: () => this.#ports.topics(),
      deleted: (deleted) => this.#remove(deleted),
    })
    const credit = (bytes: number): void => {
      subscription.creditBytes += bytes
      if (this.#isServing) subscription.serve()
    }
    source.open(id, { credit, resume: () => credit(0), close: () => this.#remove(subscription) })
    this.#all.add(subscription)
    if (this.#isServing && this.#ports.isActive()) subscription.begin()
  }

  advance(): void {
    if (!this.#ports.isActive()) return
    if (!this.#isServing) {
      this.#isServing = true
      for (const subscription of this.#all) subscription.begin()
    }
    for (const follower of this.#ports.topics().takeChanged()) follower.serve()
  }

  stepDown(): void {
    for (const subscription of this.#all) this.#end(subscription)
    this.#isServing = false
  }

  /** Ends the subscriptions of topics that a migration bars. */
  followMarks(): void {
    for (const subscription of this.#all) if (this.#ports.barOf(subscription.topic)) this.#end(subscription)
  }

  /** Tells the reader to open the subscription again. */
  #end(subscription: Subscription): void {
    this.#remove(subscription)
    subscription.source.reply(subscription.id, REPLY.ended, streamEnd('moved'))
  }

  #remove(subscription: Subscription): void {
    this.#all.delete(subscription)
    subscription.source.ended(subscription.id)
    this.#ports.topics().unfollow(subscription)
  }
}

interface SubscriptionContext {
  topics(): TopicView
  /** Tells the reader that its topic was deleted. */
  deleted(subscription: Subscription): void
}

class Subscription implements TopicFollower {
  readonly source: Source
  readonly id: number
  readonly topic: string
  readonly partition: number
  creditBytes: number
  isDeleted = false
  #offset: number
  readonly #seen: number
  readonly #context: SubscriptionContext

  constructor(source: Source, id: number, request: SubscribeRequest, context: SubscriptionContext) {
    this.source = source
    this.id = id
    this.topic = request.topic
    this.partition = request.partition
    this.creditBytes = request.creditBytes
    this.#offset = request.offset
    this.#seen = request.seen
    this.#context = context
  }

  begin(): void {
    const topics = this.#context.topics()
    topics.follow(this)
    this.isDeleted = topics.hasMissedDeletion(this.topic, this.partition, {
      offset: this.#offset,
      time: this.#seen,
    })
    this.serve()
  }

  serve(): void {
    if (this.isDeleted) {
      this.#endDeleted()
      return
    }
    const { topic, partition, source } = this
    const topics = this.#context.topics()
    const end = topics.end(topic, partition)
    while (this.creditBytes > 0 && this.#offset < end && !source.isCongested) {
      const dropped = topics.dropped(topic, partition, this.#offset)
      const { records, next } =
        dropped === undefined
          ? topics.read(topic, partition, this.#offset, EVENT_BYTES)
          : { records: encodeSkipped(dropped.count), next: dropped.next }
      if (next <= this.#offset) return
      this.#offset = next
      this.creditBytes -= records.length + RECORD_BYTES
      this.#send(next, next + topics.countFrom(topic, partition, next), records)
    }
  }

  /** Ends the subscription of a deleted topic. */
  #endDeleted(): void {
    this.isDeleted = false
    this.#context.deleted(this)
    this.#send(0, 0, NO_BYTES)
  }

  #send(next: number, end: number, records: Uint8Array): void {
    const event = new ByteWriter(records.length + RECORD_BYTES)
    writeSubscriptionEvent(event, { next, end, records })
    this.source.reply(this.id, REPLY.event, event.take(0))
  }
}
