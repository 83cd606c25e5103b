/**
 * Publishes records to streams, over a channel for each stream.
 *
 * When a stream gets a new leader, RabbitMQ before 4.0 sends it the unconfirmed records again, numbered by their channel
 * instead of their stream (https://github.com/rabbitmq/rabbitmq-server/pull/12236). If the channel also has records of
 * other streams, its numbers are higher. The leader then takes the next records for repetitions, and confirms them
 * without storing them.
 */

import type { CallOptions } from '../../contract/contract.ts'
import { type Letter, type PublisherParts, RabbitmqPublisher, type Resend } from './publisher.ts'

/**
 * The number of channels from which on those without messages are closed. By default, RabbitMQ allows 2047 in a
 * connection.
 */
const MANY = 1000

export class StreamPublishers implements Pick<RabbitmqPublisher, 'send' | 'settled'> {
  readonly #parts: PublisherParts
  /** The publishers by the names of their streams. */
  readonly #publishers = new Map<string, RabbitmqPublisher>()

  constructor(parts: PublisherParts) {
    this.#parts = parts
  }

  send(letter: Letter, options: CallOptions, resend: Resend): Promise<void> {
    const stream = letter.envelope.routingKey
    const publisher = this.#publishers.get(stream) ?? this.#add(stream)
    return publisher.send(letter, options, (left) => {
      // The stream is gone. A new one counts its records anew, so it also needs a new channel.
      if (this.#publishers.get(stream) === publisher) this.#publishers.delete(stream)
      void publisher.settled().then(() => publisher.end())
      return resend(left)
    })
  }

  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#publishers.values(), (publisher) => publisher.settled()))
  }

  #add(stream: string): RabbitmqPublisher {
    if (this.#publishers.size >= MANY) this.#endIdle()
    const publisher = new RabbitmqPublisher(this.#parts, () => undefined)
    this.#publishers.set(stream, publisher)
    return publisher
  }

  #endIdle(): void {
    for (const [stream, publisher] of this.#publishers) {
      if (!publisher.isIdle) continue
      publisher.end()
      this.#publishers.delete(stream)
    }
  }
}
