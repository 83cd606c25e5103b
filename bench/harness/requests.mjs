/** Makes calls as an application does that traces its requests with the SDK of OpenTelemetry. */

import { trace } from '@opentelemetry/api'
import {
  BatchSpanProcessor,
  NodeTracerProvider,
  ParentBasedSampler,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace-node'
import { repeat } from './inbox.mjs'

export const CALLS_PER_REQUEST = 10

/**
 * Starts the SDK, with an exporter that drops all spans. Returns a function that runs work as a request.
 * @param {number} sampled the part of all requests that the SDK records
 * @returns {(work: () => Promise<void>) => Promise<void>}
 */
export function startTracing(sampled) {
  /** @type {import('@opentelemetry/sdk-trace-node').SpanExporter} */
  const exporter = { export: (_spans, done) => done({ code: 0 }), shutdown: async () => {} }
  new NodeTracerProvider({
    sampler: new ParentBasedSampler({ root: new TraceIdRatioBasedSampler(sampled) }),
    spanProcessors: [new BatchSpanProcessor(exporter)],
  }).register()
  const tracer = trace.getTracer('bench')
  return (work) => tracer.startActiveSpan('request', (span) => work().finally(() => span.end()))
}

/**
 * Stores items in requests, so that they carry the traces of these.
 * @param {ReturnType<typeof startTracing>} request
 * @param {(count: number) => Promise<unknown>} fill
 * @param {number} count
 */
export function fillInRequests(request, fill, count) {
  return repeat(Math.ceil(count / CALLS_PER_REQUEST), () =>
    request(async () => {
      await fill(CALLS_PER_REQUEST)
    }),
  )
}
