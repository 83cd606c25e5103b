/** Reads and settles the messages that SQS has given to a consumer of this program. */

import { performance } from 'node:perf_hooks'
import type { Message } from '@aws-sdk/client-sqs'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import type { CallOptions, DeathReason } from '../../contract/contract.ts'
import type { HeldMessage, MessageOutcome, Settler } from '../shared/queue/delivery.ts'
import type { JsonValues } from '../shared/value/json-value.ts'
import type { MessageBatches } from './batches.ts'
import { LONGEST_LEASE_MS, type SqsQueue } from './catalog.ts'
import { type Attributes, attributesOfCopy, decodeMessage, originalOf } from './message-format.ts'

/** The most attributes of a message. */
const MOST_ATTRIBUTES = 10

export interface SqsMessage extends HeldMessage {
  readonly original: Message
  readonly queue: SqsQueue
  /** The attempts that SQS does not know of, because the message is a copy. */
  readonly earlier: number
  /** When SQS was asked for the message. This and the next time are those of `performance.now()`. */
  readonly askedAt: Millis
  leaseEnd: Millis
  revoke: ((reason: Error) => void) | undefined
}

export function sqsMessage(original: Message, queue: SqsQueue, json: JsonValues, askedAt: Millis): SqsMessage {
  const { MessageId = '', Attributes = {} } = original
  const first = originalOf(original)
  const id = first?.id ?? MessageId
  const earlier = first?.queue === queue.name ? first.attempts : 0
  const { key, payload, headers } = decodeMessage(original, json)
  const { leaseMs, attemptMs } = queue.rules
  const attempt = earlier + Number(Attributes.ApproximateReceiveCount ?? 1)
  const sentAt = first?.sentAt ?? Number(Attributes.SentTimestamp ?? 0)
  const leaseEnd = Number.POSITIVE_INFINITY
  return {
    id,
    key,
    payload,
    headers,
    attempt,
    sentAt,
    leaseMs,
    attemptMs,
    original,
    queue,
    earlier,
    askedAt,
    leaseEnd,
    revoke: undefined,
  }
}

export class SqsSettler implements Settler<SqsMessage, never> {
  readonly supports: readonly never[] = []
  readonly #batches: MessageBatches
  readonly #changed: () => void

  /** @param changed called when this program may have room for another message */
  constructor(batches: MessageBatches, changed: () => void) {
    this.#batches = batches
    this.#changed = changed
  }

  async settle(message: SqsMessage, outcome: MessageOutcome<never>, options: CallOptions): Promise<void> {
    if (outcome.type === 'extend') return this.#extend(message, outcome.lease, options)
    try {
      if (outcome.type === 'release') await this.#release(message, options)
      else if (outcome.type === 'reject') await this.#bury(message, outcome.reason, options)
      else if (outcome.type === 'acknowledge') await this.#remove(message, options)
      else if (message.earlier > 0 && message.attempt >= message.queue.rules.maxAttempts)
        await this.#bury(message, 'attempts', options)
      else await this.#hide(message, Math.min(outcome.delay, timeLeft(message)), options)
    } finally {
      this.#changed()
    }
  }

  expired(): void {
    this.#changed()
  }

  /** Extends the lease. If SQS refuses, the handler is told at once, while it still has some of its lease. */
  async #extend(message: SqsMessage, lease: Millis, options: CallOptions): Promise<void> {
    try {
      if (lease > timeLeft(message)) throw lost(message.id, 'SQS lets a worker keep a message for 12 hours at most')
      const from = performance.now()
      await this.#hide(message, lease, options)
      message.leaseEnd = from + lease
    } catch (error) {
      if (isTroupeError(error, 'LEASE_LOST')) message.revoke?.(error)
      else if (isTroupeError(error, 'FENCED', 'INTERNAL')) message.revoke?.(lost(message.id, error.message, error))
      throw error
    }
  }

  /**
   * Hides a message from other consumers for a time. The request is repeated only until the lease ends: a later one
   * could take the message away from the next worker.
   */
  #hide({ original, queue, leaseEnd }: SqsMessage, duration: Millis, options: CallOptions): Promise<unknown> {
    const body = { ReceiptHandle: original.ReceiptHandle ?? '', VisibilityTimeout: Math.ceil(duration / 1000) }
    const timeout = Math.max(0, Math.min(options.timeout ?? DEFAULT_TIMEOUT_MS, leaseEnd - performance.now()))
    return this.#batches.hiding.add(queue.url, { body, bytes: 0, group: undefined }, { ...options, timeout })
  }

  /**
   * Returns a message. SQS counts each receipt as an attempt, so a copy takes the place of the message, unless later
   * messages of its key would overtake the copy, or SQS refuses it.
   */
  async #release(message: SqsMessage, options: CallOptions): Promise<unknown> {
    const { id, sentAt, attempt, key, original, queue } = message
    const attributes = attributesOfCopy(original, { id, sentAt, attempts: attempt - 1, queue: queue.name })
    const mayCopy = (!queue.isFifo || key === '') && Object.keys(attributes).length <= MOST_ATTRIBUTES
    const [copy] = mayCopy ? await Promise.allSettled([this.#copy(message, queue.url, attributes, options)]) : []
    return copy?.status === 'fulfilled' ? this.#remove(message, options) : this.#hide(message, 0, options)
  }

  /** Moves a message to the queue of the dead letters. */
  async #bury(message: SqsMessage, reason: DeathReason, options: CallOptions): Promise<void> {
    const { original } = message
    const first = originalOf(original)
    // A message that returns from the dead letters begins its attempts anew.
    const { MessageAttributes = {} } =
      first === undefined ? original : { MessageAttributes: attributesOfCopy(original, { ...first, attempts: 0 }) }
    const death = { 'troupe-death': { DataType: 'String', StringValue: reason } }
    const isFull = Object.keys(MessageAttributes).length >= MOST_ATTRIBUTES
    await this.#copy(message, message.queue.deadUrl, { ...MessageAttributes, ...(!isFull && death) }, options)
    await this.#remove(message, options)
  }

  #remove({ original, queue }: SqsMessage, options: CallOptions): Promise<unknown> {
    const body = { ReceiptHandle: original.ReceiptHandle ?? '' }
    return this.#batches.removing.add(queue.url, { body, bytes: 0, group: undefined }, options)
  }

  #copy({ original, queue }: SqsMessage, url: string, attributes: Attributes, options: CallOptions): Promise<unknown> {
    const { MessageId = '', Body = '', Attributes = {} } = original
    const body = {
      MessageBody: Body,
      MessageAttributes: attributes,
      MessageGroupId: Attributes.MessageGroupId,
      ...(queue.isFifo && { MessageDeduplicationId: MessageId }),
    }
    // Count the length of the JSON, which is never less than what SQS counts.
    const entry = { body, bytes: Buffer.byteLength(JSON.stringify(body)), group: undefined }
    return this.#batches.sending.add(url, entry, options)
  }
}

/** How much longer SQS lets this program keep the message. */
function timeLeft({ askedAt }: SqsMessage): Millis {
  return Math.max(0, askedAt + LONGEST_LEASE_MS - 1000 - performance.now())
}

function lost(id: string, why: string, cause?: unknown): TroupeError {
  return new TroupeError('LEASE_LOST', `the lease of message ${id} is over (${why}): stop working on the message`, {
    cause,
  })
}
