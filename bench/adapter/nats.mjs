/** NATS JetStream, used with `@nats-io/jetstream` alone. */

import { built, client, installClients } from '../harness/built.mjs'

const PULLED = 256

/** @param {string} address */
export async function driver(address) {
  return (await built('nats')).nats(address, { durability: 'os' })
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const problem = installClients()
  if (problem !== undefined) throw new Error(problem)
  const { connect } = await client('@nats-io/transport-node')
  const { jetstream, jetstreamManager } = await client('@nats-io/jetstream')
  const connection = await connect({ servers: address })
  const [stream, manager] = [jetstream(connection), await jetstreamManager(connection)]
  for (const name of ['bare-sent', 'bare-drained', 'bare-published']) {
    const retention = name === 'bare-published' ? 'limits' : 'workqueue'
    await manager.streams.add({ name, subjects: [name], retention, storage: 'file' })
  }
  await manager.consumers.add('bare-drained', { durable_name: 'workers', ack_policy: 'explicit', max_ack_pending: -1 })
  const bytes = new TextEncoder().encode(value)
  return {
    publish: () => stream.publish('bare-published', bytes),
    /** @param {string} queue */
    send: (queue) => stream.publish(`bare-${queue}`, bytes),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      const consumer = await stream.consumers.get(`bare-${queue}`, 'workers')
      const messages = await consumer.consume({ max_messages: PULLED })
      const acknowledged = []
      for await (const message of messages) {
        // The driver also waits until the server has the acknowledgement.
        acknowledged.push(message.ackAck())
        if (acknowledged.length === count) break
      }
      await Promise.all(acknowledged)
    },
    close: () => connection.close(),
  }
}
