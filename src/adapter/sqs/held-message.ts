/** A message that SQS has given to a consumer of this program. */

import { performance } from 'node:perf_hooks'
import type { Message } from '@aws-sdk/client-sqs'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason } from '../../contract/contract.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import type { JsonValues } from '../shared/value/json-value.ts'
import { LONGEST_LEASE_MS, type SqsQueue } from './catalog.ts'
import { decodeMessage } from './message-format.ts'

/** The requests that change a message at SQS. */
export interface MessageCalls {
  readonly json: JsonValues
  remove(handle: string, options: CallOptions): Promise<void>
  /** Hides a message from other consumers for this number of seconds. */
  hide(handle: string, seconds: number, options: CallOptions): Promise<void>
  /** Copies a message to the queue of the dead letters. */
  bury(message: Message, reason: DeathReason, options: CallOptions): Promise<void>
  /** Called when this program may have room for another message. */
  changed(): void
}

export class SqsMessage implements HeldMessage {
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  revoke: (reason: Error) => void = () => undefined
  /** The time of `performance.now()` at which the lease ends. */
  leaseEnd: Millis = Number.POSITIVE_INFINITY
  readonly #message: Message
  readonly #calls: MessageCalls
  readonly #takenAt: Millis

  /**
   * Creates the handle of a received message.
   *
   * @param takenAt when SQS was asked for the message, by `performance.now()`
   */
  constructor(message: Message, { rules }: SqsQueue, calls: MessageCalls, takenAt: Millis) {
    const { MessageId = '', Attributes = {} } = message
    const { key, payload, headers } = decodeMessage(message, calls.json)
    this.id = MessageId
    this.key = key
    this.payload = payload
    this.headers = headers
    this.attempt = Number(Attributes.ApproximateReceiveCount ?? 1)
    this.sentAt = Number(Attributes.SentTimestamp ?? 0)
    this.leaseMs = rules.leaseMs
    this.attemptMs = rules.attemptMs
    this.#message = message
    this.#calls = calls
    this.#takenAt = takenAt
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#settle(this.#calls.remove(this.#handle, options))
  }

  retry(delay: Millis, _error: Uint8Array, options: CallOptions): Promise<void> {
    const seconds = Math.ceil(Math.min(delay, this.#leftMs) / 1000)
    return this.#settle(this.#calls.hide(this.#handle, seconds, this.#withinLease(options)))
  }

  reject(reason: DeathReason, _error: Uint8Array, options: CallOptions): Promise<void> {
    const buried = this.#calls.bury(this.#message, reason, options)
    return this.#settle(buried.then(() => this.#calls.remove(this.#handle, options)))
  }

  release(options: CallOptions): Promise<void> {
    return this.#settle(this.#calls.hide(this.#handle, 0, this.#withinLease(options)))
  }

  /** Extends the lease. If SQS refuses, the handler is told at once, while it still has some of its lease. */
  async extend(lease: Millis, options: CallOptions): Promise<void> {
    try {
      if (lease > this.#leftMs) throw lost(this.id, 'SQS lets a worker keep a message for 12 hours at most')
      const from = performance.now()
      await this.#calls.hide(this.#handle, Math.ceil(lease / 1000), this.#withinLease(options))
      this.leaseEnd = from + lease
    } catch (error) {
      if (isTroupeError(error, 'LEASE_LOST')) this.revoke(error)
      else if (isTroupeError(error, 'FENCED', 'INTERNAL')) this.revoke(lost(this.id, error.message, error))
      throw error
    }
  }

  expired(): void {
    this.#calls.changed()
  }

  get #handle(): string {
    return this.#message.ReceiptHandle ?? ''
  }

  /** How much longer SQS lets this program keep the message. */
  get #leftMs(): Millis {
    return Math.max(0, this.#takenAt + LONGEST_LEASE_MS - 1000 - performance.now())
  }

  /**
   * Ends the repetitions of a request with the lease: a later one could take the message away from the next worker.
   */
  #withinLease({ timeout = DEFAULT_TIMEOUT_MS, ...options }: CallOptions): CallOptions {
    return { ...options, timeout: Math.max(0, Math.min(timeout, this.leaseEnd - performance.now())) }
  }

  async #settle(settled: Promise<void>): Promise<void> {
    try {
      await settled
    } finally {
      this.#calls.changed()
    }
  }
}

function lost(id: string, why: string, cause?: unknown): TroupeError {
  return new TroupeError('LEASE_LOST', `the lease of message ${id} is over (${why}): stop working on the message`, {
    cause,
  })
}
