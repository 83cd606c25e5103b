import { expect, test } from 'vitest'
import { DEFAULT_QUEUE_RULES } from '../../../../../../src/contract/model/rules.ts'
import { limitAt } from '../../../../../../src/native/engine/machine/former/rules.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { MACHINE_LIMITS } from '../../../../../../src/native/engine/machine/table/limits.ts'
import { granting } from '../lease/operations.ts'
import { apply } from '../operations.ts'
import { configuring } from '../queue/operations.ts'

test('a shard passes the limits that it was given on to its maps, queues and topics, even after it was restored', () => {
  const shard = new Shard({ ...SHARD_LIMITS, queues: 0, leases: 0 })
  const refused = [{ status: 'full' }, { status: 'full' }]
  const commands = [configuring(DEFAULT_QUEUE_RULES), granting(1)]
  expect(apply(shard, 1, ...commands)).toMatchObject(refused)
  shard.restore(new Shard().freeze().chunks())
  expect(apply(shard, 2, ...commands)).toMatchObject(refused)
})

test('until all nodes support command level 3, a shard keeps its limit of 10,000 queues, topics and consumer groups', () => {
  expect([2, 3].map((level) => limitAt(level, MACHINE_LIMITS.queues))).toEqual([10_000, 100_000])
  expect(limitAt(1, 8)).toBe(8)
})
