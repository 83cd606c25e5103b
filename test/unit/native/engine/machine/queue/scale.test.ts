import { expect, test } from 'vitest'
import { WorkCounter } from '../../../../../simulation/work-counter.ts'
import { configuring, sending, TestShard } from './operations.ts'

/** Sends many messages, in entries of a hundred. */
function send(machine: TestShard, count: number, content: Parameters<typeof sending>[1]): void {
  const batch = Array.from({ length: 100 }, () => sending('x', content))
  for (let sent = 0; sent < count; sent += batch.length) machine.do(...batch)
}

test('ten messages of high priority come before a million of low priority, which still get at least 1 % of the deliveries', {
  tags: 'long',
}, () => {
  const machine = new TestShard()
  machine.ok(configuring({ limit: 2_000_000 }))
  send(machine, 1_000_000, {})
  for (let n = 0; n < 10; n++) machine.send('high', { priority: 9 })
  expect(machine.holdAll(10)).toEqual(Array.from({ length: 10 }, () => 'high'))
  for (let n = 0; n < 1000; n++) machine.send('high', { priority: 9 })
  const low = machine.holdAll(1000).filter((payload) => payload === 'x').length
  expect(low).toBeGreaterThanOrEqual(10)
})

test('when many delayed messages are due at once, the shard makes them available in several steps', {
  tags: 'long',
}, () => {
  const machine = new TestShard()
  const delayed = Array.from({ length: 12_000 }, () => sending('x', { due: 1_000_000 }))
  machine.do(...delayed)
  machine.pass(1000)
  const counts = [machine.stats().delayed]
  while (machine.shard.dueAt <= machine.ms * 1000) {
    machine.do()
    counts.push(machine.stats().delayed)
  }
  expect(counts).toEqual([7000, 2000, 0])
  expect(machine.copy().shard.digest()).toBe(machine.shard.digest())
})

test.each([
  ['key', {}],
  ['none', {}],
  ['none', { A: 10 }],
] as const)(
  'ten messages of one key are delivered soon beside 100,000 of another (order %s, weights %j)',
  { tags: 'long' },
  (order, keyWeights) => {
    const machine = new TestShard()
    machine.ok(configuring({ order, keyWeights, limit: 2_000_000 }))
    send(machine, 100_000, { key: 'A' })
    for (let n = 0; n < 10; n++) machine.send('B', { key: 'B' })
    const worked = machine.work(10 * (1 + ('A' in keyWeights ? keyWeights.A : 1)))
    expect(worked.filter((payload) => payload === 'B')).toHaveLength(10)
  },
)

test('a change of the limits for keys does not make a queue sort its waiting messages again', {
  tags: 'long',
}, async () => {
  const counter = await WorkCounter.start()
  const costBeside = async (count: number): Promise<number> => {
    const machine = new TestShard()
    machine.ok(configuring({ limit: 2_000_000, order: 'none' }))
    send(machine, count, { key: 'A' })
    const cost = await counter.of(async () => {
      for (let keyConcurrency = 1; keyConcurrency <= 10; keyConcurrency++) {
        machine.ok(configuring({ limit: 2_000_000, order: 'none', keyConcurrency }))
      }
    })
    expect(machine.holdAll(20)).toHaveLength(10)
    return cost
  }
  // Code that runs only the first time must not count.
  await costBeside(100)
  const growth = (await costBeside(10_000)) - (await costBeside(100))
  counter.stop()
  // Such small counts vary with the functions that V8 has optimized. One pass over the messages would add 9,900.
  expect(growth).toBeLessThan(5000)
})
