import { describe, expect, test } from 'vitest'
import { CORRECTED_LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { configuring, TestShard } from './operations.ts'

test('if the rate is limited for each key, each key may deliver one message at once after a change of leader, and then follows its rate', () => {
  const machine = new TestShard()
  machine.ok(configuring({ order: 'none', keyRate: 2, keyRatePeriodMs: 1000 }))
  for (const key of ['a', 'a', 'a', 'b', 'b', 'b']) machine.send(key, { key })
  const { queues } = machine.shard.view
  queues.lead(machine.ms * 1000)
  expect(machine.work().sort()).toEqual(['a', 'b'])
  machine.ms += 499
  expect(machine.work()).toEqual([])
  machine.ms += 1
  expect(machine.work().sort()).toEqual(['a', 'b'])
})

describe.each([
  ['of the queue', { rate: 1, ratePeriodMs: 86_400_000 }],
  ['of a key', { keyRate: 1, keyRatePeriodMs: 86_400_000 }],
])('a rate of one message a day, %s', (_, rate) => {
  test('a rate limit of one message a day still holds after changes of leader, also on a restored replica', () => {
    const machine = new TestShard(CORRECTED_LEVEL)
    machine.ok(configuring(rate))
    for (const payload of ['a', 'b', 'c']) machine.send(payload, { key: 'k' })
    machine.shard.view.queues.lead(machine.ms * 1000)
    expect(machine.work()).toEqual(['a'])
    machine.pass(3_600_000)
    const copy = machine.copy()
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const each of [machine, copy]) {
      each.shard.view.queues.unholdAll()
      each.shard.view.queues.lead(each.ms * 1000)
      expect(each.work()).toEqual([])
      each.pass(23 * 3_600_000)
      expect(each.work()).toEqual(['b'])
    }
  })

  test('when a queue gets a rate limit, it may deliver as many messages at once as the limit allows in one period', () => {
    const machine = new TestShard(CORRECTED_LEVEL)
    machine.ok(configuring(rate))
    for (const payload of ['a', 'b', 'c']) machine.send(payload, { key: 'k' })
    expect(machine.work()).toEqual(['a'])
    machine.ok(configuring({ rate: 10, ratePeriodMs: 1000 }))
    expect(machine.work()).toEqual(['b', 'c'])
  })
})

test('a key of a queue keeps its turn among the other keys while its rate limit delays it', () => {
  const machine = new TestShard(CORRECTED_LEVEL)
  machine.ok(configuring({ keyRate: 1, keyRatePeriodMs: 1000 }))
  for (const payload of ['first', 'second']) machine.send(payload, { key: 'ann' })
  expect(machine.work()).toEqual(['first'])
  machine.send('later')
  machine.ms += 1000
  expect(machine.work()).toEqual(['second', 'later'])
})
