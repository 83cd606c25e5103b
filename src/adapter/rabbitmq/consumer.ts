/** Fetches the messages of a queue for one consumer, over a channel of its own. */

import type { AsyncMessage, Channel } from 'rabbitmq-client'
import { Backoff } from '../../base/backoff.ts'
import { TurnoverMap } from '../../base/collection/turnover.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { ConsumeOptions, QueueRules } from '../../contract/contract.ts'
import { staleDelivery } from '../../contract/errors.ts'
import type { MessageFeed } from '../shared/queue/consumers.ts'
import { REAL_TIME } from '../shared/time.ts'
import { warn } from '../shared/warning.ts'
import { Acknowledgements } from './acknowledgements.ts'
import type { Envelopes } from './envelope.ts'
import { type Origin, type RabbitmqMessage, RabbitmqSettler } from './held-message.ts'
import { consumerEnd, PAUSES, type RabbitmqLink, type RabbitmqSession } from './link.ts'
import { denialOf } from './refusal.ts'
import type { Sender } from './sender.ts'
import type { Destination, QueueTopology } from './topology.ts'

/** How long a channel stays open after its consumer has ended, for messages that are being settled. */
const SETTLE_MS: Millis = 2000
/** The most messages that a consumer can have: the protocol has two bytes for their number. */
const MOST_PREFETCHED = 65_535
/** The codes of errors that do not pass by themselves. */
const FINAL = ['FORBIDDEN', 'CONFLICT', 'UNSUPPORTED', 'CLOSED'] as const

export interface ConsumerParts {
  readonly link: RabbitmqLink
  readonly topology: QueueTopology
  readonly sender: Sender<Destination>
  readonly envelopes: Envelopes
}

/** Consumes until the feed ends, also through outages of RabbitMQ. Rejects with errors that do not pass by themselves. */
export async function consume(
  parts: ConsumerParts,
  { queue, rules }: { readonly queue: string; readonly rules: QueueRules },
  { feed, options }: { readonly feed: MessageFeed; readonly options: ConsumeOptions },
): Promise<void> {
  const { signal } = feed
  const isOver = (): boolean => signal.aborted || options.draining?.aborted === true
  const backoff = new Backoff(PAUSES, REAL_TIME.random)
  let hasWarned = false
  while (!isOver()) {
    try {
      const session = await parts.link.lasting(signal)
      await parts.topology.create(session, { queue, delay: 0 })
      const channel = new ConsumerChannel(session, await session.channel(), { queue, rules, sender: parts.sender })
      backoff.reset()
      if ((await channel.serve(feed, parts.envelopes, options)) === 'idle') continue
    } catch (error) {
      const refusal = denialOf(error, `queue '${queue}'`) ?? error
      if (isTroupeError(refusal, ...FINAL)) throw refusal
      if (isTroupeError(refusal, 'OVERLOADED') && !hasWarned) {
        hasWarned = true
        warn('TROUPE_RABBITMQ', `a worker waits: ${refusal.message}`)
      }
    }
    if (!signal.aborted) {
      // Look for the queue again, because it may have been deleted.
      parts.topology.forget()
      await pauseUnlessAborted(REAL_TIME, backoff.next(), signal)
    }
  }
}

class ConsumerChannel implements Origin {
  readonly queue: string
  readonly rules: QueueRules
  readonly sender: Sender<Destination>
  readonly #channel: Channel
  readonly #acknowledgements: Acknowledgements
  readonly #settler = new RabbitmqSettler(this)
  /** The functions that revoke the messages which are not settled, in the order of their delivery tags. */
  readonly #held = new TurnoverMap<number, (reason: Error) => void>()
  #received = 0
  /** The first delivery tag that the client has dropped. A multiple acknowledgement must not cover it. */
  #missed = Number.POSITIVE_INFINITY
  #isOver = false
  #settled: (() => void) | undefined

