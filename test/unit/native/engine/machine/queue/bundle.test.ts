import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { needsMemory } from '../../../../../../src/native/format/command/admission.ts'
import { COMMAND, COMMAND_HEAD_BYTES } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_1, LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import {
  BUNDLE_LIMIT,
  countMessages,
  encodeBody,
  encodeSend,
  QUEUE_COMMAND,
} from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { command } from '../operations.ts'
import { type Content, configuring, outgoing, QUEUE, TestShard } from './operations.ts'

function sendingAll([first = '', ...others]: readonly string[], content: Content = {}): Uint8Array {
  return command(QUEUE_COMMAND.sendAll, (writer) => {
    encodeSend(writer, outgoing(first, content))
    for (const payload of others) encodeBody(writer, outgoing(payload))
  })
}

function acknowledgingAll(...ids: readonly number[]): Uint8Array {
  return command(QUEUE_COMMAND.acknowledgeAll, (writer) => {
    writer.text(QUEUE)
    for (const id of ids) writer.u53(id)
  })
}

const statusOf = (machine: TestShard, one: Uint8Array) => machine.do(one)[0]?.status

test('a bundle of messages leaves the same state as its messages one by one', () => {
  const [together, alone] = [new TestShard(LEVEL_0_2), new TestShard(LEVEL_0_2)]
  const last = together.ok(sendingAll(['a', '', 'c']))
  expect(['a', '', 'c'].map((payload) => alone.send(payload))).toEqual([last - 2, last - 1, last])
  expect(together.shard.digest()).toBe(alone.shard.digest())
  expect(together.work()).toEqual(['a', '', 'c'])
})

test.each(['reject', 'drop-oldest'] as const)(
  'a queue with the overflow %s takes no message of a bundle unless all fit',
  (overflow) => {
    const machine = new TestShard(LEVEL_0_2)
    machine.ok(configuring({ limit: 3, overflow }))
    machine.send('a')
    expect(statusOf(machine, sendingAll(['b', 'c', 'd']))).toBe('full')
    machine.ok(sendingAll(['e', 'f']))
    expect(machine.work()).toEqual(['a', 'e', 'f'])
  },
)

test('a queue in a single shard refuses a bundle whose sender uses all shards', () => {
  const machine = new TestShard(LEVEL_0_2)
  machine.ok(configuring({ single: true }))
  expect(statusOf(machine, sendingAll(['a', 'b'], { isSpread: true }))).toBe('elsewhere')
  expect(machine.work()).toEqual([])
})

test('a bundle of acknowledgements removes no message if one of them is gone', () => {
  const machine = new TestShard(LEVEL_0_2)
  const [a = 0, b = 0, c = 0, d = 0] = ['a', 'b', 'c', 'd'].map((payload) => machine.send(payload))
  machine.ok(acknowledgingAll(b, a, b))
  expect(statusOf(machine, acknowledgingAll(c, a, d))).toBe('fenced')
  expect(machine.work()).toEqual(['c', 'd'])
})

test('a malformed bundle changes nothing', () => {
  const machine = new TestShard(LEVEL_0_2)
  const id = machine.send('kept')
  const malformed = [
    sendingAll(['a', 'bb']).slice(0, -1),
    sendingAll(['a', 'b'], { deduplication: 'once' }),
    sendingAll(Array.from({ length: BUNDLE_LIMIT + 1 }, () => 'a')),
    acknowledgingAll(id, id).slice(0, -1),
    acknowledgingAll(...Array.from({ length: BUNDLE_LIMIT + 1 }, () => id)),
    acknowledgingAll(),
  ]
  // In one entry, so that a command that is too short could read into the next one.
  expect(machine.do(...malformed).map(({ status }) => status)).toEqual(malformed.map(() => 'malformed'))
  expect(machine.work()).toEqual(['kept'])
})

test('a bundle is not executed in an entry of version 0.1.0, or as a part of a transaction', () => {
  const [old, current] = [new TestShard(LEVEL_0_1), new TestShard(LEVEL_0_2)]
  const id = old.send('kept')
  expect(current.send('kept')).toBe(id)
  for (const bundle of [sendingAll(['a', 'b']), acknowledgingAll(id, id)]) {
    const body = bundle.subarray(COMMAND_HEAD_BYTES)
    const transaction = command(COMMAND.transaction, (writer) =>
      encodeTransaction(writer, [{ kind: bundle[0] ?? 0, encode: (part) => part.raw(body) }]),
    )
    expect([statusOf(old, bundle), statusOf(current, transaction)]).toEqual(['unsupported', 'unsupported'])
  }
  expect([old.work(), current.work()]).toEqual([['kept'], ['kept']])
})

test('a node near its memory limit refuses bundles of messages, but not of acknowledgements', () => {
  expect([sendingAll(['a', 'b']), acknowledgingAll(1, 2)].map(needsMemory)).toEqual([true, false])
})

test('a node can count the messages of a bundle without executing it', () => {
  const bundle = sendingAll(['a', '', 'ccc'], { key: 'key', headers: { name: 'value' } })
  expect(countMessages(new ByteReader(bundle, COMMAND_HEAD_BYTES))).toBe(3)
})
