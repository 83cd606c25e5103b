import { expect, test } from 'vitest'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import { World } from '../world.ts'

const DAY = 86_400_000
const RECORD = { key: 'k', headers: {}, payload: Uint8Array.of(1) }

test('a program without a retention gives shards that forgot a topic its present retention, not an earlier one', async () => {
  const world = new World({ shards: 4 })
  const [reader, omitting] = [world.driver(), defineTopic('ledger')]
  const publishWith = (retention: number): Promise<unknown> =>
    world.time.until(world.driver().topics.publish(defineTopic('ledger', { retention }), RECORD, {}))
  await publishWith(DAY)
  await world.time.until(reader.topics.publish(omitting, RECORD, {}))
  await publishWith(365 * DAY)
  await world.time.advance(2 * DAY)
  const now = world.time.wallTime() * 1000
  for (const shard of world.shards.keys()) world.machine(shard).apply(new BatchWriter().finish(now, LEVEL), () => {})
  for (let key = 0; key < 40; key++)
    await world.time.until(reader.topics.publish(omitting, { ...RECORD, key: `${key}` }, {}))

  const later = now + 10 * DAY * 1000
  for (const shard of world.shards.keys()) world.machine(shard).apply(new BatchWriter().finish(later, LEVEL), () => {})
  const partitions = await world.time.until(reader.topicAdmin.partitions(omitting, {}))
  expect(partitions.reduce((sum, { records }) => sum + records, 0)).toBe(43)
})