  constructor(
    session: RabbitmqSession,
    channel: Channel,
    { queue, rules, sender }: Pick<Origin, 'queue' | 'rules' | 'sender'>,
  ) {
    this.#channel = channel
    this.#acknowledgements = new Acknowledgements({
      channel,
      oldestHeld: () => Math.min(this.#held[Symbol.iterator]().next().value?.[0] ?? this.#missed, this.#missed),
      gather: () => session.gather(),
    })
    this.queue = queue
    this.rules = rules
    this.sender = sender
  }

  /** Resolves when all messages are settled or revoked: after an error, at the end of the consumer, and when it is idle. */
  async serve(
    feed: MessageFeed,
    envelopes: Envelopes,
    { credit, draining }: ConsumeOptions,
  ): Promise<'ended' | 'idle'> {
    const channel = this.#channel
    const receive = (message: AsyncMessage): void => this.#receive(message, feed, envelopes)
    try {
      await channel.basicQos({ prefetchCount: Math.min(credit, MOST_PREFETCHED) })
      const { consumerTag } = await channel.basicConsume({ queue: this.queue }, receive)
      const cancel = (): void => void channel.basicCancel(consumerTag).catch(() => undefined)
      const leaves = [whenAborted(draining, cancel), whenAborted(feed.signal, cancel)]
      const end = await consumerEnd(channel, feed.signal, () => [this.#received, this.#held.size === 0])
      for (const leave of leaves) leave()
      if (feed.signal.aborted) await this.#settleAll()
      return end
    } finally {
      this.#isOver = true
      // Acknowledge first: after the revocation, one frame would acknowledge the revoked messages too.
      this.#acknowledgements.flush()
      this.#revoke()
      void channel.close()
    }
  }

  async done(deliveryTag: number): Promise<void> {
    this.#take(deliveryTag)
    await this.#acknowledgements.add(deliveryTag)
  }

  /**
   * Returns a message to its queue a moment later: a consumer that ends is cancelled in the same turn of the event
   * loop, and must not get its messages again.
   */
  async back(deliveryTag: number): Promise<void> {
    await Promise.resolve()
    this.#take(deliveryTag)
    this.#channel.basicNack({ deliveryTag, requeue: true })
  }

  #take(deliveryTag: number): void {
    if (!this.#held.delete(deliveryTag) || !this.#channel.active) throw staleDelivery(`${deliveryTag}`)
    if (this.#held.size === 0) this.#settled?.()
  }

  #receive(original: AsyncMessage, feed: MessageFeed, envelopes: Envelopes): void {
    // Leave this message alone: RabbitMQ gets it back when the channel has closed.
    if (this.#isOver) return
    const { deliveryTag } = original
    if (deliveryTag !== ++this.#received) this.#missed = Math.min(this.#missed, this.#received)
    this.#held.set(deliveryTag, () => undefined)
    const { id, key, payload, headers, attempt, sentAt } = envelopes.unpack(original)
    const { leaseMs, attemptMs } = this.rules
    const message = { id, key, payload, headers, attempt, sentAt, leaseMs, attemptMs, original, settled: undefined }
    this.#held.set(deliveryTag, feed.deliver<RabbitmqMessage>(message, this.#settler))
  }

  /** Waits until messages that are being sent again have left this queue. The consumer returns the others itself. */
  async #settleAll(): Promise<void> {
    if (this.#held.size === 0 || !this.#channel.active) return
    const late = new AbortController()
    const settled = new Promise<void>((resolve) => {
      this.#settled = resolve
      this.#channel.on('close', resolve)
    })
    await Promise.race([settled, pauseUnlessAborted(REAL_TIME, SETTLE_MS, late.signal)])
    late.abort()
  }

  #revoke(): void {
    const reason = new TroupeError(
      'LEASE_LOST',
      `the connection to RabbitMQ has ended, and the messages of '${this.queue}' go to others: stop handling them`,
    )
    for (const revoke of this.#held.values()) revoke(reason)
    this.#held.clear()
  }
}

/** Calls `run` when the signal aborts, or at once if it has aborted. Returns a function that takes this back. */
function whenAborted(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted === true) run()
  else signal?.addEventListener('abort', run, { once: true })
  return () => signal?.removeEventListener('abort', run)
}
