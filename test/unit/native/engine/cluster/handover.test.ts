import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

test('a delayed message that is due while a leader fails to hand over its shard is delivered soon afterwards', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  const driver = cluster.application(true)
  await cluster.run(5000)
  const message = { key: '', headers: {}, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  const queue = { name: 'jobs', rules: RULES }
  const sent = driver.queues.send(queue, { ...message, payload: new Uint8Array(1), delay: 1000 }, {})
  await cluster.run(500)
  await sent
  const leader = cluster.nodes.findIndex(({ groups }) => groups.get(1 as never)?.isLeader === true)
  const successor = (leader + 1) % 3
  cluster.computers[successor]?.pause()
  cluster.nodes[leader]?.groups.get(1 as never)?.submit({ type: 'transfer', to: `n${successor + 1}` as NodeId })
  await cluster.run(3000)
  const stats = driver.queueAdmin.stats('jobs', {})
  await cluster.run(500)
  expect(await stats).toMatchObject({ waiting: 1, delayed: 0 })
})
