import { expect, onTestFinished, test, vi } from 'vitest'
import type { TopicCatalog, WantedTopic } from '../../../../src/adapter/kafka/catalog.ts'
import type { KafkaCluster } from '../../../../src/adapter/kafka/cluster.ts'
import { KafkaPublisher } from '../../../../src/adapter/kafka/publisher.ts'
import { REAL_TIME } from '../../../../src/adapter/shared/time.ts'

test('the fake timers of a test do not shorten the timeout of a record', async () => {
  const at = vi.spyOn(REAL_TIME.scheduler, 'at')
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => {
    vi.useRealTimers()
    at.mockRestore()
  })
  const catalog = { known: () => undefined, open: () => new Promise(() => {}) } as unknown as TopicCatalog
  const publisher = new KafkaPublisher({} as KafkaCluster, catalog)
  const record = { key: undefined, value: new Uint8Array(1), headers: [] }
  const end = new AbortController()
  const before = REAL_TIME.clock.now()
  const published = publisher.publish({ name: 'orders' } as WantedTopic, record, { timeout: 5000, signal: end.signal })
  end.abort('stop')
  await expect(published).rejects.toBe('stop')
  expect(at.mock.calls[0]?.[0]).toBeGreaterThanOrEqual(before + 5000)
})
