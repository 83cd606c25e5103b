/** A request that a server may have executed never has the outcome `'failed'`. */

import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { METHODS } from '../../../src/adapter/etcd/api.ts'
import { EtcdClient } from '../../../src/adapter/etcd/client.ts'
import { KafkaPublisher } from '../../../src/adapter/kafka/publisher.ts'
import { throwInDoubt } from '../../../src/adapter/shared/doubt.ts'
import { SqsClient } from '../../../src/adapter/sqs/client.ts'

const LONG = { tags: 'long' }
const JSON_TYPE = { 'content-type': 'application/x-amz-json-1.0' }

async function addressOf(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Returns a function that purges a queue of a server which answers like this. */
async function purging(answer: RequestListener) {
  const server = createServer((request, response) => request.resume().on('end', () => answer(request, response)))
  const endpoint = await addressOf(server)
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' }
  const client = new SqsClient({ region: 'us-east-1', endpoint, credentials })
  onTestFinished(() => client.close())
  const purge: Parameters<SqsClient['send']>[0] = (sqs, end) => sqs.purgeQueue({ QueueUrl: `${endpoint}/0/q` }, end)
  return { once: () => client.attempt(purge, undefined), again: () => client.send(purge, new AbortController().signal) }
}

test('an answer of SQS that is cut off after its status is no refusal', LONG, async () => {
  const purge = await purging((request, response) => {
    response.writeHead(200, { ...JSON_TYPE, 'content-length': 100 }).write('{', () => request.socket.end())
  })
  await expect(purge.once()).rejects.toMatchObject({ code: 'UNREACHABLE', isUnclear: true })
})

test('a refusal of SQS is definite, unless the answer to an earlier attempt was lost', LONG, async () => {
  let requests = 0
  const purge = await purging((request, response) => {
    if (++requests === 1) request.socket.destroy()
    else response.writeHead(403, JSON_TYPE).end('{"__type":"com.amazonaws.sqs#PurgeQueueInProgress"}')
  })
  for (const outcome of ['unknown', 'failed'])
    await expect(purge.again().catch(throwInDoubt)).rejects.toMatchObject({ code: 'CONFLICT', outcome })
})

test('a write has an unknown outcome if a proxy before etcd gives up', async () => {
  const proxy = createHttp2Server((request, response) =>
    request.resume().on('end', () => response.writeHead(504).end()),
  )
  const client = new EtcdClient([new URL(await addressOf(proxy))], {})
  onTestFinished(() => client.close())
  const write = Object.values(METHODS).find(({ isWrite }) => isWrite)
  const sent = client.send(write as never, [] as never, new AbortController().signal)
  await expect(sent).rejects.toMatchObject({ outcome: 'unknown' })
})

test("the first record of a topic has an unknown outcome if Kafka's answer is late", LONG, async () => {
  let isOpen = false
  let sent = 0
  const topic = { name: 't', partitions: 1, batchBytes: 1e6, isCompact: false, receipt: {} }
  const catalog = {
    known: () => (isOpen ? topic : undefined),
    async open() {
      isOpen = true
    },
  }
  const leader = { host: 'broker', port: 1 }
  const cluster = {
    leaderOf: () => leader,
    errorOf: (error: unknown) => error,
    run: (options: { signal: AbortSignal }, _: string, call: (signal: AbortSignal) => unknown) => call(options.signal),
    ask: async () => ({ producer: 1n, epoch: 0 }),
    connect: async () => ({ send: () => new Promise(() => sent++) }),
  }
  const publisher = new KafkaPublisher(cluster as never, catalog as never)
  const record = { key: undefined, value: new Uint8Array(1), headers: [] }
  const error = await publisher.publish({ name: 't' } as never, record, { timeout: 450 }).catch((thrown) => thrown)
  expect(error).toMatchObject({ outcome: sent > 0 ? 'unknown' : 'failed' })
})
