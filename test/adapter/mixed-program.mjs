/**
 * A program with locks on etcd, a queue on NATS and an actor on Troupe's own engine, which prints its spans as one line
 * of JSON. `mixed-program.mjs ETCD NATS MONITOR DIRECTORY`
 */

import { trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { defineActor, defineQueue, open } from 'troupe'
import { etcd } from 'troupe/etcd'
import { nats } from 'troupe/nats'

const [etcdAddress = '', natsAddress = '', monitor = '', dataDir = ''] = process.argv.slice(2)
const exporter = new InMemorySpanExporter()
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
const tracer = trace.getTracer('shop')

const till = defineActor('till', {
  state: () => ({ sum: 0 }),
  handlers: {
    add: (self, /** @type {number} */ amount) => {
      self.state.sum += amount
      tracer.startSpan('print receipt').end()
      return self.state.sum
    },
  },
})

const troupe = await open({ dataDir, drivers: { locks: etcd(etcdAddress), queues: nats(natsAddress, { monitor }) } })
// The actor and the worker start outside the trace, so that only a message or a call can bring them its context.
await troupe.actors.register('till', await troupe.spawn(till))
const found = /** @type {import('troupe').ActorRef<any> | undefined} */ (await troupe.actors.lookup('till'))
const orders = troupe.queue(defineQueue('orders', { order: 'none' }))
/** @type {(sum: unknown) => void} */
let report = () => {}
const billed = new Promise((resolve) => {
  report = resolve
})
const worker = orders.work(
  ({ value }) => troupe.withLock('billing', async () => report(await found?.call.add?.(value))),
  { onFailure: report },
)

await tracer.startActiveSpan('POST /orders', async (request) => {
  await orders.send(7)
  request.end()
})
const sum = await billed
await worker.drain()
await troupe.close()

const spans = exporter.getFinishedSpans().map((span) => ({
  name: span.name,
  id: span.spanContext().spanId,
  trace: span.spanContext().traceId,
  parent: span.parentSpanContext?.spanId,
  error: span.attributes['error.type'],
}))
console.log(JSON.stringify({ sum, spans }))
