import { expect, test } from 'vitest'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import { World } from '../world.ts'

const NO_LIMIT = Number.POSITIVE_INFINITY
const RULES = { keepMs: NO_LIMIT, keepBytes: NO_LIMIT, keepCount: NO_LIMIT, compact: false }
const RECORD = { key: 'k', headers: {}, payload: Uint8Array.of(1) }
const NAMES = ['a', 'a.b', 'aa', 'az', 'b']

test('a refused number of partitions changes nothing, although shards without records have forgotten the idle topic', async () => {
  const world = new World({ shards: 4 })
  const publish = (name: string, partitions: number): Promise<unknown> =>
    world.time.until(world.driver().topics.publish({ name, rules: { ...RULES, partitions } }, RECORD, {}))
  for (const name of NAMES) await publish(name, 1)
  const later = (world.time.wallTime() + 2 * 86_400_000) * 1000
  for (const shard of world.shards.keys()) world.machine(shard).apply(new BatchWriter().finish(later, LEVEL), () => {})
  for (const name of NAMES) {
    await expect(publish(name, 2)).rejects.toThrow('has 1 partitions')
    await expect(publish(name, 1)).resolves.toMatchObject({ offset: 1n })
  }
  await expect(publish('ab', 2)).resolves.toMatchObject({ offset: 0n })
})

test('after a refusal, a driver stops asking a shard that does not answer', async () => {
  const world = new World({ shards: 2 })
  const publish = (partitions: number): Promise<unknown> =>
    world.time.until(world.driver().topics.publish({ name: 'a', rules: { ...RULES, partitions } }, RECORD, {}))
  await publish(1)
  let questions = 0
  world.conduct = (_, { shard }) => {
    if (shard !== 1) return 'answer'
    questions++
    return 'ignore'
  }
  await expect(publish(2)).rejects.toThrow('has 1 partitions')
  await world.time.advance(60_000)
  expect(questions).toBe(1)
})
