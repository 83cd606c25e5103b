import { expect, test } from 'vitest'
import { encodeSend, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { command } from '../operations.ts'
import { outgoing, TestShard } from './operations.ts'

test('`takeChanged` returns the queues that have changed since it was last called', () => {
  const machine = new TestShard()
  const send = (queue: string): void => {
    machine.ok(command(QUEUE_COMMAND.send, (writer) => encodeSend(writer, { ...outgoing('m'), queue })))
  }
  const { queues } = machine.shard.view
  for (const queue of ['a', 'b', 'c']) send(queue)
  expect(queues.takeChanged()).toEqual([])
  queues.lead(0)
  expect(queues.takeChanged()).toEqual(['a', 'b', 'c'])
  send('b')
  send('d')
  send('b')
  expect(queues.takeChanged()).toEqual(['b', 'd'])
  expect(queues.takeChanged()).toEqual([])
})
