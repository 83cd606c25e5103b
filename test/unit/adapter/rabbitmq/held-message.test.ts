import { expect, test } from 'vitest'
import { type Origin, type RabbitmqMessage, RabbitmqSettler } from '../../../../src/adapter/rabbitmq/held-message.ts'
import { DEFAULT_QUEUE_RULES } from '../../../../src/contract/model/rules.ts'

function held() {
  const copies: (() => void)[] = []
  const ended: number[] = []
  const origin = {
    queue: 'q',
    rules: DEFAULT_QUEUE_RULES,
    sender: {
      addressOf: () => ({ exchange: '', routingKey: 'q' }),
      send: () => new Promise<void>((resolve) => copies.push(resolve)),
    },
    done: async (tag: number) => void ended.push(tag),
    back: async () => undefined,
  } as unknown as Origin
  const received = { consumerTag: 'c', deliveryTag: 1, redelivered: false, exchange: '', routingKey: 'q', body: 'a' }
  const original = { ...received, rawBody: Buffer.from('a') }
  const content = { id: '1', key: '', payload: new Uint8Array(0), headers: {}, attempt: 1, sentAt: 1 }
  const message: RabbitmqMessage = { ...content, leaseMs: 1, original, settled: undefined }
  return { message, settler: new RabbitmqSettler(origin), copies, ended }
}

test('a message of RabbitMQ is not sent again if its lease ends while its acknowledgement is on its way', async () => {
  const { message, settler, copies, ended } = held()
  const acknowledged = settler.settle(message, { type: 'acknowledge' }, {})
  settler.expired(message)
  await acknowledged
  expect([copies.length, ended]).toEqual([0, [1]])
})

test('a message of RabbitMQ that is sent again for its next attempt is sent once, even if its lease ends meanwhile', async () => {
  const { message, settler, copies, ended } = held()
  const retried = settler.settle(message, { type: 'retry', delay: 0, error: new Uint8Array(0) }, {})
  settler.expired(message)
  for (const stored of copies) stored()
  await retried
  expect([copies.length, ended]).toEqual([1, [1]])
})
