import { expect, test } from 'vitest'
import { DEFAULT_QUEUE_RULES } from '../../../../../../src/contract/model/rules.ts'
import { MemoryBodies } from '../../../../../../src/native/engine/machine/queue/messages.ts'
import { QueueRegistry } from '../../../../../../src/native/engine/machine/queue/registry.ts'
import { Removals } from '../../../../../../src/native/engine/machine/queue/removals.ts'
import { type QueueContext, QueueState } from '../../../../../../src/native/engine/machine/queue/state.ts'
import { Uploads } from '../../../../../../src/native/engine/machine/queue/uploads.ts'
import { MACHINE_LIMITS } from '../../../../../../src/native/engine/machine/table/limits.ts'
import { MemoryPieces } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeQueues,
  decodeSettingsAnswer,
  encodeConfigure,
  encodeDelete,
  encodeMessageId,
  encodePause,
  encodeQueueQuery,
  encodeQueues,
  encodeSend,
  QUEUE_COMMAND,
  QUEUE_QUERY,
} from '../../../../../../src/native/format/command/queue.ts'
import { bytes, command } from '../operations.ts'
import { configuring, outgoing, pausing, purging, QUEUE, redriving, sending, TestShard } from './operations.ts'

const name = (at: number): string => `customer-${at}`
const acknowledging = (queue: string, id: number) =>
  command(QUEUE_COMMAND.acknowledge, (writer) => encodeMessageId(writer, queue, id))

/** A shard with many queues, each of which has had one message. */
function manyQueues(count: number): TestShard {
  const machine = new TestShard(LEVEL_0_2)
  for (let at = 0; at < count; at++) {
    const settings = { ...DEFAULT_QUEUE_RULES, maxAttempts: (at % 3) + 1 }
    machine.ok(command(QUEUE_COMMAND.configure, (writer) => encodeConfigure(writer, name(at), settings)))
    const send = command(QUEUE_COMMAND.send, (writer) => encodeSend(writer, { ...outgoing('m'), queue: name(at) }))
    machine.ok(acknowledging(name(at), machine.ok(send)))
  }
  return machine
}

function openRegistry(): QueueRegistry {
  return new QueueRegistry({
    level: LEVEL_0_2,
    isLeader: false,
    calendar: { lead: 0, doubt: 0 },
    nextId: () => 1,
    announce: () => undefined,
    reportDeath: () => undefined,
    parents: { arrive: () => undefined, lose: () => undefined },
    isOrdered: () => false,
    notices: { revoked: [] },
    bodies: new MemoryBodies(),
    removals: new Removals(),
    uploads: new Uploads(new MemoryPieces(), 1),
    limits: MACHINE_LIMITS,
  } satisfies QueueContext)
}

test('empty queues keep their options, also on a replica that was restored from a snapshot', () => {
  const machine = manyQueues(100)
  const copy = machine.copy()
  expect(copy.shard.digest()).toBe(machine.shard.digest())
  for (const at of [0, 1, 50, 99]) {
    const query = bytes((writer) => encodeQueueQuery(writer, QUEUE_QUERY.settings, name(at)))
    expect(decodeSettingsAnswer(machine.shard.query(query).slice()).maxAttempts).toBe((at % 3) + 1)
  }
  for (const each of [machine, copy]) {
    each.do(...[0, 70].map((at) => command(QUEUE_COMMAND.pause, (writer) => encodePause(writer, name(at), true))))
  }
  expect(copy.shard.digest()).toBe(machine.shard.digest())
})

test('a queue that was empty for a long time is still paused, and still has its rate limit', () => {
  const machine = new TestShard(LEVEL_0_2)
  const { queues } = machine.shard.view
  queues.lead(0)
  machine.ok(configuring({ rate: 2, ratePeriodMs: 60_000, single: true }))
  machine.pass(120_000)
  for (const payload of ['a', 'b', 'c']) machine.send(payload)
  expect(machine.work()).toEqual(['a', 'b'])
  expect(machine.work()).toEqual([])
  machine.ok(pausing(true))
  const others = (): void => {
    for (let at = 0; at < 100; at++) {
      machine.ok(command(QUEUE_COMMAND.configure, (writer) => encodeConfigure(writer, name(at), DEFAULT_QUEUE_RULES)))
    }
  }
  others()
  expect(machine.work()).toEqual([])
  machine.ok(pausing(false))
  machine.pass(60_000)
  expect(machine.work()).toEqual(['c'])
  others()
  machine.do(sending('d'), sending('e'))
  expect(machine.work()).toEqual(['d'])
})

test('of many empty queues, at most 32 take as much memory as queues with messages', () => {
  const registry = openRegistry()
  for (let at = 0; at < 1000; at++) {
    const state = registry.get(name(at)) ?? registry.look(name(at))
    registry.add(state)
    registry.settle(state, 0)
  }
  const awake = () => Array.from(registry.names, (each) => registry.awake(each)).filter((state) => state !== undefined)
  expect(awake()).toHaveLength(32)
  // Only look at the queues, like a command that arrives too late to change anything.
  for (let at = 0; at < 1000; at++) expect(registry.get(name(at))?.name).toBe(name(at))
  expect(awake()).toHaveLength(32)
})

test('listing empty queues does not make them take more memory, and the list is sorted by name', () => {
  const registry = openRegistry()
  const add = (queue: string): void => {
    const state = registry.look(queue)
    registry.add(state)
    registry.settle(state, 0)
  }
  const names = Array.from({ length: 100 }, (_, at) => `q${999 - at}`)
  for (const queue of names) add(queue)
  const listed = (): readonly string[] => registry.page('', 1000).map((queue) => queue.name)
  expect(listed()).toEqual(names.toReversed())
  expect(registry.page('q950', 3).map((queue) => queue.name)).toEqual(['q951', 'q952', 'q953'])
  const woken = registry.page('', 1000).filter((queue) => queue instanceof QueueState)
  expect(woken).toHaveLength(32)
  add('q0')
  const deleted = registry.get('q999')
  if (deleted !== undefined) registry.delete(deleted)
  expect(listed()).toEqual(['q0', ...names.slice(1).toReversed()])
})

test('purging or redriving a queue that does not exist creates none', () => {
  const machine = new TestShard(LEVEL_0_2)
  machine.ok(command(QUEUE_COMMAND.queueDelete, (writer) => encodeDelete(writer, QUEUE, 1)))
  expect([machine.ok(purging('all')), machine.ok(redriving())]).toEqual([0, 0])
  expect(decodeQueues(machine.shard.query(bytes((writer) => encodeQueues(writer, '', 10))).slice())).toEqual([])
})
