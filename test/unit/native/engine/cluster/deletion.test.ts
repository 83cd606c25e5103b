import { expect, test } from 'vitest'
import type { NamedQueue, NamedTopic, OutgoingMessage } from '../../../../../src/contract/contract.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

const NO_LIMIT = Number.POSITIVE_INFINITY
const payload = Uint8Array.of(1)
const queue: NamedQueue = { name: 'jobs', rules: { ...RULES, limit: 1, single: true } }
const topic: NamedTopic = {
  name: 'events',
  rules: { partitions: 1, keepMs: NO_LIMIT, keepBytes: NO_LIMIT, keepCount: 1, compact: false },
}
const message: OutgoingMessage = {
  key: '',
  payload,
  headers: {},
  delay: 0,
  ttl: NO_LIMIT,
  priority: 0,
  deduplication: undefined,
}

async function settled<Value>(cluster: TestCluster, promise: Promise<Value>): Promise<Value> {
  promise.catch(() => {})
  await cluster.run(3000)
  return promise
}

test('after another application has deleted a queue or topic, the next message of an old sender sets its options again', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  await cluster.run(3000)
  const [one, other] = [cluster.application(true), cluster.application(true)]
  await settled(cluster, one.queues.send(queue, message, {}))
  await settled(cluster, one.topics.publish(topic, { key: 'k', payload, headers: {} }, {}))
  expect(await settled(cluster, other.queueAdmin.delete('jobs', {}))).toBe(1)
  await settled(cluster, other.topicAdmin.delete('events', {}))
  // The first message may arrive before the shard knows the rules of the queue again; the second one arrives later.
  await settled(cluster, one.queues.send(queue, message, {}))
  await expect(settled(cluster, one.queues.send(queue, message, {}))).rejects.toMatchObject({ code: 'FULL' })
  for (let at = 0; at < 2; at++) {
    await settled(cluster, one.topics.publish(topic, { key: 'k', payload, headers: {} }, {}))
  }
  const [partition] = await settled(cluster, other.topicAdmin.partitions(topic, {}))
  expect([partition?.first, partition?.end]).toEqual([1n, 2n])
})

test('if two applications create a topic with different numbers of partitions at the same time, all shards keep the same one of the two numbers', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 8)
  await cluster.run(3000)
  for (let at = 0; at < 5; at++) {
    const begun = [4, 8].map((partitions) => {
      const named = { name: `orders-${at}`, rules: { ...topic.rules, partitions } }
      return cluster.application(true).topics.publish(named, { key: 'k', payload, headers: {} }, {})
    })
    const ends = await settled(cluster, Promise.allSettled(begun))
    expect(ends.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
    const [known] = (await settled(cluster, cluster.application(true).topicAdmin.topics({}))).slice(at)
    const winner = ends[0]?.status === 'fulfilled' ? 4 : 8
    expect(known?.rules.partitions).toBe(winner)
  }
})
