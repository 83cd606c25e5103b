import { expect, test } from 'vitest'
import { Sender, type SenderParts, type Topology } from '../../../../src/adapter/rabbitmq/sender.ts'
import { Backlog } from '../../../../src/adapter/shared/backlog.ts'
import { Calls } from '../../../../src/adapter/shared/calls.ts'

test('a first message to a queue of RabbitMQ is sent although the connection ends while the queue is created', async () => {
  let attempts = 0
  let isReady = false
  const topology: Topology<string> = {
    addressOf: (routingKey) => ({ exchange: '', routingKey }),
    isReady: () => isReady,
    forget: () => undefined,
    create: async () => {
      if (attempts++ === 0) throw new Error('the connection has ended')
      isReady = true
    },
  }
  const sent: string[] = []
  const parts = {
    link: { lasting: async () => ({}) },
    backlog: new Backlog('RabbitMQ'),
    publisher: {
      send: async ({ envelope }: { envelope: { messageId: string } }) => void sent.push(envelope.messageId),
    },
    calls: new Calls(),
  } as unknown as SenderParts
  const letter = { envelope: { exchange: '', routingKey: 'q', messageId: '1' }, body: Buffer.from('') }
  await new Sender(parts, topology).send('q', letter, {})
  expect([attempts, sent]).toEqual([2, ['1']])
})

test('once 64 MiB of messages to RabbitMQ wait for the creation of their queue, further ones are refused with OVERLOADED', async () => {
  const never = new Promise<never>(() => {})
  const topology = { isReady: () => false } as unknown as Topology<string>
  const link = { lasting: () => never }
  const parts = { link, backlog: new Backlog('RabbitMQ'), calls: new Calls() }
  const sender = new Sender(parts as unknown as SenderParts, topology)
  const letter = { envelope: { exchange: '', routingKey: 'q', messageId: '1' }, body: Buffer.alloc(1024 * 1024) }
  for (let count = 0; count < 64; count++) sender.send('q', letter, {}).catch(() => undefined)
  await expect(sender.send('q', letter, {})).rejects.toMatchObject({ code: 'OVERLOADED' })
  parts.calls.close()
})
