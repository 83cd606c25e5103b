/** A consumer of the memory driver, and its deliveries: the messages that it holds under a lease. */

import type { TroupeError } from '../../base/error.ts'
import type { Millis, Timer, WallMillis } from '../../base/time.ts'
import { Feed } from '../../call/feed.ts'
import type {
  CallOptions,
  ConsumeOptions,
  ConsumerStatus,
  DeathReason,
  Delivered,
  Effect,
  QueueRules,
} from '../../contract/contract.ts'
import { lossesOf, withSuccessor } from '../../contract/convention/message.ts'
import { staleDelivery } from '../../contract/errors.ts'
import type { MemoryMessage } from './message.ts'

export interface ConsumerOwner {
  readonly now: () => Millis
  register(consumer: MemoryConsumer): void
  unregister(consumer: MemoryConsumer): void
}

/** Takes deliveries of one queue, up to its credit. */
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

  get isolates(): boolean {
    return this.#options.isolates === true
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

export interface DeliveryOwner {
  readonly now: () => Millis
  readonly name: string
  readonly rules: Pick<QueueRules, 'leaseMs' | 'attemptMs'>
  settle(options: CallOptions, delivery: MemoryDelivery, act: () => void, effects?: readonly Effect[]): Promise<void>
  startLease(delivery: MemoryDelivery, leaseMs: Millis): Timer
  acknowledge(message: MemoryMessage): void
  retry(message: MemoryMessage, delay: Millis, error: Uint8Array | undefined): void
  postpone(message: MemoryMessage, delay: Millis, error: Uint8Array): void
  hold(key: string, duration: Millis): void
  die(message: MemoryMessage, reason: DeathReason): void
  restore(message: MemoryMessage): void
  check(effects: readonly Effect[]): void
}

export class MemoryDelivery implements Delivered {
  readonly message: MemoryMessage
  readonly consumer: MemoryConsumer
  readonly startedAt: Millis
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly large: undefined
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly losses: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  isOver = false
  /** When the handler began; undefined if it has not. An expired lease counts as an attempt only after that. */
  begunAt: Millis | undefined
  readonly #owner: DeliveryOwner
  readonly #lost = new AbortController()
  #lease: Timer

  constructor(owner: DeliveryOwner, message: MemoryMessage, consumer: MemoryConsumer) {
    this.#owner = owner
    this.message = message
    this.consumer = consumer
    this.startedAt = owner.now()
    this.begunAt = consumer.countsEveryDelivery ? this.startedAt : undefined
    if (this.begunAt !== undefined) message.count?.(this.begunAt)
    this.id = message.id
    this.key = message.key
    this.payload = message.payload.slice()
    this.headers = message.headers
    this.attempt = message.attempts + 1
    this.losses = lossesOf(message.lastError)
    this.sentAt = message.sentAt
    this.leaseMs = owner.rules.leaseMs
    this.attemptMs = owner.rules.attemptMs
    this.#lease = owner.startLease(this, this.leaseMs)
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  onLost(tell: (reason: Error) => void): void {
    const { signal } = this.#lost
    if (signal.aborted) tell(signal.reason)
    else signal.addEventListener('abort', () => tell(signal.reason), { once: true })
  }

  begin(begun: () => void): void {
    if (!this.isOver) {
      this.begunAt = this.#owner.now()
      this.message.count?.(this.begunAt)
      this.#lease.cancel()
      this.#lease = this.#owner.startLease(this, this.leaseMs)
    }
    begun()
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => this.#owner.acknowledge(this.message))
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => this.#owner.retry(this.message, delay, error))
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => {
      // The reason `rejected` means that a handler ran and failed.
      if (reason === 'rejected') this.message.fail(error)
      else this.message.note(error)
      this.#owner.die(this.message, reason)
    })
  }

  postpone(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => this.#owner.postpone(this.message, delay, error))
  }

  hold(duration: Millis, scope: 'key' | 'all', error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => {
      this.#owner.hold(scope === 'key' ? this.key : '', duration)
      this.#owner.postpone(this.message, 0, error)
    })
  }

  release(options: CallOptions): Promise<void> {
    return this.#owner.settle(options, this, () => this.#owner.restore(this.message))
  }

  async extend(lease: Millis, options: CallOptions): Promise<void> {
    options.signal?.throwIfAborted()
    this.#checkLease()
    this.#lease.cancel()
    this.#lease = this.#owner.startLease(this, lease)
  }

  async progress(value: Uint8Array, options: CallOptions): Promise<void> {
    options.signal?.throwIfAborted()
    this.#checkLease()
    this.message.progress = value.slice()
  }

  async commit(given: readonly Effect[], options: CallOptions): Promise<void> {
    const effects = withSuccessor(given, this.#owner.name, this.key)
    options.signal?.throwIfAborted()
    this.#checkLease()
    this.#owner.check(effects)
    await this.#owner.settle(options, this, () => this.#owner.acknowledge(this.message), effects)
  }

  /** Ends the delivery, because the message is settled, or is lost for a reason that the handler sees. */
  end(reason?: TroupeError): void {
    this.isOver = true
    this.#lease.cancel()
    if (reason !== undefined) this.#lost.abort(reason)
  }

  #checkLease(): void {
    if (this.isOver) throw staleDelivery(this.id)
  }
}
