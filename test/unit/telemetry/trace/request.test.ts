import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import { TRACE_SCOPES } from '../../../../src/platform/otel/tracing.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { openRemoteWorld } from '../../api/actor/remote-world.ts'
import { partsUs, totalUs } from './parts.ts'

const REQUESTS = 100
const orders = defineQueue<number>('orders', { retry: fixedDelay(500) })
const carts = defineMap<number>('carts')

test('in the slowest traces of requests through a queue, a retry, an actor and a map, the parts add up to within 5 % of the total', {
  tags: 'long',
}, async () => {
  const { cluster, open, settled } = await openRemoteWorld(['n1', 'n2', 'n3'])
  const spans: SpanRecord[] = []
  open('n3').driver.spans?.collect((ended) => spans.push(...ended))
  const driver = cluster.applicationAt('n3')
  const computer = cluster.computerOf(driver)
  const tracing = { service: 'shop', scopes: TRACE_SCOPES }
  const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork(), tracing })
  const add = async (_self: unknown, order: number): Promise<void> => {
    await troupe.map(carts).set(`${order}`, 1)
  }
  const cart = await settled(troupe.spawn(defineActor('cart', { state: () => 0, handlers: { add } })))
  troupe.queue(orders).work(async ({ value, attempt }) => {
    if (attempt === 1 && value % 50 === 0) throw new Error('try again')
    await cart.call.add(value)
  })
  await cluster.run(500)
  const ids = Array.from({ length: REQUESTS }, (_, at) => `${at + 1}`.padStart(32, '0'))
  for (const [order, id] of ids.entries()) {
    const headers = { traceparent: `00-${id}-${'2'.repeat(16)}-01` }
    await settled(troupe.trace('POST /orders', () => troupe.queue(orders).send(order), { headers }))
    await cluster.run(5)
  }
  await cluster.run(1_000)
  const traces = ids.map((id) => spans.filter(({ traceId }) => traceId === id))
  const [slowest = [], percentile99 = []] = traces.toSorted((one, other) => totalUs(other) - totalUs(one))
  for (const trace of [slowest, percentile99]) {
    const stages = ['route', 'append', 'sync', 'replicate', 'execute', 'wait', 'delay'].map((name) => `troupe.${name}`)
    const steps = ['POST /orders', 'send orders', 'process orders', 'cart/add', 'set carts', 'settle orders']
    expect(trace.map(({ name }) => name)).toEqual(expect.arrayContaining([...steps, ...stages]))
    expect(Math.abs(partsUs(trace) / totalUs(trace) - 1)).toBeLessThan(0.05)
  }
})
