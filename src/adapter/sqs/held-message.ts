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
import { decodeMessage } from './message-format.ts'

/** The most attributes of a message. */
const MOST_ATTRIBUTES = 10

export interface SqsMessage extends HeldMessage {
  readonly original: Message
  readonly queue: SqsQueue
  /** When SQS was asked for the message. This and the next time are those of `performance.now()`. */
  readonly askedAt: Millis
  leaseEnd: Millis
  revoke: ((reason: Error) => void) | undefined
}

export function sqsMessage(original: Message, queue: SqsQueue, json: JsonValues, askedAt: Millis): SqsMessage {
  const { MessageId: id = '', Attributes = {} } = original
  const { key, payload, headers } = decodeMessage(original, json)
  const { leaseMs, attemptMs } = queue.rules
  const attempt = Number(Attributes.ApproximateReceiveCount ?? 1)
  const sentAt = Number(Attributes.SentTimestamp ?? 0)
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
      if (outcome.type === 'release') await this.#hide(message, 0, options)
      else if (outcome.type === 'retry') await this.#hide(message, Math.min(outcome.delay, timeLeft(message)), options)
      else {
        if (outcome.type === 'reject') await this.#bury(message, outcome.reason, options)
        const body = { ReceiptHandle: message.original.ReceiptHandle ?? '' }
        await this.#batches.removing.add(message.queue.url, { body, bytes: 0, group: undefined }, options)
      }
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

  /** Copies a message to the queue of the dead letters. */
  #bury({ original, queue }: SqsMessage, reason: DeathReason, options: CallOptions): Promise<unknown> {
    const { MessageId = '', Body = '', MessageAttributes = {}, Attributes = {} } = original
    const death = { 'troupe-death': { DataType: 'String', StringValue: reason } }
    const isFull = Object.keys(MessageAttributes).length >= MOST_ATTRIBUTES
    const body = {
      MessageBody: Body,
      MessageAttributes: isFull ? MessageAttributes : { ...MessageAttributes, ...death },
      ...(queue.isFifo && { MessageGroupId: Attributes.MessageGroupId, MessageDeduplicationId: MessageId }),
    }
    // Count the length of the JSON, which is never less than what SQS counts.
    const entry = { body, bytes: Buffer.byteLength(JSON.stringify(body)), group: undefined }
    return this.#batches.sending.add(queue.deadUrl, entry, options)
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
