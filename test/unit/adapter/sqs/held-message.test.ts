import { expect, test } from 'vitest'
import { JsonValues } from '../../../../src/adapter/shared/value/json-value.ts'
import type { MessageBatches } from '../../../../src/adapter/sqs/batches.ts'
import { SqsSettler, sqsMessage } from '../../../../src/adapter/sqs/held-message.ts'
import type { CallOptions } from '../../../../src/contract/contract.ts'
import { DEFAULT_QUEUE_RULES } from '../../../../src/contract/model/rules.ts'

test('the SQS driver tries to return a message, or to extend its lease, only until the lease ends', async () => {
  const timeouts: (number | undefined)[] = []
  const add = async (_url: string, _entry: object, { timeout }: CallOptions): Promise<number> => timeouts.push(timeout)
  const sending = { add: () => Promise.reject(new Error('SQS refuses a copy')) }
  const settler = new SqsSettler({ hiding: { add }, sending } as unknown as MessageBatches, () => undefined)
  const queue = { name: 'q', url: 'u', deadUrl: 'd', isFifo: false, rules: DEFAULT_QUEUE_RULES }
  const message = sqsMessage({ Body: '1' }, queue, new JsonValues(), performance.now())
  message.leaseEnd = performance.now() + 1_000_000
  await settler.settle(message, { type: 'retry', delay: 0, error: new Uint8Array(0) }, {})
  await settler.settle(message, { type: 'release' }, { timeout: 5_000_000 })
  await settler.settle(message, { type: 'extend', lease: 2_000_000 }, {})
  expect(timeouts).toHaveLength(3)
  for (const timeout of timeouts) expect(timeout).toBeLessThanOrEqual(1_000_000)
})

test('a copy keeps the group of its message, and loses its earlier attempts when it becomes a dead letter', async () => {
  const sent: { MessageAttributes: never; MessageGroupId?: string }[] = []
  const sending = { add: async (_url: string, { body }: { body: never }) => sent.push(body) }
  const settler = new SqsSettler({ sending, removing: { add: async () => {} } } as never, () => undefined)
  const queue = { name: 'q', url: 'u', deadUrl: 'd', isFifo: false, rules: DEFAULT_QUEUE_RULES }
  const received = (ApproximateReceiveCount: string) => {
    const Attributes = { ApproximateReceiveCount, MessageGroupId: 'ann' }
    return sqsMessage({ MessageId: 'a', Body: '1', Attributes, ...sent.at(-1) }, queue, new JsonValues(), 0)
  }
  await settler.settle(received('3'), { type: 'release' }, {})
  expect([received('1').attempt, sent[0]?.MessageGroupId]).toEqual([3, 'ann'])
  await settler.settle(received('1'), { type: 'reject', reason: 'rejected', error: new Uint8Array(0) }, {})
  expect(received('1').attempt).toBe(1)
})
