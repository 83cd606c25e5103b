import { expect, test } from 'vitest'
import { JetStream } from '../../../../src/adapter/nats/api.ts'
import { NatsClient } from '../../../../src/adapter/nats/client.ts'
import { Payloads } from '../../../../src/adapter/nats/message-format.ts'
import type { QueueCatalog } from '../../../../src/adapter/nats/queue-catalog.ts'
import { NatsQueues } from '../../../../src/adapter/nats/queues.ts'

const RECEIPT = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'os' } as const

test('once 64 MiB of messages to NATS wait for an answer, further ones are refused with OVERLOADED', async () => {
  const catalog = { find: () => new Promise(() => {}) } as unknown as QueueCatalog
  const written = { receipt: RECEIPT, payloads: new Payloads('troupe') }
  const queues = new NatsQueues(new JetStream(new NatsClient([], {})), catalog, written)
  const message = { key: '', headers: {}, delay: 0, ttl: 1, priority: 0, deduplication: undefined }
  const send = () => queues.send({ name: 'q' }, { ...message, payload: new Uint8Array(1024 * 1024) }, {})
  for (let count = 0; count < 64; count++) void send()
  await expect(send()).rejects.toMatchObject({ code: 'OVERLOADED' })
})
