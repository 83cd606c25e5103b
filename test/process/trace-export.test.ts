import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { issueCertificate, makeAuthority } from '../../src/platform/network/issue-certificate.ts'
import { readOtel } from '../../src/platform/otel/settings.ts'
import { LAST_EXPORT_MS, post } from '../../src/tool/telemetry/collector.ts'
import { TraceExport } from '../../src/tool/telemetry/trace-export.ts'
import { VirtualTime } from '../unit/native/client/world.ts'
import { span } from '../unit/telemetry/trace/spans.ts'
import { CollectorServer, type Reply } from './collector-server.ts'
import { until } from './os-process.ts'

const BINARY = { 'content-type': 'application/x-protobuf' }

interface Reports {
  /** A clock that stands still, so that no answer of a collector is too late on a busy machine. */
  readonly time: VirtualTime
  readonly traces: TraceExport
  readonly warnings: string[]
  readonly lost: Record<string, number>
}

function startTraces(options: { readonly otlp?: string; readonly zipkin?: string }, variables = {}): Reports {
  const time = new VirtualTime()
  const warnings: string[] = []
  const lost: Record<string, number> = {}
  const traces = new TraceExport(
    readOtel({ OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20abc', ...variables }, options, false),
    {
      clock: time,
      scheduler: time,
      random: new SeededRandom(1),
      post,
      resource: () => ({ 'service.name': 'troupe', 'host.name': 'a', 'cloud.region': 'eu' }),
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
  [
    'refuses a span in binary',
    { status: 200, headers: BINARY, body: Uint8Array.of(10, 6, 8, 1, 18, 2, 110, 111) },
    '"no"',
  ],
  ['fails in binary', { status: 400, headers: BINARY, body: Uint8Array.of(8, 3, 18, 2, 110, 111) }, '{"message":"no"}'],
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

test('spans go out as compressed Protocol Buffers, within the limits, and with the shared attributes of the node', async () => {
  await using server = await CollectorServer.start()
  const variables = {
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
    OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip',
    OTEL_ATTRIBUTE_COUNT_LIMIT: '3',
    OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT: '200',
  }
  const { traces } = startTraces({ otlp: server.url }, variables)
  traces.add([span({ attributes: { text: '🙂'.repeat(300), whole: -5, part: 0.25, more: true } })])
  await traces.close()
  expect(server.received[0]?.headers).toMatchObject({ ...BINARY, 'content-encoding': 'gzip' })
  const values = [{ stringValue: '🙂'.repeat(200) }, { intValue: '-5' }, { doubleValue: 0.25 }]
  const spans = [{ name: 'set users', attributes: values.map((value) => ({ value })), droppedAttributesCount: '1' }]
  const resource = { attributes: [{ key: 'service.name', value: { stringValue: 'shop' } }, { key: 'cloud.region' }] }
  expect(server.received[0]?.body).toMatchObject({ resourceSpans: [{ resource, scopeSpans: [{ spans }] }] })
})

test.each([
  ['seconds', () => '600'],
  ['a date', () => new Date(Date.now() + 600_000).toUTCString()],
])('a collector may ask for a pause with %s in Retry-After', async (_, header) => {
  await using server = await CollectorServer.start()
  server.reply = { status: 429, headers: { 'retry-after': header() } }
  const batch = { signal: 'traces', body: {}, items: 1 } as const
  const outcome = await post({ url: server.url, source: '', headers: {} }, batch, new AbortController().signal)
  expect(outcome).toMatchObject({ type: 'unavailable', pauseMs: expect.closeTo(600_000, -6) })
})

test('the warning in a partial success is reported, and nothing counts as lost', async () => {
  await using server = await CollectorServer.start()
  server.reply = { status: 200, body: '{"partialSuccess":{"errorMessage":"quota is low"}}' }
  const { traces, warnings, lost } = startTraces({ otlp: server.url })
  traces.add([span()])
  await traces.close()
  expect([warnings, lost]).toEqual([[expect.stringContaining('quota is low')], {}])
})

test('a collector with an authority of its own, which demands a certificate, gets spans only with all three files', async () => {
  const validity = { from: new Date(0), until: new Date(Date.now() + 86_400_000) }
  const authority = makeAuthority('test', validity)
  const { certificate, key } = issueCertificate(authority, {
    ...validity,
    name: 'a',
    hosts: ['127.0.0.1'],
    isForNodes: true,
  })
  await using server = await CollectorServer.start({
    ca: authority.certificate,
    cert: certificate,
    key,
    requestCert: true,
  })
  const folder = mkdtempSync(join(tmpdir(), 'troupe-otlp-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const texts = { CERTIFICATE: authority.certificate, CLIENT_CERTIFICATE: certificate, TRACES_CLIENT_KEY: key }
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(folder, name), text)
  const files = Object.keys(texts).map((name) => [`OTEL_EXPORTER_OTLP_${name}`, join(folder, name)])
  const counts: number[] = []
  for (const given of [files.slice(1), files.slice(0, 1), files]) {
    const { traces } = startTraces({ otlp: server.url }, Object.fromEntries(given))
    traces.add([span()])
    await traces.close()
    counts.push(server.received.length)
  }
  expect(counts).toEqual([0, 0, 1])
})

test('the warning about a variable that has a key in the place of a path names the variable, and not the key', async () => {
  await using server = await CollectorServer.start()
  const variables = { OTEL_EXPORTER_OTLP_CLIENT_KEY: '-----BEGIN PRIVATE KEY-----\nsecret' }
  const { traces, warnings } = startTraces({ otlp: server.url.replace('http:', 'https:') }, variables)
  traces.add([span()])
  await traces.close()
  expect(warnings.join()).not.toContain('secret')
  expect(warnings).toEqual([expect.stringContaining('CLIENT_KEY')])
})

test("spans that the application's SDK has got go to the collector of an option, but not to that of a variable", async () => {
  await using server = await CollectorServer.start()
  const { traces } = startTraces({ zipkin: server.url }, { OTEL_EXPORTER_OTLP_ENDPOINT: server.url })
  traces.add([span({ isInSdk: true })])
  await traces.close()
  expect(server.received.map(({ path }) => path)).toEqual(['/api/v2/spans'])
})
