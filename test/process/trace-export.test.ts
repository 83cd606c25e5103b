import { expect, test } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { LAST_EXPORT_MS } from '../../src/tool/telemetry/collector.ts'
import { TraceExport } from '../../src/tool/telemetry/trace-export.ts'
import { VirtualTime } from '../unit/native/client/world.ts'
import { span } from '../unit/telemetry/trace/spans.ts'
import { CollectorServer, type Reply } from './collector-server.ts'
import { until } from './os-process.ts'

interface Reports {
  /** A clock that stands still, so that no answer of a collector is too late on a busy machine. */
  readonly time: VirtualTime
  readonly traces: TraceExport
  readonly warnings: string[]
  readonly lost: Record<string, number>
}

function startTraces(options: { readonly otlp?: string; readonly zipkin?: string }): Reports {
  const time = new VirtualTime()
  const warnings: string[] = []
  const lost: Record<string, number> = {}
  const traces = new TraceExport(
    { otlp: options.otlp, zipkin: options.zipkin },
    {
      clock: time,
      scheduler: time,
      random: new SeededRandom(1),
      environment: { OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20abc' },
      warn: (message) => warnings.push(message),
      lost: (collector, spans) => {
        lost[collector] = (lost[collector] ?? 0) + spans
      },
    },
  )
  return { time, traces, warnings, lost }
}

test('each trace collector gets the spans in its own format, and only the OTLP collector gets the OTLP headers', async () => {
  await using server = await CollectorServer.start()
  const { traces, warnings, lost } = startTraces({ otlp: server.url, zipkin: server.url })
  traces.add([span()])
  await traces.close()
  const [otlp, zipkin] = server.received.toSorted((one, other) => (one.path < other.path ? 1 : -1))
  expect(otlp).toMatchObject({ path: '/v1/traces', headers: { authorization: 'Bearer abc' } })
  expect(otlp?.body).toHaveProperty('resourceSpans')
  expect(zipkin).toMatchObject({ path: '/api/v2/spans', body: [{ name: 'set users' }] })
  expect(zipkin?.headers).not.toHaveProperty('authorization')
  expect([warnings, lost]).toEqual([[], {}])
})

test.each<[string, Reply | undefined, string]>([
  ['refuses the token', { status: 401, body: 'no\nsuch token' }, 'it answers 401 Unauthorized no such token'],
  ['is overloaded', { status: 503, headers: { 'retry-after': '30' } }, 'it answers 503 Service Unavailable'],
  ['is elsewhere', { status: 302, headers: { location: 'http://127.0.0.1:1/' } }, 'it answers 302 Found'],
  ['refuses a span', { status: 200, body: '{"partialSuccess":{"rejectedSpans":"1"}}' }, 'it refuses some'],
  ['never answers', undefined, 'it does not answer'],
])('a collector that %s is reported, and its spans are counted as lost', async (_, reply, reason) => {
  await using server = await CollectorServer.start()
  server.reply = reply
  const { time, traces, warnings, lost } = startTraces({ otlp: server.url })
  traces.add([span()])
  const closed = traces.close()
  await until(() => server.received.length === 1)
  if (reply === undefined) await time.advance(LAST_EXPORT_MS)
  await closed
  expect(warnings).toEqual([expect.stringContaining(reason)])
  expect([server.received.length, lost]).toEqual([1, { otlp: 1 }])
})

test('Troupe reports a trace collector that it cannot reach, with the reason', async () => {
  const server = await CollectorServer.start()
  await server[Symbol.asyncDispose]()
  const { traces, warnings, lost } = startTraces({ zipkin: server.url })
  traces.add([span()])
  await traces.close()
  expect(warnings).toEqual([expect.stringMatching(/\/api\/v2\/spans \(option `zipkin`\): .*ECONNREFUSED/)])
  expect(lost).toEqual({ zipkin: 1 })
})
