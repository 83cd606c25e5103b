/** Settles the messages that RabbitMQ has given to a worker. */

import type { AsyncMessage } from 'rabbitmq-client'
import { MAX_ATTEMPTS_HEADER } from '../../base/binary/headers.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, QueueRules } from '../../contract/contract.ts'
import { maxAttemptsOf } from '../../contract/convention/attempts.ts'
import { keptFor } from '../../contract/convention/retention.ts'
import type { HeldMessage, MessageOutcome, Settler } from '../shared/queue/delivery.ts'
import { type Continuation, continued, returnsOf } from './envelope.ts'
import type { Sender } from './sender.ts'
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
  readonly sender: Sender<Destination>
  /** Takes the message out of the queue. Rejects if its channel has closed. */
  done(deliveryTag: number): Promise<void>
  /** Returns the message to the head of the queue. */
  back(deliveryTag: number): Promise<void>
}

export interface RabbitmqMessage extends HeldMessage {
  readonly original: AsyncMessage
  /** Resolves when the message is acknowledged, or a copy has replaced it; undefined if neither was tried. */
  settled: Promise<void> | undefined
}

export class RabbitmqSettler implements Settler<RabbitmqMessage, 'postpone'> {
  readonly supports = ['postpone'] as const
  readonly #origin: Origin

  constructor(origin: Origin) {
    this.#origin = origin
  }

  settle(message: RabbitmqMessage, outcome: MessageOutcome<'postpone'>, options: CallOptions): Promise<void> {
    const { original } = message
    // RabbitMQ has no leases: as long as the connection lives, so does the right to the message.
    if (outcome.type === 'extend') return Promise.resolve()
    // After many returns, a copy takes the place of the message: RabbitMQ counts the returns of a message, and finally
    // makes it a dead letter. Up to version 4.2, RabbitMQ also counts releases.
    if (outcome.type === 'release' && returnsOf(original) < MOST_RETURNS)
      message.settled = this.#origin.back(original.deliveryTag)
    else if (outcome.type === 'acknowledge') message.settled = this.#origin.done(original.deliveryTag)
    else message.settled = this.#replace(message, outcome, options)
    return message.settled
  }

  expired(message: RabbitmqMessage): void {
    // Wait for a pending settlement, because another copy would deliver the message twice.
    const settled = message.settled ?? this.settle(message, { type: 'retry', delay: 0, error: EXPIRED }, {})
    settled
      .catch(() => this.#origin.back(message.original.deliveryTag))
      // Ignore the failure: the channel has closed, so RabbitMQ has the message back already.
      .catch(() => undefined)
  }

  /**
   * Sends a changed copy of the message, and then ends the original: RabbitMQ has the copy before it forgets the
   * message. After a crash in between, both are delivered.
   */
  async #replace(message: RabbitmqMessage, outcome: Replacement, options: CallOptions): Promise<void> {
    const { id, original } = message
    const { sender } = this.#origin
    const [target, change] = copyOf(this.#origin, message, outcome)
    await sender.send(target, continued(original, id, change, sender.addressOf(target)), options)
    await this.#origin.done(original.deliveryTag)
  }
}

type Replacement = Exclude<MessageOutcome<'postpone'>, { type: 'acknowledge' | 'extend' }>

/** Returns the destination of a message's copy, and how the copy differs. */
function copyOf(
  { queue, rules }: Origin,
  { attempt, headers }: RabbitmqMessage,
  outcome: Replacement,
): readonly [Destination, Continuation] {
  if (outcome.type === 'release') return [{ queue, delay: 0 }, { attempt }]
  const { type, error } = outcome
  if (
    type === 'postpone' ||
    (type === 'retry' && attempt < maxAttemptsOf(headers[MAX_ATTEMPTS_HEADER], rules.maxAttempts))
  ) {
    const next = type === 'retry' ? attempt + 1 : attempt
    return [
      { queue, delay: outcome.delay },
      { attempt: next, error },
    ]
  }
  const keepMs = keptFor('deadKeepMs', rules.deadKeepMs)
  const expiration = keepMs > LONGEST_EXPIRATION_MS ? undefined : `${Math.ceil(keepMs)}`
  const change: Continuation = { death: type === 'reject' ? outcome.reason : 'attempts', error, expiration }
  return [{ queue: deadLettersOf(queue), delay: 0 }, change]
}
