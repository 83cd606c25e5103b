/** Kafka, used with `kafkajs` alone. */

import { Kafka, logLevel } from 'kafkajs'
import { built } from '../harness/built.mjs'

const PARTITIONS = 8
const UNCOMMITTED = 256

/** @param {string} address */
export async function driver(address) {
  return (await built('kafka')).kafka({ brokers: address, queues: { partitions: 8 } })
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })
  const admin = kafka.admin()
  await admin.connect()
  const topics = ['bare', 'bare-sent', 'bare-drained'].map((topic) => ({ topic, numPartitions: PARTITIONS }))
  await admin.createTopics({ topics })
  await admin.disconnect()
  const producer = kafka.producer()
  await producer.connect()
  return {
    /** @param {number} number */
    publish: (number) => producer.send({ topic: 'bare', acks: -1, messages: [{ key: `${number}`, value }] }),
    /** @param {string} queue */
    send: (queue) => producer.send({ topic: `bare-${queue}`, acks: -1, messages: [{ value }] }),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      const consumer = kafka.consumer({ groupId: 'workers' })
      await consumer.connect()
      await consumer.subscribe({ topic: `bare-${queue}`, fromBeginning: true })
      let done = 0
      await new Promise((resolve) => {
        void consumer.run({
          // The driver has at most as many messages under way whose end Kafka does not know.
          autoCommitThreshold: UNCOMMITTED,
          eachMessage: async () => {
            done += 1
            if (done === count) resolve(undefined)
          },
        })
      })
      await consumer.disconnect()
    },
    close: () => producer.disconnect(),
  }
}
