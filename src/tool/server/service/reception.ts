/** Settles the messages that clients have received. */

import type { AcknowledgeOptions, ReceivedMessage } from '../../../api/message/queue/troupe-queue.ts'
import { isKeyConflict } from '../../../api/message/settlement.ts'
import { defined } from '../../../base/argument.ts'
import { RETRY_HEADER } from '../../../base/binary/headers.ts'
import { checkedDuration } from '../../../base/duration.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { backoffOf } from '../../../contract/convention/attempts.ts'
import { fromJson } from '../schema/json-value.ts'
import type { Held, Settlement } from './holdings.ts'
import { addChanges } from './transaction.ts'

/**
 * How much longer than its client the server holds a message, so that it can report the failed attempt. A lease that
 * ends in the server gives the message back without counting the attempt.
 */
const GRACE_MS: Millis = 2_000

/** How long an acknowledgement waits for keys that a transaction holds, and how often it tries. */
const CONFLICT_MS: Millis = 1_000
const RETRY_DELAY_MS: Millis = 50

/** Errors of attempts are plain objects, because the stack of an `Error` would show the frames of this server. */
const EXPIRED = {
  name: 'TroupeError',
  code: 'LEASE_LOST',
  message: 'the HTTP client did not settle the message within its lease',
}

/** The consumer through which a message has come. */
export interface Holder {
  /** Takes no more messages. */
  drain(): Promise<void>
  /** Called when the client no longer has the message, perhaps repeatedly. */
  leave(message: ReceivedMessage<unknown>): void
}

/** A message that a client of the HTTP API has received and not settled. */
export class ClientMessage implements Held {
  readonly place: string
  readonly message: ReceivedMessage<unknown>
  readonly #ports: TimePorts
  readonly #holder: Holder

  constructor(place: string, message: ReceivedMessage<unknown>, ports: TimePorts, holder: Holder) {
    this.#ports = ports
    this.place = place
    this.message = message
    this.#holder = holder
    message.signal.addEventListener('abort', () => void this.#abandon(async () => {}), { once: true })
  }

  get lost(): AbortSignal {
    return this.message.signal
  }

  /** Begins the client's lease. Returns false if the message is gone, as after a purge. */
  async lease(duration: Millis): Promise<boolean> {
    try {
      await this.message.extend(duration + GRACE_MS)
      return true
    } catch (error) {
      if (!isTroupeError(error, 'FENCED', 'LEASE_LOST')) throw error
      await this.#abandon(async () => {})
      return false
    }
  }

  release(): Promise<void> {
    return this.#abandon(() => this.message.release())
  }

  /** Counts the attempt as failed. Otherwise a message that crashes its receivers would never become a dead letter. */
  expire(): Promise<void> {
    const { headers, attempt } = this.message
    return this.#abandon(() => this.message.retry(EXPIRED, { delay: backoffOf(headers[RETRY_HEADER], attempt) ?? 0 }))
  }

  async settle(settlement: Omit<Settlement, 'receipt'>): Promise<Millis> {
    const { outcome, delay, lease, progress } = settlement
    const { message } = this
    if (outcome === 'extend') {
      const leaseMs = checkedDuration('lease', lease, 1)
      if (progress !== undefined) await message.progress(fromJson(progress))
      await message.extend(leaseMs + GRACE_MS)
      return leaseMs
    }
    const reason = settlement.error ?? 'the client gave no reason'
    const error = typeof reason === 'string' ? { message: reason } : reason
    if (outcome === 'release') void this.#holder.drain()
    if (outcome === 'acknowledge') await this.#acknowledge(settlement)
    else if (outcome === 'release') await message.release()
    else if (outcome === 'reject') await message.reject(error)
    else await message.retry(error, defined({ delay }))
    this.#holder.leave(message)
    return 0
  }

  /** Drains the consumer first, because the message must go to another worker. */
  async #abandon(settle: () => Promise<void>): Promise<void> {
    void this.#holder.drain()
    await settle().finally(() => this.#holder.leave(this.message))
  }

  /** The changes have no conditions, so a conflict comes from another transaction, and passes. */
  async #acknowledge({ result, keep, changes }: Omit<Settlement, 'receipt'>): Promise<void> {
    const effects: AcknowledgeOptions['effects'] = (context) => {
      if (changes !== undefined) addChanges(context, changes.plan, changes.datasets)
      if (result !== undefined) context.result(fromJson(result), defined({ retention: keep }))
    }
    const { clock } = this.#ports
    for (const end = clock.now() + CONFLICT_MS; ; await pause(this.#ports, RETRY_DELAY_MS)) {
      try {
        return await this.message.acknowledge({ effects })
      } catch (error) {
        if (!isKeyConflict(error) || clock.now() >= end) throw error
      }
    }
  }
}
