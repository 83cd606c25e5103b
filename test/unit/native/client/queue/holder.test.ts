import { expect, test } from 'vitest'
import { DEFAULT_QUEUE_RULES } from '../../../../../src/contract/model/rules.ts'
import { World } from '../world.ts'

test('while a node of version 0.1.0 leads a shard, a program can inspect a message that a worker handles there, and wait for its result', async () => {
  const world = new World({ shards: 1 })
  const driver = world.driver()
  const queue = { name: 'jobs', rules: DEFAULT_QUEUE_RULES }
  const message = { key: '', payload: new Uint8Array(1), headers: {}, delay: 0, priority: 0, deduplication: undefined }
  const { id } = await world.time.until(driver.queues.send(queue, { ...message, ttl: Number.POSITIVE_INFINITY }, {}))
  expect(world.machine(0).view.queues.hold('jobs', world.time.wallTime() * 1000)).toBeDefined()
  // Answer like version 0.1.0, which knows only the question for the consumers of a queue.
  world.consumers = JSON.stringify([{ consumer: 'w', lastPollMs: 1, unsettled: 1, oldestUnsettledMs: 1 }])
  const found = await world.time.until(driver.messages.inspect('jobs', id, {}))
  expect(found).toMatchObject({ id, state: 'leased' })
  expect(found).not.toHaveProperty('holder')
  const result = world.time.until(driver.flows.result('jobs', id, { timeout: 3000 }))
  await expect(result).rejects.toMatchObject({ code: 'TIMEOUT' })
})
