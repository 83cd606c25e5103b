import { expect, test, vi } from 'vitest'
import { KafkaCluster } from '../../../../src/adapter/kafka/cluster.ts'
import type { KafkaConnection } from '../../../../src/adapter/kafka/protocol/connection.ts'

const BROKERS = [1, 2, 3].map((id) => ({ id, host: '127.0.0.1', port: id }))

test('a reader of Kafka finds the new leader, although its broker is cut off and still names itself', async () => {
  const cluster = new KafkaCluster(BROKERS.slice(0, 1), { clientId: 'test', tls: undefined, login: undefined })
  vi.spyOn(cluster, 'connect').mockImplementation(async ({ port }) => {
    const [brokers, leader] = port === 1 ? [BROKERS, 1] : [BROKERS.slice(1), 3]
    const topics = [{ name: 'orders', error: 0, partitions: [{ partition: 0, leader }] }]
    return { send: async () => ({ brokers, controller: leader, topics }) } as unknown as KafkaConnection
  })
  const look = async (): Promise<number | undefined> => {
    await cluster.describe(['orders'], new AbortController().signal)
    return cluster.leaderOf({ topic: 'orders', partition: 0 })?.port
  }
  await expect.poll(look).toBe(3)
  cluster.close()
})
