/** RabbitMQ, used with `rabbitmq-client` alone. */

import { Connection } from 'rabbitmq-client'
import { built } from '../harness/built.mjs'

const PREFETCH = 256

/** @param {string} address */
export async function driver(address) {
  return (await built('rabbitmq')).rabbitmq(address)
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const connection = new Connection(address)
  const publisher = connection.createPublisher({ confirm: true })
  /** @type {{ durable: true, arguments: { 'x-queue-type': 'quorum' } }} */
  const options = { durable: true, arguments: { 'x-queue-type': 'quorum' } }
  for (const queue of ['sent', 'drained']) await connection.queueDeclare({ queue: `bare-${queue}`, ...options })
  const bytes = Buffer.from(value)
  let sent = 0
  return {
    /**
     * Does the same work as the driver: each message has an id and a type, and comes back if no queue takes it.
     * @param {string} queue
     */
    send: (queue) =>
      publisher.send(
        {
          routingKey: `bare-${queue}`,
          durable: true,
          mandatory: true,
          messageId: `m-${sent++}`,
          contentType: 'application/octet-stream',
        },
        bytes,
      ),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      let done = 0
      await new Promise((resolve) => {
        const consumer = connection.createConsumer(
          { queue: `bare-${queue}`, queueOptions: options, qos: { prefetchCount: PREFETCH }, concurrency: PREFETCH },
          async () => {
            done += 1
            if (done === count) setImmediate(() => resolve(consumer.close()))
          },
        )
      })
    },
    close: async () => {
      await publisher.close()
      await connection.close()
    },
  }
}
