import { describe, expect, test } from 'vitest'
import type { QueueRules } from '../../../../../../src/contract/model/rules.ts'
import { LEVEL, LEVEL_0_2, LEVEL_0_3, type Level } from '../../../../../../src/native/format/command/level.ts'
import { configuring, QUEUE, TestShard } from './operations.ts'

test('if the rate is limited for each key, a new leader waits out a short period, whose deliveries it does not know', () => {
  const machine = new TestShard()
  machine.ok(configuring({ order: 'none', keyRate: 2, keyRatePeriodMs: 1000 }))
  for (const key of ['a', 'a', 'a', 'b', 'b', 'b']) machine.send(key, { key })
  const { queues } = machine.shard.view
  queues.lead(machine.ms * 1000)
  machine.ms += 999
  expect(machine.work()).toEqual([])
  machine.ms += 1
  expect(machine.work().sort()).toEqual(['a', 'a', 'b', 'b'])
})

describe.each([
  ['of the queue', { rate: 1, ratePeriodMs: 86_400_000 }],
  ['of a key', { keyRate: 1, keyRatePeriodMs: 86_400_000 }],
])('a rate of one message a day, %s', (_, rate) => {
  test('a rate limit of one message a day still holds after changes of leader, also on a restored replica', () => {
    const machine = new TestShard(LEVEL_0_2)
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
    const machine = new TestShard(LEVEL_0_2)
    machine.ok(configuring(rate))
    for (const payload of ['a', 'b', 'c']) machine.send(payload, { key: 'k' })
    expect(machine.work()).toEqual(['a'])
    machine.ok(configuring({ rate: 10, ratePeriodMs: 1000 }))
    expect(machine.work()).toEqual(['b', 'c'])
  })
})

test('a key of a queue keeps its turn among the other keys while its rate limit delays it', () => {
  const machine = new TestShard(LEVEL_0_2)
  machine.ok(configuring({ keyRate: 1, keyRatePeriodMs: 1000 }))
  for (const payload of ['first', 'second']) machine.send(payload, { key: 'ann' })
  expect(machine.work()).toEqual(['first'])
  machine.send('later')
  machine.ms += 1000
  expect(machine.work()).toEqual(['second', 'later'])
})

test.each([
  ['the queue', { rate: 100, ratePeriodMs: 60_000 }],
  ['a key', { keyRate: 100, keyRatePeriodMs: 60_000 }],
])('a new leader continues the window of %s from the log, and from a snapshot', (_, rate) => {
  const machine = new TestShard(LEVEL)
  machine.ok(configuring(rate))
  for (let at = 0; at < 60; at++) machine.send('m', { key: 'k' })
  expect(machine.work()).toHaveLength(60)
  machine.pass(30_000)
  for (let at = 0; at < 200; at++) machine.send('m', { key: 'k' })
  const copy = machine.copy()
  for (const each of [machine, copy]) {
    each.shard.view.queues.unholdAll()
    each.shard.view.queues.lead(each.ms * 1000)
    const delivered = [0, 29_999, 1, 30_000].map((ms) => {
      each.pass(ms)
      return each.work().length
    })
    expect(delivered).toEqual([40, 0, 60, 40])
  }
  expect(copy.shard.digest()).toBe(machine.shard.digest())
})

describe.each([
  ['the queue', (rate: number, ratePeriodMs: number) => ({ rate, ratePeriodMs })],
  ['a key', (keyRate: number, keyRatePeriodMs: number) => ({ keyRate, keyRatePeriodMs })],
])('after a change of the rate of %s', (_, rulesOf) => {
  /** Delivers three messages under a rate of 3 a minute, and then changes the rules. */
  function changed(level: Level, rules: Partial<QueueRules>): TestShard {
    const machine = new TestShard(level)
    machine.ok(configuring(rulesOf(3, 60_000)))
    for (let at = 0; at < 20; at++) machine.send('m', { key: 'k' })
    expect(machine.work()).toHaveLength(3)
    machine.ok(configuring(rules))
    return machine
  }

  function deliveredByNewLeader(machine: TestShard): number {
    machine.shard.view.queues.unholdAll()
    machine.shard.view.queues.lead(machine.ms * 1000)
    return machine.work().length
  }

  test.each([
    [5, 60_000, 2],
    [2, 60_000, 0],
    [3, 86_400_000, 0],
    [3, 10_000, 0],
  ])('to %i in %i ms, a new leader counts the earlier deliveries for that period', (rate, period, left) => {
    const machine = changed(LEVEL, rulesOf(rate, period))
    machine.pass(period - 1)
    const copy = machine.copy()
    for (const each of [machine, copy]) {
      expect(deliveredByNewLeader(each)).toBe(left)
      each.pass(1)
      expect(each.work()).toHaveLength(rate - left)
    }
    expect(copy.shard.digest()).toBe(machine.shard.digest())
  })

  test('to none, the shard forgets the deliveries', () => {
    const machine = changed(LEVEL, {})
    machine.ok(configuring(rulesOf(3, 60_000)))
    expect(deliveredByNewLeader(machine)).toBe(3)
  })

  test('in an entry of level 4, the shard forgets the deliveries as version 0.3.0 does', () => {
    expect(deliveredByNewLeader(changed(LEVEL_0_3, rulesOf(5, 60_000)))).toBe(5)
  })
})

test('a delivery takes up room in the window until a period after its handler has begun', () => {
  const machine = new TestShard(LEVEL)
  machine.ok(configuring({ rate: 1, ratePeriodMs: 1000 }))
  for (const payload of ['a', 'b']) machine.send(payload)
  const held = machine.shard.view.queues.hold(QUEUE, machine.ms * 1000, true)
  machine.ms += 5000
  expect(machine.hold()).toBeUndefined()
  held?.count?.(machine.ms * 1000)
  machine.ms += 999
  expect(machine.hold()).toBeUndefined()
  machine.ms += 1
  expect(machine.hold()?.payload).toBe('b')
})
