import { expect, test } from 'vitest'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { configuring, QUEUE, TestShard } from './operations.ts'

test('the option `attemptTimeout` of a queue is still there after a snapshot was loaded', () => {
  const machine = new TestShard(LEVEL_0_2)
  machine.ok(configuring({ attemptMs: 5000 }))
  machine.send('film')
  const copy = machine.copy()
  expect(copy.shard.digest()).toBe(machine.shard.digest())
  for (const each of [machine, copy])
    expect(each.shard.view.queues.hold(QUEUE, 1_000_000)).toMatchObject({ attemptMs: 5000 })
})

test('until all nodes support command level 3, a shard refuses the option `attemptTimeout`, as version 0.1.0 does', () => {
  expect(new TestShard(LEVEL_0_2 - 1).do(configuring({ attemptMs: 5000 }))).toMatchObject([{ status: 'malformed' }])
})
