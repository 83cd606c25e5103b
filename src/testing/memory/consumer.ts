/** A consumer of the memory driver: takes deliveries of one queue, up to its credit. */

import type { Millis } from '../../base/time.ts'
import { Feed } from '../../call/feed.ts'
import type { ConsumeOptions, ConsumerStatus, Delivered } from '../../contract/contract.ts'
import type { MemoryDelivery } from './delivery.ts'

export interface ConsumerOwner {
  readonly now: () => Millis
  register(consumer: MemoryConsumer): void
  unregister(consumer: MemoryConsumer): void
}

export class MemoryConsumer implements AsyncIterator<Delivered, undefined> {
  readonly deliveries: Set<MemoryDelivery> = new Set()
  readonly #owner: ConsumerOwner
  readonly #options: ConsumeOptions
  readonly #feed: Feed<Delivered>
  #polledAt: Millis

  constructor(owner: ConsumerOwner, options: ConsumeOptions) {
    this.#owner = owner
    this.#options = options
    this.#polledAt = owner.now()
    this.#feed = new Feed({ begin: () => owner.register(this), end: () => owner.unregister(this) }, options.signal)
  }

  get name(): string {
    return this.#options.consumer
  }

  /** Whether every delivery counts as an attempt, because the consumer does not report when its handlers begin. */
  get countsEveryDelivery(): boolean {
    return this.#options.begins !== true
  }

  get hasRoom(): boolean {
    return this.deliveries.size < this.#options.credit && this.#options.draining?.aborted !== true
  }

  next(): Promise<IteratorResult<Delivered, undefined>> {
    this.#polledAt = this.#owner.now()
    return this.#feed.next()
  }

  return(): Promise<IteratorResult<Delivered, undefined>> {
    return this.#feed.return()
  }

  push(delivery: MemoryDelivery): void {
    this.deliveries.add(delivery)
    this.#feed.push(delivery)
  }

  fail(error: unknown): void {
    this.#feed.fail(error)
  }

  status(): ConsumerStatus {
    const now = this.#owner.now()
    const [oldest] = this.deliveries
    return {
      consumer: this.#options.consumer,
      lastPollMs: now - this.#polledAt,
      unsettled: this.deliveries.size,
      oldestUnsettledMs: oldest === undefined ? 0 : now - oldest.startedAt,
    }
  }
}
