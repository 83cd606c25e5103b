/** A message that NATS has given to a worker. */

import type { Msg } from '@nats-io/transport-node'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason } from '../../contract/contract.ts'
import { staleDelivery } from '../../contract/errors.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import type { NatsClient } from './client.ts'
import { pause } from './deadline.ts'
import { ID, readHeaders, readKey, SENT } from './headers.ts'
import type { Payloads } from './payloads.ts'
import type { QueuePlace } from './queue-catalog.ts'
import type { Returns } from './returns.ts'

const encoder = new TextEncoder()
const ACKNOWLEDGED = encoder.encode('+ACK')
const FAILED = encoder.encode('-NAK')
const TERMINATED = encoder.encode('+TERM')
const WORKING = encoder.encode('+WPI')
const PAUSE_MS: Millis = 100

/** Makes a message a dead letter. Resolves when the dead letter is stored. */
export type Bury = (message: NatsMessage, reason: DeathReason, error: Uint8Array, options: CallOptions) => Promise<void>

/** The facts that the server tells about a message that it delivers. */
export interface Origin {
  /** How often the server has delivered the message. */
  readonly deliveries: number
  /** The position of the message in its stream. */
  readonly sequence: string
  /** The number of this delivery among those of its consumer, from 1. */
  readonly number: number
  readonly time: WallMillis
  /** How many messages follow this one for the same consumer. */
  readonly pending: number
}

/** A message as it has come from the server. */
export interface Taken {
  readonly message: Msg
  readonly origin: Origin
  readonly place: QueuePlace
  /** A time of `performance.now()` at which the lease had not begun yet. */
  readonly takenAt: Millis
  /** How many deliveries were no attempts, because a worker gave the message back. */
  readonly returns: number
}

/** The parts of the driver that all messages share. */
export interface MessageParts {
  readonly client: NatsClient
  readonly bury: Bury
  readonly returned: Returns
  readonly payloads: Payloads
}

export class NatsMessage implements HeldMessage {
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  readonly place: QueuePlace
  /** The position of the message in its stream. */
  readonly sequence: string
  /** The message as it has come from the server. */
  readonly original: Msg
  readonly #client: NatsClient
  readonly #bury: Bury
  readonly #returned: Returns
  /** How many deliveries were no attempts, because a worker gave the message back. */
  readonly #returns: number
  readonly #reply: string
  #leaseEnd: Millis

  constructor({ message, origin, place, takenAt, returns }: Taken, { client, bury, returned, payloads }: MessageParts) {
    const { reply = '', headers } = message
    const { deliveries, sequence, time } = origin
    const { leaseMs, attemptMs } = place.rules
    this.id = headers?.get(ID) || sequence
    this.key = readKey(headers)
    this.payload = payloads.read(message)
    this.headers = readHeaders(headers)
    // A consumer that was created again counts from 1.
    this.attempt = Math.max(1, deliveries - returns)
    this.sentAt = Number(headers?.get(SENT)) || time
    this.leaseMs = leaseMs
    this.attemptMs = attemptMs
    this.place = place
    this.sequence = sequence
    this.original = message
    this.#client = client
    this.#bury = bury
    this.#returned = returned
    this.#returns = returns
    this.#reply = reply
    this.#leaseEnd = takenAt + leaseMs
  }

  async acknowledge(options: CallOptions): Promise<void> {
    await this.#answer(ACKNOWLEDGED, options)
    this.#forgetReturns()
  }

  async retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    if (this.attempt >= this.place.rules.maxAttempts) return this.reject('attempts', error, options)
    await this.#answer(failedFor(delay), options)
  }

  async reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    await this.#bury(this, reason, error, options)
    await this.#answer(TERMINATED, options)
    this.#forgetReturns()
  }

  release(options: CallOptions): Promise<void> {
    return this.postpone(0, undefined, options)
  }

  async postpone(delay: Millis, _: unknown, options: CallOptions): Promise<void> {
    await this.#client.run(options, (deadline) =>
      this.#returned.set(this.place, this.sequence, this.#returns + 1, deadline),
    )
    await this.#answer(failedFor(delay), options)
  }

  async extend(lease: Millis, options: CallOptions): Promise<void> {
    const from = performance.now()
    await this.#answer(WORKING, options)
    this.#leaseEnd = from + lease
  }

  #forgetReturns(): void {
    if (this.#returns === 0) return
    const forgotten = this.#client.run({}, (deadline) => this.#returned.forget(this.place, this.sequence, deadline))
    forgotten.catch(() => undefined)
  }

  /**
   * Answers the server, but only while the lease lasts: the server would accept a late answer, too, although another
   * worker has the message by then.
   */
  #answer(payload: Uint8Array, options: CallOptions): Promise<void> {
    const left = this.#leaseEnd - performance.now()
    if (left <= 0) return Promise.reject(staleDelivery(this.id))
    const timeout = Math.min(left, options.timeout ?? Number.POSITIVE_INFINITY)
    // Send a `-NAK` only once: a second one could take the message away from the next worker.
    const effect = payload === ACKNOWLEDGED || payload === TERMINATED || payload === WORKING ? 'write-once' : 'write'
    return this.#client.run({ ...options, timeout }, async (deadline) => {
      const request = { subject: this.#reply, payload, effect } as const
      while ((await this.#client.request(request, deadline)) === undefined) {
        // Try again until the lease is over: the consumer has no leader, or is gone and will be created again.
        if (deadline.isOver) throw staleDelivery(this.id)
        await this.#client.until(deadline, (signal) => pause(PAUSE_MS, signal))
      }
    })
  }
}

function failedFor(delay: Millis): Uint8Array {
  return delay > 0 ? encoder.encode(`-NAK {"delay":${Math.round(delay * 1e6)}}`) : FAILED
}

/**
 * Reads the facts from the reply subject of a message:
 * `$JS.ACK.[DOMAIN.ACCOUNT.]STREAM.CONSUMER.ATTEMPT.SEQUENCE.DELIVERY.TIME.PENDING[.RANDOM]`.
 */
export function originOf({ reply = '' }: Msg): Origin {
  const parts = reply.split('.')
  const first = parts.length > 9 ? 6 : 4
  return {
    deliveries: Number(parts[first]),
    sequence: parts[first + 1] ?? '',
    number: Number(parts[first + 2]),
    time: Math.floor(Number(parts[first + 3]) / 1e6),
    pending: Number(parts[first + 4]),
  }
}
