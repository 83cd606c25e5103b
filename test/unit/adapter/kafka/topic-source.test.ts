import { expect, test, vi } from 'vitest'
import type { TopicCatalog } from '../../../../src/adapter/kafka/catalog.ts'
import type { KafkaCluster } from '../../../../src/adapter/kafka/cluster.ts'
import type { Place } from '../../../../src/adapter/kafka/protocol/call.ts'
import type { KafkaSubscription } from '../../../../src/adapter/kafka/subscription.ts'
import { TopicSource } from '../../../../src/adapter/kafka/topic-source.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { TroupeError } from '../../../../src/base/error.ts'

const topicOf = (name: string) => ({ name, error: 0, isInternal: false, partitions: [{ partition: 0, leader: 1 }] })

test('a subscription to a pattern in Kafka finds new topics even if one of them is deleted at the same moment', async () => {
  const found = [['orders.gone', 'orders.new'], ['orders.new']]
  const cluster = {
    describe: async () => ({ topics: (found.shift() ?? []).map(topicOf) }),
    // The leaders of a deleted topic never answer, until the call ends.
    askLeaders: (places: readonly Place[], _call: unknown, signal: AbortSignal) =>
      places.some(({ topic }) => topic === 'orders.gone')
        ? new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
        : Promise.resolve(places.map((place) => ({ ...place, error: 0, offset: 0n }))),
    run: (_options: object, _what: string, call: (signal: AbortSignal) => unknown) => {
      const end = new AbortController()
      setImmediate(() => end.abort(new TroupeError('TIMEOUT', 'late')))
      return call(end.signal)
    },
  }
  const read = vi.fn<(place: Place) => void>()
  const subscription = { places: [], read } as unknown as KafkaSubscription
  const end = new AbortController()
  const catalog = {} as TopicCatalog
  const source = new TopicSource(
    cluster as unknown as KafkaCluster,
    catalog,
    { name: 'orders.*', rules: defineTopic('orders').rules },
    'earliest',
  )
  const running = source.run(subscription, end.signal)
  await vi.waitFor(
    () => expect(read).toHaveBeenCalledWith({ topic: 'orders.new', partition: 0, error: 0, offset: 0n }),
    {
      timeout: 60_000,
    },
  )
  end.abort()
  await running
})
