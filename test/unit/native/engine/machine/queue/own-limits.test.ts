import { expect, test } from 'vitest'
import { LEVEL, LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { retrying, sending, TestShard } from './operations.ts'

const DEBOUNCED = { deduplication: 'd', mode: 'debounce', due: 600_000, maxDelayMs: 1000 } as const

test.each([
  [LEVEL_0_2, '1', 0],
  [LEVEL, '1', 1],
  [LEVEL, 'one', 0],
])('in log entries of level %i, a failed message whose own limit is %s gives %i dead letters', (level, most, dead) => {
  const machine = new TestShard(level)
  machine.ok(retrying(machine.send('a', { headers: { 'troupe-max-attempts': most } })))
  expect(machine.stats().dead).toBe(dead)
})

test('a log entry of level 3 refuses a longest delay, as version 0.2.0 does', () => {
  expect(new TestShard(LEVEL_0_2).do(sending('a', DEBOUNCED))[0]?.status).toBe('malformed')
})

test('a replica from a snapshot ends the longest delay at the same time, and the message then waits from that time', () => {
  const machine = new TestShard(LEVEL)
  const first = machine.ms
  machine.send('a', DEBOUNCED)
  machine.pass(300)
  machine.do(sending('b', DEBOUNCED))
  const copy = machine.copy()
  for (const each of [machine, copy]) {
    each.pass(500)
    each.do(sending('c', DEBOUNCED))
    each.pass(199)
    expect(each.work()).toEqual([])
    each.pass(1)
    expect([each.stats().oldest, each.work()]).toEqual([(first + 1000) * 1000, ['c']])
  }
  expect(copy.shard.digest()).toBe(machine.shard.digest())
})
