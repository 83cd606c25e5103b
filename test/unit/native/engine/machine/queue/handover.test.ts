import { expect, test } from 'vitest'
import { LEVEL_0_1, LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { encodeRetry, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { command } from '../operations.ts'
import { acknowledging, QUEUE, retrying, sending, TestShard, text } from './operations.ts'

const postponing = (id: number, delayMs: number) =>
  command(QUEUE_COMMAND.postpone, (writer) => encodeRetry(writer, { queue: QUEUE, id }, delayMs, text('unread')))

test('if a handler postpones its message, the message and its key wait for the delay, and no attempt is counted', () => {
  const machine = new TestShard(LEVEL_0_2)
  const first = machine.ok(sending('first', { key: 'k' }))
  machine.ok(sending('second', { key: 'k' }))
  const { queues } = machine.shard.view
  const hold = () => queues.hold(QUEUE, machine.ms * 1000)
  expect(hold()).toMatchObject({ id: first, attempts: 0 })
  machine.ok(postponing(first, 500))
  expect(hold()).toBeUndefined()
  machine.ms += 500
  machine.do()
  expect(hold()).toMatchObject({ id: first, attempts: 0 })
  expect(new TestShard(LEVEL_0_1).do(postponing(1, 0))).toMatchObject([{ status: 'unsupported' }])
})

test('after a change of leader, a consumer can claim its message if nobody else has it and no attempt was counted meanwhile', () => {
  const machine = new TestShard(LEVEL_0_2)
  const [first, second] = [machine.ok(sending('first', { key: 'k' })), machine.ok(sending('second', { key: 'k' }))]
  const { queues } = machine.shard.view
  expect(queues.claim(QUEUE, first, 1)).toBeUndefined()
  expect(queues.claim(QUEUE, first, 0)).toMatchObject({ id: first, key: 'k', attempts: 0 })
  expect(queues.claim(QUEUE, first, 0)).toBeUndefined()
  expect(queues.hold(QUEUE, machine.ms * 1000)).toBeUndefined()
  machine.ok(retrying(first))
  expect(queues.claim(QUEUE, first, 0)).toBeUndefined()
  expect(queues.claim(QUEUE, first, 1)).toBeDefined()
  machine.ok(acknowledging(first))
  expect(queues.hold(QUEUE, machine.ms * 1000)).toMatchObject({ id: second })
})
