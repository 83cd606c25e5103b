import { expect, test } from 'vitest'
import { DEFAULT_QUEUE_RULES } from '../../../../src/command/rules.ts'
import { type Origin, RabbitmqMessage } from '../../../../src/driver/rabbitmq/held-message.ts'

test('a message of RabbitMQ that is sent again for its next attempt is sent once, even if its lease ends meanwhile', async () => {
  const copies: (() => void)[] = []
  const ended: number[] = []
  const origin = {
    queue: 'q',
    rules: DEFAULT_QUEUE_RULES,
    post: {
      addressOf: () => ({ exchange: '', routingKey: 'q' }),
      send: () => new Promise<void>((resolve) => copies.push(resolve)),
    },
    done: async (tag: number) => void ended.push(tag),
    back: async () => undefined,
  } as unknown as Origin
  const received = { consumerTag: 'c', deliveryTag: 1, redelivered: false, exchange: '', routingKey: 'q', body: 'a' }
  const content = { id: '1', key: '', payload: new Uint8Array(0), headers: {}, attempt: 1, sentAt: 1 }
  const message = new RabbitmqMessage(received, content, origin)
  const retried = message.retry(0, new Uint8Array(0), {})
  message.expired()
  for (const stored of copies) stored()
  await retried
  expect([copies.length, ended]).toEqual([1, [1]])
})
