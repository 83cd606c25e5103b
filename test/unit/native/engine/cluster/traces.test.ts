import { expect, test } from 'vitest'
import type { TracedOptions } from '../../../../../src/contract/facet/call.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import type { SpanRecord, TracedCall } from '../../../../../src/telemetry/span.ts'
import { TestCluster } from './cluster.ts'

const context = { traceId: '1'.repeat(32), spanId: '2'.repeat(16), isSampled: true }
const span: SpanRecord = {
  traceId: context.traceId,
  spanId: context.spanId,
  name: 'set users',
  kind: 'client',
  startUs: 1,
  durationUs: 2,
  attributes: {},
  service: 'test',
}

async function set(cluster: TestCluster, driver: CompleteDriver, key: string, bytes = 8): Promise<TracedCall> {
  const trace: TracedCall = { context }
  const options: TracedOptions = { trace }
  let isDone = false
  const done = driver.maps.set('users', key, new Uint8Array(bytes), options).then(() => {
    isDone = true
  })
  while (!isDone) await cluster.run(1)
  await done
  return trace
}

test('the trace of a write shows how long the leader took for each stage, also if another node forwarded the write', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4, { delayMs: 5 })
  const driver = cluster.applicationAt('n1')
  await cluster.run(2_000)
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
    const began = cluster.queue.now()
    const { stages } = await set(cluster, driver, key)
    const total = cluster.queue.now() - began
    const { gatherMs = -1, syncMs = -1, replicateMs = -1, executeMs = -1 } = stages ?? {}
    for (const time of [gatherMs, syncMs, replicateMs, executeMs]) expect(time).toBeGreaterThanOrEqual(0)
    // The leader waits for one of two followers, which are 5 ms away in each direction.
    expect(syncMs + replicateMs).toBeGreaterThan(6)
    expect(gatherMs + syncMs + replicateMs + executeMs).toBeLessThanOrEqual(total)
  }
})

test('a write that fills its log entry keeps its trace', async () => {
  const cluster = new TestCluster(['n1'])
  const driver = cluster.applicationAt('n1')
  await cluster.run(2_000)
  expect((await set(cluster, driver, 'large', 70_000)).stages?.executeMs).toBeGreaterThanOrEqual(0)
})

test('programs record spans only while some collector wants them, and every collector gets them', async () => {
  const cluster = new TestCluster(['n1'])
  const [program, collector] = [cluster.applicationAt('n1'), cluster.applicationAt('n1')]
  expect(program.spans?.isWanted).toBe(undefined)
  await cluster.run(500)
  expect(program.spans?.isWanted).toBe(false)
  const received: SpanRecord[] = []
  const end = collector.spans?.collect((spans) => received.push(...spans))
  await cluster.run(100)
  expect(program.spans?.isWanted).toBe(true)
  program.spans?.report([span, null, { traceId: 'x' }, { ...span, attributes: { list: [1] } }, span] as never)
  await cluster.run(100)
  expect(received).toEqual([span, span])
  end?.()
  await cluster.run(100)
  expect(program.spans?.isWanted).toBe(false)
})

test('a report of spans that is too long for one frame is sent in parts, and a single span that is too long is dropped', async () => {
  const cluster = new TestCluster(['n1'])
  const [program, collector] = [cluster.applicationAt('n1'), cluster.applicationAt('n1')]
  await cluster.run(500)
  const received: SpanRecord[] = []
  collector.spans?.collect((spans) => received.push(...spans))
  await cluster.run(100)
  const long = { ...span, attributes: { text: 'x'.repeat(600_000) } }
  program.spans?.report([long, long, { ...span, name: 'x'.repeat(2_000_000) }])
  await cluster.run(100)
  expect(received).toEqual([long, long])
})

test('a watch gets the trace of a write with its change, also through other nodes, and no trace with other changes', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4)
  const [writer, watcher] = [cluster.applicationAt('n1'), cluster.applicationAt('n2')]
  await cluster.run(2_000)
  const seen: Record<string, unknown> = {}
  const watch = async (): Promise<void> => {
    for await (const { type, key, headers } of watcher.watches.watch('users', { from: '', until: '' }, {}))
      seen[`${type} ${key}`] = headers
  }
  void watch()
  await cluster.run(500)
  const traced: TracedOptions = { trace: { context: { ...context, baggage: 'tenant=7' } } }
  for (const key of ['a', 'b', 'c', 'd']) void writer.maps.set('users', key, new Uint8Array(8), key < 'c' ? traced : {})
  void writer.maps.delete('users', 'c', traced)
  await cluster.run(500)
  const headers = { traceparent: `00-${context.traceId}-${context.spanId}-01`, baggage: 'tenant=7' }
  expect(seen).toStrictEqual({
    'set a': headers,
    'set b': headers,
    'set c': undefined,
    'set d': undefined,
    'delete c': headers,
  })
})
