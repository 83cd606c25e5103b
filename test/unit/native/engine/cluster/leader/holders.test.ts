import { expect, test } from 'vitest'
import { Deliveries, type DeliveryPorts } from '../../../../../../src/native/engine/cluster/leader/deliveries.ts'
import type { LeaderTime } from '../../../../../../src/native/engine/cluster/leader/leader-time.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { STATUS } from '../../../../../../src/native/format/command/command.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { bytes } from '../../machine/operations.ts'
import { acknowledging, QUEUE, TestShard } from '../../machine/queue/operations.ts'

const TOKEN = 2 ** 32 + 1

class Application extends Source {
  answer: unknown

  constructor() {
    super(false, () => true, [])
  }

  override reply(_: number, status: number, bytes: Uint8Array): void {
    if (status === REPLY.status) this.answer = JSON.parse(new TextDecoder().decode(bytes))
    if (status === REPLY.answered) this.answer = bytes[0]
  }
}

/**
 * A new leader of a shard that has one message.
 *
 * @param isInherited whether a handover note says that a consumer works on the message
 */
function scene(isInherited = false) {
  const time = new EventQueue()
  const machine = new TestShard()
  const message = machine.send('film')
  const holder = { queue: QUEUE, consumer: 'ann', consumption: 1, credit: 1 }
  const note = { term: 1, absent: [], holders: [{ ...holder, claims: [{ token: TOKEN, id: message, attempt: 1 }] }] }
  const proposed: Uint8Array[] = []
  const deliveries = new Deliveries({
    barOf: () => undefined,
    inherited: () => (isInherited ? note : undefined),
    clock: time,
    scheduler: time,
    time: { now: () => machine.ms * 1000, when: () => 0 } as unknown as LeaderTime,
    isActive: () => true,
    queues: () => machine.shard.view.queues,
    term: () => 2,
    touch: () => undefined,
    propose: (_target, _id, command) => void proposed.push(command),
  } satisfies DeliveryPorts)
  const application = new Application()
  const open = (claims: readonly { token: number; id: number; attempt: number; begunMs: number }[]): void =>
    deliveries.open(application, 9, { ...holder, claims })
  const held = (queue = QUEUE, after = 0, limit = 10): unknown => {
    deliveries.tellConsumers(application, 1, { queue, held: { after, limit } })
    return application.answer
  }
  const pass = (ms: number): void => {
    const until = time.now() + ms
    while (time.step(until));
  }
  return { message, open, held, pass, deliveries, application, proposed }
}

test('after a change of leader, a message that its consumer still handles keeps the start time of its attempt', () => {
  const { message, open, held, pass } = scene()
  pass(100)
  open([{ token: TOKEN, id: message, attempt: 1, begunMs: 60_000 }])
  pass(500)
  expect(held()).toEqual([{ id: message, attempt: 1, consumer: 'ann', begunMs: 60_500 }])
})

test('a leader lists those messages of a queue that consumers are handling, from a given id on and up to a limit', () => {
  const { message, open, held, pass } = scene()
  pass(2000)
  open([])
  expect(held()).toEqual([{ id: message, attempt: 1, consumer: 'ann' }])
  expect([held('others'), held(QUEUE, message), held(QUEUE, 0, 0)]).toEqual([[], [], []])
})

test('a holder that never opens its stream at the next leader can acknowledge its message', () => {
  const { message, pass, deliveries, application, proposed } = scene(true)
  const command = acknowledging(message)
  const request = bytes((writer) => {
    writer.u16(1)
    writer.u53(TOKEN)
    writer.raw(command)
  })
  deliveries.advance()
  deliveries.settle(application, 1, request)
  pass(2000)
  expect(proposed).toEqual([command])
})

test('a holder that never opens its stream at the next leader can extend its lease', () => {
  const { pass, deliveries, application } = scene(true)
  deliveries.advance()
  deliveries.extend(application, 1, { tokens: [TOKEN], leaseMs: 5000 })
  pass(2000)
  expect(application.answer).toBe(STATUS.ok)
})
