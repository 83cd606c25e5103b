/** A message that RabbitMQ has given to a worker. */

import type { AsyncMessage } from 'rabbitmq-client'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason, QueueRules } from '../../contract/contract.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import { type Continuation, continued, type ReceivedContent, returnsOf } from './envelope.ts'
import type { Post } from './sender.ts'
import { type Destination, deadLettersOf } from './topology.ts'

/** The longest lifetime of a message in RabbitMQ. */
const LONGEST_EXPIRATION_MS: Millis = 2 ** 32 - 1
const EXPIRED = Buffer.from(
  JSON.stringify({ name: 'TroupeError', code: 'LEASE_LOST', message: 'the worker did not extend the lease in time' }),
)

/** How often RabbitMQ may return a message before it is replaced by a copy: half of the queue's delivery limit. */
const MOST_RETURNS = 10

/** The queue and the channel from which a message came. */
export interface Origin {
  readonly queue: string
  readonly rules: QueueRules
  readonly post: Post<Destination>
  /** Takes the message out of the queue. Rejects if its channel has closed. */
  done(deliveryTag: number): Promise<void>
  /** Returns the message to the head of the queue. */
  back(deliveryTag: number): Promise<void>
}

export class RabbitmqMessage implements HeldMessage {
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  readonly #message: AsyncMessage
  readonly #origin: Origin
  /** Resolves when the message is acknowledged, or a copy has replaced it; undefined if neither was tried. */
  #settled: Promise<void> | undefined

  constructor(message: AsyncMessage, { id, key, payload, headers, attempt, sentAt }: ReceivedContent, origin: Origin) {
    this.id = id
    this.key = key
    this.payload = payload
    this.headers = headers
    this.attempt = attempt
    this.sentAt = sentAt
    this.leaseMs = origin.rules.leaseMs
    this.attemptMs = origin.rules.attemptMs
    this.#message = message
    this.#origin = origin
  }

  acknowledge(): Promise<void> {
    this.#settled = this.#origin.done(this.#message.deliveryTag)
    return this.#settled
  }

  /**
   * Returns the message to the head of its queue. After many returns, a copy takes the place of the message: RabbitMQ
   * counts the returns of a message, and finally makes it a dead letter. Up to version 4.2, RabbitMQ also counts the
   * returns of this method.
   */
  release(options: CallOptions): Promise<void> {
    if (returnsOf(this.#message) < MOST_RETURNS) return this.#origin.back(this.#message.deliveryTag)
    return this.#replace(this.#origin.queue, 0, { attempt: this.attempt }, options)
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    if (this.attempt >= this.#origin.rules.maxAttempts) return this.reject('attempts', error, options)
    return this.#replace(this.#origin.queue, delay, { attempt: this.attempt + 1, error }, options)
  }

  postpone(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#replace(this.#origin.queue, delay, { attempt: this.attempt, error }, options)
  }

  reject(death: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    const { queue, rules } = this.#origin
    const expiration = rules.deadKeepMs > LONGEST_EXPIRATION_MS ? undefined : `${Math.ceil(rules.deadKeepMs)}`
    return this.#replace(deadLettersOf(queue), 0, { death, error, expiration }, options)
  }

  /**
   * Does nothing, because RabbitMQ has no leases: as long as the connection lives, so does the right to the message.
   */
  async extend(): Promise<void> {}

  expired(): void {
    // Wait for a pending settlement, because another copy would deliver the message twice.
    const settled = this.#settled ?? this.retry(0, EXPIRED, {})
    settled
      .catch(() => this.#origin.back(this.#message.deliveryTag))
      // Ignore the failure: the channel has closed, so RabbitMQ has the message back already.
      .catch(() => undefined)
  }

  #replace(queue: string, delay: Millis, change: Continuation, options: CallOptions): Promise<void> {
    this.#settled = this.#copy(queue, delay, change, options)
    return this.#settled
  }

  /**
   * Sends a changed copy of the message, and then ends the original: RabbitMQ has the copy before it forgets the
   * message. After a crash in between, both are delivered.
   */
  async #copy(queue: string, delay: Millis, change: Continuation, options: CallOptions): Promise<void> {
    const { post } = this.#origin
    const place = { queue, delay }
    await post.send(place, continued(this.#message, this.id, change, post.addressOf(place)), options)
    await this.#origin.done(this.#message.deliveryTag)
  }
}
