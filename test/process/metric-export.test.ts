import { afterEach, expect, test } from 'vitest'
import { CollectorServer } from './collector-server.ts'
import { endAll, freePorts, main, OsProcess, until } from './os-process.ts'

afterEach(endAll)

test('a node sends its metrics to the OTLP collector, with its name and the headers for metrics', async () => {
  await using server = await CollectorServer.start()
  const [port] = await freePorts(1)
  const words = ['start', '--node', 'n1', '--listen', `127.0.0.1:${port}`, '--otlp', server.url]
  const node = new OsProcess(process.execPath, [main, ...words], {
    OTEL_METRIC_EXPORT_INTERVAL: '200',
    OTEL_EXPORTER_OTLP_METRICS_HEADERS: 'x-team=shop',
  })
  const request = () => server.received.find(({ path }) => path === '/v1/metrics')
  await until(() => request() !== undefined)
  node.kill('SIGTERM')
  await node.ended
  const attributes = [
    { key: 'service.name', value: { stringValue: 'troupe' } },
    { key: 'service.instance.id', value: { stringValue: 'n1' } },
  ]
  const hints = { name: 'troupe_map_hints', sum: expect.objectContaining({ isMonotonic: true }) }
  const metrics = expect.arrayContaining([expect.objectContaining(hints)])
  const exported = { resource: { attributes }, scopeMetrics: [expect.objectContaining({ metrics })] }
  expect(request()?.headers).toMatchObject({ 'content-type': 'application/json', 'x-team': 'shop' })
  expect(request()?.body).toEqual({ resourceMetrics: expect.arrayContaining([exported]) })
})
