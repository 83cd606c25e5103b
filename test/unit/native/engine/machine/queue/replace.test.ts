import { describe, expect, test } from 'vitest'
import { COMMAND } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { encodeMove, encodeSend, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { command } from '../operations.ts'
import {
  acknowledging,
  configuring,
  outgoing,
  QUEUE,
  redriving,
  rejecting,
  removing,
  sending,
  TestShard,
} from './operations.ts'

const same = { deduplication: 'ann', key: 'k', windowMs: 1000 }

describe.each(['replace', 'debounce'] as const)('a message that is replaced (%s)', (mode) => {
  test('a replaced message keeps its id for `inspect` and `remove`', () => {
    const machine = new TestShard(LEVEL_0_2)
    const id = machine.send('at nine', { ...same, mode })
    expect(machine.do(sending('at ten', { ...same, mode }))).toEqual([{ status: 'duplicate', revision: id }])
    const copy = machine.copy()
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const each of [machine, copy]) {
      expect(each.inspect(id)).toMatchObject({ id, state: 'waiting' })
      each.ok(removing(id))
      expect(each.stats().waiting).toBe(0)
    }
  })

  test('if a waiting message is replaced while a worker has its old content, the worker cannot acknowledge it, and the message is then the last one of its key', () => {
    const machine = new TestShard(LEVEL_0_2)
    machine.send('old', { ...same, mode })
    const old = machine.hold()
    machine.send('other', { key: 'k' })
    machine.do(sending('new', { ...same, mode }))
    expect(machine.shard.view.queues.takeRevoked()).toEqual([old?.id])
    expect(machine.do(acknowledging(old?.id ?? 0))[0]?.status).toBe('absent')
    for (const each of [machine.copy(), machine]) expect(each.work()).toEqual(['other', 'new'])
  })
})

test('a message that is moved while its worker acknowledges it stays in the queue, at its place among those of its key', () => {
  const machine = new TestShard(LEVEL_0_2)
  const first = machine.send('first', { key: 'k' })
  machine.send('second', { key: 'k' })
  const held = machine.hold()
  const soon = (machine.ms + 50) * 1000
  machine.ok(command(QUEUE_COMMAND.move, (writer) => encodeMove(writer, { queue: QUEUE, id: first }, '', soon)))
  expect(machine.shard.view.queues.takeRevoked()).toEqual([held?.id])
  expect(machine.do(acknowledging(held?.id ?? 0))[0]?.status).toBe('absent')
  for (const each of [machine.copy(), machine]) {
    each.pass(100)
    expect(each.work()).toEqual(['first', 'second'])
  }
})

describe('a deduplication id', () => {
  test('as long as a message exists, further messages with its deduplication id are dropped, however short its `window` is', () => {
    const machine = new TestShard(LEVEL_0_2)
    const id = machine.send('a', same)
    machine.pass(5000)
    expect(machine.do(sending('b', same))).toEqual([{ status: 'duplicate', revision: id }])
    expect(machine.work()).toEqual(['a'])
    expect(machine.do(sending('c', same))[0]?.status).toBe('ok')
  })

  test('when a dead letter is redriven, further messages with its deduplication id are dropped again', () => {
    const machine = new TestShard(LEVEL_0_2)
    const id = machine.send('a', same)
    machine.ok(rejecting(id))
    machine.pass(5000)
    machine.ok(redriving())
    expect(machine.do(sending('b', same))).toEqual([{ status: 'duplicate', revision: id }])
  })
})

test('a transaction can send a duplicate to a full queue if the first message still exists, but not if it is done', () => {
  const machine = new TestShard(LEVEL_0_2)
  machine.ok(configuring({ limit: 1 }))
  const replacing = command(COMMAND.transaction, (writer) => {
    const message = outgoing('new', { ...same, mode: 'replace' })
    encodeTransaction(writer, [{ kind: QUEUE_COMMAND.send, encode: (part) => encodeSend(part, message) }])
  })
  const id = machine.send('old', same)
  expect(machine.do(replacing)).toEqual([{ status: 'duplicate', revision: id }])
  expect(machine.work()).toEqual(['new'])
  machine.send('other')
  expect(machine.do(replacing)[0]?.status).toBe('full')
})

describe('dead letters', () => {
  test('if a queue definition keeps dead letters for a shorter time, older ones are deleted, even if another definition follows', () => {
    const machine = new TestShard(LEVEL_0_2)
    machine.ok(rejecting(machine.send('old')))
    machine.pass(5000)
    machine.do(configuring({ deadKeepMs: 1000 }), configuring({}))
    expect(machine.stats().dead).toBe(0)
  })

  test('of the messages that a full queue has dropped, it keeps at most as many dead letters as its `limit`, and failed messages do not count', () => {
    const machine = new TestShard(LEVEL_0_2)
    machine.ok(configuring({ limit: 2, overflow: 'drop-oldest' }))
    for (let at = 0; at < 5; at++) machine.ok(rejecting(machine.send(`failed ${at}`)))
    for (let at = 0; at < 6; at++) machine.send(`${at}`)
    expect(machine.stats()).toMatchObject({ dead: 7, dropped: 2, waiting: 2 })
    expect(machine.copy().shard.digest()).toBe(machine.shard.digest())
    machine.ok(removing(machine.peek('dead').at(-1)?.id ?? 0))
    machine.send('6')
    expect(machine.stats()).toMatchObject({ dead: 7, dropped: 2 })
  })
})

describe('`peek` and delivery by priority', () => {
  test('`peek` at waiting messages does not show those that workers have', () => {
    const machine = new TestShard()
    for (const payload of ['a', 'b']) machine.send(payload)
    const held = machine.hold()
    expect(machine.peek('waiting').map(({ id }) => id)).not.toContain(held?.id)
    expect(machine.peek('waiting')).toHaveLength(1)
  })

  test('with `order: none`, messages of a key are delivered by priority, even if that is configured later', () => {
    const machine = new TestShard()
    for (const [at, priority] of [0, 0, 5, 9, 5].entries()) machine.send(`${at}`, { key: 'k', priority })
    expect(machine.copy().work()).toEqual(['0', '1', '2', '3', '4'])
    machine.ok(configuring({ order: 'none' }))
    expect(machine.copy().work()).toEqual(['3', '2', '4', '0', '1'])
    machine.ok(configuring({ order: 'key' }))
    expect(machine.work()).toEqual(['0', '1', '2', '3', '4'])
  })
})
