import { EventEmitter } from 'node:events'
import { expect, test } from 'vitest'
import { Backlog } from '../../../../src/driver/broker/backlog.ts'
import type { Link } from '../../../../src/driver/rabbitmq/link.ts'
import { type Letter, Publisher } from '../../../../src/driver/rabbitmq/publisher.ts'

/** A channel that confirms a message when the test says so. */
class TestChannel extends EventEmitter {
  readonly active = true
  readonly confirm: (() => void)[] = []
  async confirmSelect(): Promise<void> {}
  basicPublish(): Promise<void> {
    return new Promise((resolve) => this.confirm.push(resolve))
  }
}

function letter(messageId: string): Letter {
  return { envelope: { exchange: '', routingKey: 'q', messageId }, body: Buffer.from('') }
}

test('a message that RabbitMQ returns as undeliverable is sent again, even if another one was confirmed just before', async () => {
  const channel = new TestChannel()
  const session = { channel: async () => channel, gather: () => {}, onUnblocked: () => undefined }
  const link = { closing: new AbortController().signal, session: async () => session } as unknown as Link
  const publisher = new Publisher({ link, backlog: new Backlog('RabbitMQ') }, () => undefined)
  const again: string[] = []
  const send = (id: string): Promise<void> => publisher.send(letter(id), {}, async () => void again.push(id))
  const sent = [send('stored'), send('returned')]
  while (channel.confirm.length < 2) await new Promise(setImmediate)
  const [confirmStored, confirmReturned] = channel.confirm
  // RabbitMQ's client reads both answers in one turn of the event loop, and reports the returned message in a later
  // one.
  confirmStored?.()
  for (let step = 0; step < 10; step++) await Promise.resolve()
  setImmediate(() => channel.emit('basic.return', { messageId: 'returned' }))
  confirmReturned?.()
  await Promise.all(sent)
  expect(again).toEqual(['returned'])
})
