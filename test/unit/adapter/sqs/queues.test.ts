import { setMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { Calls } from '../../../../src/adapter/shared/calls.ts'
import { JsonValues } from '../../../../src/adapter/shared/value/json-value.ts'
import { SqsCatalog } from '../../../../src/adapter/sqs/catalog.ts'
import type { SqsClient } from '../../../../src/adapter/sqs/client.ts'
import { SqsQueues, type SqsQueuesPorts } from '../../../../src/adapter/sqs/queues.ts'
import { bytesPerName } from '../../contract/growth.ts'

/** SQS as a client sees it: every queue exists and is empty, and its dead letters have a queue. */
const EMPTY = {
  getQueueUrl: async ({ QueueName = '' }) => ({ QueueUrl: `http://sqs/${QueueName}` }),
  getQueueAttributes: async () => ({ Attributes: { RedrivePolicy: '{"deadLetterTargetArn":"a:b:c:d:e:dead"}' } }),
  sendMessageBatch: async ({ Entries = [] }) => ({ Successful: Entries }),
  receiveMessage: async () => ({ Messages: [] }),
}

const MESSAGE = { key: '', headers: {}, delay: 0, ttl: 1, priority: 0, deduplication: undefined }

test('once 64 MiB of messages to SQS wait until their queue is found, further ones are refused with OVERLOADED', async () => {
  const never = new Promise<never>(() => {})
  const run = (_: object, call: (end: AbortSignal) => unknown): unknown => call(new AbortController().signal)
  const ports = {
    client: { run, calls: new Calls() },
    catalog: { known: () => undefined, find: () => never },
  } as unknown as SqsQueuesPorts
  const queues = new SqsQueues(ports)
  const payload = new Uint8Array(1024 * 1024)
  for (let count = 0; count < 64; count++) void queues.send({ name: 'q' }, { ...MESSAGE, payload }, {})
  await expect(queues.send({ name: 'q' }, { ...MESSAGE, payload }, {})).rejects.toMatchObject({ code: 'OVERLOADED' })
})

test('a program that uses ever new queues in SQS takes a limited amount of memory', { tags: 'long' }, async () => {
  const { signal } = new AbortController()
  setMaxListeners(0, signal)
  const ask = (request: (sqs: typeof EMPTY, options: object) => unknown): unknown => request(EMPTY, {})
  const run = (_: object, call: (end: AbortSignal) => unknown): unknown => call(signal)
  const client = { run, calls: new Calls(), send: ask, attempt: ask } as unknown as SqsClient
  const ports = { client, catalog: new SqsCatalog(client, false), json: new JsonValues(), sendsJson: false, waitMs: 0 }
  const queues = new SqsQueues(ports)
  const message = { ...MESSAGE, payload: new Uint8Array([1]) }
  const bytes = await bytesPerName(async (name) => {
    await queues.send({ name }, message, {})
    const deliveries = queues.consume({ name }, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    void deliveries.next()
    await deliveries.return?.()
  })
  expect(bytes).toBeLessThan(1000)
})
