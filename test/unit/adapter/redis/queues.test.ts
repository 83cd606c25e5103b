import { performance } from 'node:perf_hooks'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RedisLink } from '../../../../src/adapter/redis/link.ts'
import { RedisKeys } from '../../../../src/adapter/redis/names.ts'
import type { RedisParts } from '../../../../src/adapter/redis/parts.ts'
import type { QueueScripts } from '../../../../src/adapter/redis/queue-calls.ts'
import { RedisQueues } from '../../../../src/adapter/redis/queues.ts'
import { DEFAULT_QUEUE_RULES } from '../../../../src/contract/model/rules.ts'
import { MESSAGE } from '../../../../src/testing/conformance/scene.ts'

test('a sender that waits for room in Redis begins no attempt in the last third of its timeout', async () => {
  const link = new RedisLink({ scripts: [], addresses: [], isCluster: false })
  vi.spyOn(link, 'command').mockResolvedValue(null)
  const realNow = performance.now.bind(performance)
  const now = vi.spyOn(performance, 'now')
  onTestFinished(() => now.mockRestore())
  // The answer that the queue is full takes two thirds of the timeout.
  const send = vi.fn<QueueScripts['send']>(async () => {
    now.mockImplementation(() => realNow() + 400)
    return [Buffer.of()]
  })
  const parts = { link, names: new RedisKeys('troupe:'), settings: { refuseLoss() {} } } as RedisParts
  const queues = new RedisQueues(parts, { send } as unknown as QueueScripts)
  const queue = { name: 'jobs', rules: { ...DEFAULT_QUEUE_RULES, limit: 1, overflow: 'block' } } as const
  await expect(queues.send(queue, MESSAGE, { timeout: 600 })).rejects.toMatchObject({ code: 'TIMEOUT' })
  expect(send).toHaveBeenCalledOnce()
})
