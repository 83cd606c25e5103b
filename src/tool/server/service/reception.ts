/** Takes messages of a queue for a client that settles them later. */

import { waitAtMost } from '../../../api/data/waiting.ts'
import type { AcknowledgeOptions, ReceivedMessage, TroupeQueue } from '../../../api/message/queue/troupe-queue.ts'
import type { QueueDefinition } from '../../../api/message/queue.ts'
import { isKeyConflict } from '../../../api/message/settlement.ts'
import { defined } from '../../../base/argument.ts'
import { RETRY_HEADER } from '../../../base/binary/headers.ts'
import { checkedDuration } from '../../../base/duration.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { allEnded } from '../../../call/steps.ts'
import { backoffOf } from '../../../contract/convention/attempts.ts'
import { fromJson } from '../schema/json-value.ts'
import { type Held, placeIn, type Settlement } from './holdings.ts'
import type { Services } from './services.ts'
import { addChanges } from './transaction.ts'

/** How long a request waits for further messages after the first one. */
const LINGER_MS: Millis = 20
/** How long the delivery of a waiting message may take, even if the client does not want to wait. */
const DELIVERY_MS: Millis = 1_000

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

type Next = IteratorResult<ReceivedMessage<unknown>, unknown>

export interface ReceptionOptions {
  readonly wait: Millis
  readonly limit: number
  readonly lease: Millis
  readonly consumer: string
  /** Aborts when the client that receives the messages hangs up. */
  readonly signal: AbortSignal
  /** Ends the wait. */
  readonly lasting: AbortSignal
}

/** A message that a client of the HTTP API has received and not settled. */
export class ClientMessage implements Held {
  readonly place: string
  readonly message: ReceivedMessage<unknown>
  readonly #ports: TimePorts
  readonly #over: () => void

  /** @param over called when the client no longer has the message, perhaps repeatedly */
  constructor(place: string, message: ReceivedMessage<unknown>, ports: TimePorts, over: () => void) {
    this.#ports = ports
    this.place = place
    this.message = message
    this.#over = over
    message.signal.addEventListener('abort', over, { once: true })
  }

  get lost(): AbortSignal {
    return this.message.signal
  }

  async release(): Promise<void> {
    await this.message.release().finally(this.#over)
  }

  /** Counts the attempt as failed. Otherwise a message that crashes its receivers would never become a dead letter. */
  async expire(): Promise<void> {
    const { headers, attempt } = this.message
    await this.message.retry(EXPIRED, { delay: backoffOf(headers[RETRY_HEADER], attempt) ?? 0 }).finally(this.#over)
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
    if (outcome === 'acknowledge') await this.#acknowledge(settlement)
    else if (outcome === 'release') await message.release()
    else if (outcome === 'reject') await message.reject(error)
    else await message.retry(error, defined({ delay }))
    this.#over()
    return 0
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

/**
 * Receives messages for a client. Returns an empty list if no message comes in time. Rejects with the signal's reason
 * when the client hangs up.
 */
export async function receiveMessages(
  { troupe, ports, namespace }: Pick<Services, 'troupe' | 'ports' | 'namespace'>,
  queue: QueueDefinition<unknown>,
  { wait, limit, lease, consumer, signal, lasting }: ReceptionOptions,
): Promise<readonly ClientMessage[]> {
  const draining = new AbortController()
  const source = troupe.queue(queue).receive({ prefetch: limit, consumer, draining: draining.signal })
  const messages = source[Symbol.asyncIterator]()
  const taken: ClientMessage[] = []
  const open = new Set<ReceivedMessage<unknown>>()
  // Leave the loop over the queue open: its end would give back the messages that the client still has.
  const close = (message: ReceivedMessage<unknown>): void => {
    if (open.delete(message) && open.size === 0) messages.return?.().catch(() => undefined)
  }
  try {
    let next = messages.next()
    while (taken.length < limit) {
      let result = await waitAtMost(ports, taken.length === 0 ? wait : LINGER_MS, next, lasting)
      if (result === undefined && taken.length === 0 && wait < DELIVERY_MS)
        result = await waitAtMost(ports, await deliveryTime(troupe.queue(queue), lasting), next, lasting)
      if (result === undefined || result.done === true) break
      const { value } = result
      open.add(value)
      taken.push(new ClientMessage(placeIn(namespace, 'queue', queue.name), value, ports, () => close(value)))
      next = messages.next()
    }
    draining.abort()
    giveBack(next, messages).catch(() => undefined)
    if (taken.length === 0 || signal.aborted) {
      await messages.return?.()
      signal.throwIfAborted()
      return []
    }
    await allEnded(taken.map(({ message }) => message.extend(lease + GRACE_MS)))
    return taken
  } catch (error) {
    await Promise.allSettled(taken.map((reception) => reception.release()))
    throw error
  }
}

/** Returns how much longer a short poll waits, so that it does not miss a message that is on its way. */
async function deliveryTime(queue: Pick<TroupeQueue<unknown>, 'stats'>, signal: AbortSignal): Promise<Millis> {
  const stats = await queue.stats({ signal, timeout: DELIVERY_MS }).catch(() => undefined)
  return stats !== undefined && stats.waiting > (stats.held ?? 0) && !stats.isPaused ? DELIVERY_MS : LINGER_MS
}

/** Gives back messages that were on their way when the request ended, so that other receivers get them at once. */
async function giveBack(next: Promise<Next>, messages: AsyncIterator<ReceivedMessage<unknown>>): Promise<void> {
  for (let result = await next; result.done !== true; result = await messages.next()) await result.value.release()
}
