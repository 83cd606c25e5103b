/** SQS, used with `@aws-sdk/client-sqs` alone, in batches of ten. The server is an emulator on loopback. */

import { SQS } from '@aws-sdk/client-sqs'
import { built } from '../harness/built.mjs'

const MOST_ENTRIES = 10
const POLLS = 16
/** These mean nothing to the emulator. */
const credentials = { accessKeyId: 'test', secretAccessKey: 'test' }

/** @param {string} endpoint */
export async function driver(endpoint) {
  return (await built('sqs')).sqs({ region: 'us-east-1', endpoint, credentials })
}

/**
 * @param {string} endpoint
 * @param {string} value
 */
export async function bare(endpoint, value) {
  const sqs = new SQS({ region: 'us-east-1', endpoint, credentials })
  /** @type {Record<string, string | undefined>} */
  const urls = {}
  for (const queue of ['sent', 'drained']) {
    urls[queue] = (await sqs.createQueue({ QueueName: `bare-${queue}` })).QueueUrl
  }
  /** @type {{ queue: string, resolve: (value: unknown) => void }[]} */
  let waiting = []
  const flush = () => {
    const all = waiting
    waiting = []
    while (all.length > 0) {
      const batch = all.splice(0, MOST_ENTRIES)
      const Entries = batch.map((_, at) => ({ Id: `${at}`, MessageBody: value }))
      const sent = sqs.sendMessageBatch({ QueueUrl: urls[batch[0]?.queue ?? ''], Entries })
      void sent.then(() => {
        for (const { resolve } of batch) resolve(undefined)
      })
    }
  }
  return {
    /** @param {string} queue */
    send: (queue) =>
      new Promise((resolve) => {
        if (waiting.length === 0) setImmediate(flush)
        waiting.push({ queue, resolve })
      }),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      const QueueUrl = urls[queue]
      let left = count
      const poll = async () => {
        while (left > 0) {
          const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: MOST_ENTRIES })
          const Entries = Messages.map(({ ReceiptHandle }, at) => ({ Id: `${at}`, ReceiptHandle }))
          if (Entries.length > 0) await sqs.deleteMessageBatch({ QueueUrl, Entries })
          left -= Entries.length
        }
      }
      await Promise.all(Array.from({ length: POLLS }, poll))
    },
    close: async () => sqs.destroy(),
  }
}
