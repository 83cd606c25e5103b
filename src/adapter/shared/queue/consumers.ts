/** The consumers of a broker: each passes on the messages that its driver fetches, as many as its credit allows. */

import { performance } from 'node:perf_hooks'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { Feed } from '../../../call/feed.ts'
import type { ConsumeOptions, Delivery } from '../../../contract/contract.ts'
import { closed } from '../../../contract/errors.ts'
import { PendingCalls } from '../pending-calls.ts'
import { BrokerDelivery, type DeliveryOwner, type HeldMessage } from './delivery.ts'

/** How long a consumer that ends tries to return its messages to the message broker. */
const RETURN_MS: Millis = 2000

/** A consumer, as the code that fetches its messages from the broker sees it. */
export interface MessageFeed {
  /** Aborts when the consumer ends. Its messages then go back to the broker. */
  readonly signal: AbortSignal
  /** How many more messages the consumer can take now. */
  readonly room: number
  /** Resolves with `room` as soon as the consumer can take a message. Rejects when `signal` aborts. */
  whenRoom(): Promise<number>
  /**
   * Passes on a message.
   *
   * @param takenAt the time of `performance.now()` before the broker was asked for it. The lease is counted from there.
   * @returns revokes the message, with the reason that its handler sees. Does nothing once the message is settled.
   */
  deliver(message: HeldMessage, takenAt?: Millis): (reason: Error) => void
}

/**
 * Fetches messages for a consumer until `feed.signal` aborts, also through outages of the broker. If this function
 * rejects, the consumer ends with that error.
 */
export type Feeding = (feed: MessageFeed) => Promise<void>

export class Consumers {
  readonly #open = new Set<BrokerConsumer>()
  #isClosed = false

  consume(options: ConsumeOptions, run: Feeding): AsyncIterable<Delivery> {
    return {
      [Symbol.asyncIterator]: () => {
        const consumer: BrokerConsumer = new BrokerConsumer(options, run, {
          begun: () => {
            if (this.#isClosed) throw closed()
            this.#open.add(consumer)
          },
          ended: () => this.#open.delete(consumer),
        })
        return consumer
      },
    }
  }

  /** Ends all consumers with `CLOSED`, and resolves when their messages are back at the broker. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(Array.from(this.#open, (consumer) => consumer.fail(closed())))
  }
}

interface Owner {
  begun(): void
  ended(): void
}

class BrokerConsumer implements AsyncIterator<Delivery, undefined>, MessageFeed, DeliveryOwner {
  readonly #options: ConsumeOptions
  readonly #run: Feeding
  readonly #owner: Owner
  readonly #held = new PendingCalls<BrokerDelivery>({ late: (delivery) => delivery.expire(), isExact: true })
  readonly #ending = new AbortController()
  readonly #feed = new Feed<Delivery>({
    begin: () => this.#begin(),
    end: () => this.#finish(),
  })
  readonly #aborted = (): void => void this.fail(this.#options.signal?.reason)
  #waiting: ((room: number) => void)[] = []
  #returned: Promise<unknown> = Promise.resolve()

  constructor(options: ConsumeOptions, run: Feeding, owner: Owner) {
    this.#options = options
    this.#run = run
    this.#owner = owner
  }

  get signal(): AbortSignal {
    return this.#ending.signal
  }

  get room(): number {
    return this.#options.draining?.aborted === true ? 0 : Math.max(0, this.#options.credit - this.#held.size)
  }

  whenRoom(): Promise<number> {
    const { signal } = this.#ending
    if (signal.aborted) return Promise.reject(signal.reason)
    const { room } = this
    if (room > 0) return Promise.resolve(room)
    return new Promise((resolve, reject) => {
      const ended = (): void => reject(signal.reason)
      signal.addEventListener('abort', ended, { once: true })
      this.#waiting.push((free) => {
        signal.removeEventListener('abort', ended)
        resolve(free)
      })
    })
  }

  deliver(message: HeldMessage, takenAt: Millis = performance.now()): (reason: Error) => void {
    const delivery = new BrokerDelivery(message, takenAt, this)
    if (this.#ending.signal.aborted) {
      this.#returned = Promise.all([this.#returned, giveBack(delivery)])
      return () => undefined
    }
    this.#held.add(delivery)
    this.#feed.push(delivery)
    return (reason) => delivery.lose(reason)
  }

  extended(delivery: BrokerDelivery): void {
    this.#held.add(delivery)
  }

  ended(delivery: BrokerDelivery): void {
    this.#held.delete(delivery)
    this.#wake()
  }

  next(): Promise<IteratorResult<Delivery, undefined>> {
    return this.#feed.next()
  }

  poll(): Delivery | undefined {
    return this.#feed.poll()
  }

  /** Resolves when the messages of this consumer are back at the broker, or when that has failed. */
  async return(): Promise<IteratorResult<Delivery, undefined>> {
    const end = await this.#feed.return()
    await this.#returned
    return end
  }

  /** Ends the consumer with an error, which `next` gets. Resolves like `return`. */
  async fail(error: unknown): Promise<void> {
    this.#feed.fail(error)
    await this.#returned
  }

  #begin(): void {
    const { signal } = this.#options
    signal?.throwIfAborted()
    this.#owner.begun()
    signal?.addEventListener('abort', this.#aborted, { once: true })
    void this.#supply()
  }

  async #supply(): Promise<void> {
    try {
      await this.#run(this)
    } catch (error) {
      if (!this.#ending.signal.aborted) await this.fail(error)
    }
  }

  #finish(): void {
    this.#options.signal?.removeEventListener('abort', this.#aborted)
    this.#returned = Promise.all(Array.from(this.#held, giveBack))
    this.#held.stop()
    this.#ending.abort(
      new TroupeError('LEASE_LOST', 'the consumer has ended, and its messages go to other workers: stop handling them'),
    )
    void this.#returned.then(() => this.#owner.ended())
  }

  #wake(): void {
    if (this.#waiting.length === 0) return
    const { room } = this
    if (room === 0) return
    for (const wake of this.#waiting.splice(0)) wake(room)
  }
}

/**
 * Returns a message to the broker, and tells its handler. If the broker cannot be told, the message comes back when its
 * lease ends.
 */
async function giveBack(delivery: BrokerDelivery): Promise<void> {
  const released = delivery.release({ timeout: RETURN_MS }).catch(() => undefined)
  delivery.lose(new TroupeError('LEASE_LOST', `the consumer of message ${delivery.id} has ended: stop working on it`))
  await released
}
