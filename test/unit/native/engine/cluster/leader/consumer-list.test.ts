import { expect, test } from 'vitest'
import { Deliveries, type DeliveryPorts } from '../../../../../../src/native/engine/cluster/leader/deliveries.ts'
import type { LeaderTime } from '../../../../../../src/native/engine/cluster/leader/leader-time.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { QUEUE, TestShard } from '../../machine/queue/operations.ts'

class Application extends Source {
  readonly answers: { readonly id: number; readonly status: number; readonly consumers: number }[] = []

  constructor() {
    super(false, () => true, [])
  }

  override reply(id: number, status: number, bytes: Uint8Array): void {
    if (status === REPLY.event) return
    const consumers = status === REPLY.status ? JSON.parse(new TextDecoder().decode(bytes)).length : 0
    this.answers.push({ id, status, consumers })
  }
}

/** A leader of this term, which is asked for a queue's consumers before they have found the new leader. */
function scene(term: number) {
  const time = new EventQueue()
  const machine = new TestShard()
  let isActive = true
  const deliveries = new Deliveries({
    barOf: () => undefined,
    inherited: () => undefined,
    clock: time,
    scheduler: time,
    time: { now: () => 0, when: () => 0 } as unknown as LeaderTime,
    isActive: () => isActive,
    queues: () => machine.shard.view.queues,
    term: () => term,
    touch: () => undefined,
    propose: () => undefined,
  } satisfies DeliveryPorts)
  const application = new Application()
  deliveries.advance()
  deliveries.tellConsumers(application, 1, { queue: QUEUE })
  deliveries.tellConsumers(application, 2, { queue: QUEUE, awaitsConsumers: true })
  const pass = (ms: number): void => {
    const until = time.now() + ms
    while (time.step(until));
  }
  const lose = (): void => {
    isActive = false
    deliveries.stepDown()
  }
  const open = (): void => deliveries.open(application, 9, { queue: QUEUE, consumer: 'c', consumption: 1, credit: 1 })
  return { application, pass, lose, open }
}

test('after a change of leader, the new leader waits for consumers of a queue to return before it lists them, if the caller allows that', () => {
  const { application, pass, open } = scene(2)
  expect(application.answers).toEqual([{ id: 1, status: REPLY.status, consumers: 0 }])
  pass(1000)
  open()
  pass(2000)
  expect(application.answers.slice(1)).toEqual([{ id: 2, status: REPLY.status, consumers: 1 }])
})

test('a leader that loses its leadership while it waits for consumers to return does not answer that the queue has none', () => {
  const { application, pass, lose } = scene(2)
  pass(1000)
  lose()
  pass(2000)
  expect(application.answers.slice(1)).toEqual([{ id: 2, status: REPLY.notLeader, consumers: 0 }])
})

test('the first leader that a shard has lists the consumers of a queue without waiting', () => {
  expect(scene(1).application.answers).toHaveLength(2)
})
