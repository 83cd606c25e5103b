/** A message of a queue that a consumer has, and its settlement in Kafka. */

import { TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason, QueueRules } from '../../contract/contract.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import type { KafkaCluster } from './cluster.ts'
import type { Entry } from './queue-lane.ts'
import type { QueueLetter } from './queue-letter.ts'
import type { QueueReader } from './queue-reader.ts'

/** The parts of a consumer that its messages use. */
export interface DeliveryParts {
  readonly cluster: KafkaCluster
  readonly reader: QueueReader
  readonly rules: QueueRules
  /** Resolves when the consumer has left its group. */
  readonly ended: Promise<void>
  readonly signal: AbortSignal
  readonly bury: (entry: Entry, reason: DeathReason, error: Uint8Array, options: CallOptions) => Promise<unknown>
  /** Publishes the message for its next attempt. */
  readonly sendAgain: (entry: Entry, delay: Millis, options: CallOptions) => Promise<unknown>
}

const NO_ERROR = new Uint8Array(0)

export class KafkaDelivery implements HeldMessage {
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  readonly #entry: Entry
  readonly #parts: DeliveryParts
  #isSettling = false
  #isExpired = false

  constructor(entry: Entry, parts: DeliveryParts) {
    const { id, message }: QueueLetter = entry.letter
    this.id = id
    this.key = message.key
    this.payload = message.payload
    this.headers = message.headers
    this.attempt = entry.attempt
    this.sentAt = message.time
    this.leaseMs = parts.rules.leaseMs
    this.attemptMs = parts.rules.attemptMs
    this.#entry = entry
    this.#parts = parts
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#settle(() => this.#acknowledge(options))
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle(() => this.#retry(delay, error, options))
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle(() => this.#reject(reason, error, options))
  }

  #acknowledge(options: CallOptions): Promise<void> {
    const { cluster, reader } = this.#parts
    return cluster.wait(options, 'acknowledge a message', () => reader.finish(this.#entry))
  }

  async #retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    const { rules, reader, sendAgain } = this.#parts
    const entry = this.#entry
    // The message is done already, so only repeat the acknowledgement, whose answer may have been lost.
    if (entry.isDone) return this.#acknowledge(options)
    if (entry.attempt >= rules.maxAttempts) return this.#reject('attempts', error, options)
    if (rules.order === 'none') {
      await sendAgain(entry, delay, options)
      return this.#acknowledge(options)
    }
    reader.countFailure(entry)
    reader.offer(entry, delay)
  }

  async #reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    if (!this.#entry.isDone) await this.#parts.bury(this.#entry, reason, error, options)
    await this.#acknowledge(options)
  }

  async release(options: CallOptions): Promise<void> {
    const { signal, ended, cluster, reader } = this.#parts
    if (!signal.aborted) reader.offer(this.#entry, 0)
    else await cluster.wait(options, 'release a message', () => ended)
  }

  async postpone(delay: Millis): Promise<void> {
    this.#parts.reader.offer(this.#entry, delay)
  }

  async extend(): Promise<void> {}

  /** Gives the message to the worker again, because its handler did not settle it in time. Kafka knows no leases. */
  expired(): void {
    this.#isExpired = true
    if (!this.#isSettling) this.#deliverAgain()
  }

  /**
   * Settles the message. If the lease ends meanwhile, the worker gets the message again only if the settlement fails.
   */
  async #settle(settle: () => Promise<void>): Promise<void> {
    this.#isSettling = true
    try {
      await settle()
    } catch (error) {
      if (this.#isExpired) this.#deliverAgain()
      throw error
    } finally {
      this.#isSettling = false
    }
  }

  #deliverAgain(): void {
    if (this.#entry.lane.isLost) return
    this.#retry(0, NO_ERROR, {}).catch((error: unknown) => {
      if (error instanceof TroupeError && error.code === 'FENCED') return
      this.#parts.reader.offer(this.#entry, 1000)
    })
  }
}
