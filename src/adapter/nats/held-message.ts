/** Reads and settles the messages that NATS has given to a worker. */

import { performance } from 'node:perf_hooks'
import type { Msg } from '@nats-io/transport-node'
import { MAX_ATTEMPTS_HEADER } from '../../base/binary/headers.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { CallOptions, DeathReason } from '../../contract/contract.ts'
import { maxAttemptsOf } from '../../contract/convention/attempts.ts'
import { staleDelivery } from '../../contract/errors.ts'
import type { HeldMessage, MessageOutcome, Settler } from '../shared/queue/delivery.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { JetStream } from './api.ts'
import { Deadline } from './client.ts'
import { ID, type Payloads, readHeaders, readKey, SENT } from './message-format.ts'
import { type QueueStream, WORKERS } from './queue-catalog.ts'
import { findMessage } from './streams.ts'

const encoder = new TextEncoder()
const ACKNOWLEDGED = encoder.encode('+ACK')
const FAILED = encoder.encode('-NAK')
const TERMINATED = encoder.encode('+TERM')
const WORKING = encoder.encode('+WPI')
const PAUSE_MS: Millis = 100
/** How long the question about a delivery may delay the next attempt to settle it. */
const CHECK_MS: Millis = 500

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

export interface NatsMessage extends HeldMessage {
  readonly target: QueueStream
  /** The message as it has come from the server, and its position in the stream. */
  readonly original: Msg
  readonly sequence: string
  /** How many deliveries were no attempts, because a worker gave the message back. */
  readonly returns: number
  /** The end of the lease, by `performance.now()`. */
  leaseEnd: Millis
}

/** A message as it has come from the server. */
export interface Taken extends Pick<NatsMessage, 'original' | 'target' | 'returns'> {
  readonly origin: Origin
  /** A time of `performance.now()` at which the lease had not begun yet. */
  readonly takenAt: Millis
}

export function natsMessage({ original, origin, target, takenAt, returns }: Taken, payloads: Payloads): NatsMessage {
  const { headers } = original
  const { leaseMs, attemptMs } = target.rules
  return {
    id: headers?.get(ID) || origin.sequence,
    key: readKey(headers),
    payload: payloads.read(original),
    headers: readHeaders(headers),
    // A consumer that was created again counts from 1.
    attempt: Math.max(1, origin.deliveries - returns),
    sentAt: Number(headers?.get(SENT)) || origin.time,
    leaseMs,
    attemptMs,
    target,
    original,
    sequence: origin.sequence,
    returns,
    leaseEnd: takenAt + leaseMs,
  }
}

/**
 * JetStream also counts the deliveries that are no attempts, because the worker gave the message back. So the stream
 * keeps the number of these returns in a small message of its own.
 */
export class NatsSettler implements Settler<NatsMessage, 'postpone'> {
  readonly supports = ['postpone'] as const
  readonly #api: JetStream
  readonly #bury: Bury

  constructor(api: JetStream, bury: Bury) {
    this.#api = api
    this.#bury = bury
  }

  async settle(message: NatsMessage, outcome: MessageOutcome<'postpone'>, options: CallOptions): Promise<void> {
    if (outcome.type === 'extend') {
      const from = performance.now()
      await this.#answer(message, WORKING, options)
      message.leaseEnd = from + outcome.lease
    } else if (outcome.type === 'release' || outcome.type === 'postpone') {
      await this.#api.client.run(options, (deadline) => this.#countReturn(message, deadline))
      await this.#answer(message, failedFor(outcome.type === 'release' ? 0 : outcome.delay), options)
    } else if (outcome.type === 'retry' && message.attempt < attemptsFor(message)) {
      await this.#answer(message, failedFor(outcome.delay), options)
    } else {
      const isDead = outcome.type !== 'acknowledge'
      if (isDead)
        await this.#bury(message, outcome.type === 'reject' ? outcome.reason : 'attempts', outcome.error, options)
      await this.#answer(message, isDead ? TERMINATED : ACKNOWLEDGED, options)
      if (message.returns > 0) this.#forgetReturns(message)
    }
  }

  /** Reads how often workers have given a message back. */
  async returnsOf({ stream, returned }: QueueStream, sequence: string, deadline: Deadline): Promise<number> {
    const found = await findMessage(this.#api, stream, { last_by_subj: `${returned}.${sequence}` }, deadline)
    return Number(found?.text ?? '') || 0
  }

  async #countReturn({ target, sequence, returns }: NatsMessage, deadline: Deadline): Promise<void> {
    const headers = this.#api.client.headers()
    // Let this message replace the earlier one of its subject, which has the former number.
    headers.set('Nats-Rollup', 'sub')
    const subject = `${target.returned}.${sequence}`
    await this.#api.store({ subject, payload: Buffer.from(`${returns + 1}`), headers, effect: 'write-once' }, deadline)
  }

  #forgetReturns({ target, sequence }: NatsMessage): void {
    const request = { filter: `${target.returned}.${sequence}` }
    const purged = this.#api.client.run({}, (deadline) =>
      this.#api.call(`STREAM.PURGE.${target.stream}`, request, deadline),
    )
    purged.catch(() => undefined)
  }

  /**
   * Answers the server, but only while the lease lasts: the server would accept a late answer, too, although another
   * worker has the message by then.
   */
  #answer(message: NatsMessage, payload: Uint8Array, options: CallOptions): Promise<void> {
    const { id, original, leaseEnd } = message
    const { client } = this.#api
    const left = leaseEnd - performance.now()
    if (left <= 0) return Promise.reject(staleDelivery(id))
    const timeout = Math.min(left, options.timeout ?? Number.POSITIVE_INFINITY)
    // Send a `-NAK` only once: a second one could take the message away from the next worker.
    const effect = payload === ACKNOWLEDGED || payload === TERMINATED || payload === WORKING ? 'write-once' : 'write'
    return client.run({ ...options, timeout }, async (deadline) => {
      const onSilence = (): Promise<void> => this.#checkDelivered(message, deadline)
      const request = { subject: original.reply ?? '', payload, effect, onSilence } as const
      while ((await client.request(request, deadline)) === undefined) {
        // Try again until the lease is over: the consumer has no leader, or is gone and will be created again.
        if (deadline.isOver) throw staleDelivery(id)
        await client.until(deadline, (signal) => pauseUnlessAborted(REAL_TIME, PAUSE_MS, signal))
      }
    })
  }

  /**
   * Ends the lease if the server has forgotten the delivery in a crash. It then ignores the acknowledgement, but still
   * confirms each extension. So the message would take up room in its worker for ever.
   */
  async #checkDelivered(message: NatsMessage, deadline: Deadline): Promise<void> {
    const brief = new Deadline({ timeout: Math.min(CHECK_MS, deadline.timeout) })
    const info = this.#api.call<Progress>(`CONSUMER.INFO.${message.target.stream}.${WORKERS}`, undefined, brief)
    const found = await info.catch(() => undefined)
    if (found === undefined || found.delivered.stream_seq >= Number(message.sequence)) return
    message.leaseEnd = 0
    deadline.lost = undefined
    throw staleDelivery(message.id)
  }
}

interface Progress {
  readonly delivered: { readonly stream_seq: number }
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

/** Returns how many attempts of a message may fail. */
export function attemptsFor({ headers, target }: NatsMessage): number {
  return maxAttemptsOf(headers[MAX_ATTEMPTS_HEADER], target.rules.maxAttempts)
}
