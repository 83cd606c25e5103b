import { afterEach, expect, test, vi } from 'vitest'
import { Metrics } from '../../../../src/api/runtime/metrics.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { exportMetrics } from '../../../../src/tool/telemetry/otlp-export.ts'
import { VirtualTime } from '../../native/client/world.ts'

afterEach(() => vi.unstubAllGlobals())

/** Exports the metrics of a program without a node to a collector that answers with `status`. */
function exporting(environment: Readonly<Record<string, string>> = {}, status = 200) {
  const time = new VirtualTime()
  const exported: { readonly resource: unknown }[] = []
  vi.stubGlobal('fetch', async (_: string, { body }: { readonly body: string }) => {
    exported.push(...JSON.parse(body).resourceMetrics)
    return { ok: status === 200, status, statusText: '', body: null }
  })
  const ports = { clock: time, scheduler: time }
  const source = { memories: [], origin: {}, usage: () => ({ residentBytes: 1, cpuSeconds: 1 }) }
  const troubles: string[] = []
  const end = exportMetrics('http://collector.invalid', {
    ...ports,
    environment,
    random: new SeededRandom(1),
    startedAt: 0,
    metrics: new Metrics({ ...ports, source, measures: undefined }),
    warn: (message, code) => troubles.push(`${code}: ${message}`),
    lose: (exports) => troubles.push(`${exports} lost`),
  })
  const countAfter = async (seconds: number): Promise<number> => {
    for (let second = 0; second < seconds; second++) await time.advance(1_000)
    return exported.length
  }
  return { exported, troubles, end, countAfter }
}

test.each([
  ['once a minute', {}, 60],
  ['as often as OTEL_METRIC_EXPORT_INTERVAL says', { OTEL_METRIC_EXPORT_INTERVAL: '20000' }, 20],
])('metrics are exported %s, and a last time at the end', async (_, environment, seconds) => {
  const { troubles, end, countAfter } = exporting(environment)
  expect([await countAfter(seconds - 1), await countAfter(6), await countAfter(seconds)]).toEqual([0, 1, 2])
  const ended = end()
  expect(await countAfter(2)).toBe(3)
  await ended
  expect(await countAfter(2 * seconds)).toBe(3)
  expect(troubles).toEqual([])
})

test('the metrics of a program without a node name the service, and no instance', async () => {
  const { exported, countAfter } = exporting({ OTEL_SERVICE_NAME: 'shop' })
  await countAfter(65)
  expect(exported[0]?.resource).toEqual({ attributes: [{ key: 'service.name', value: { stringValue: 'shop' } }] })
})

test('an export of metrics that the collector refuses is counted, and the log warns', async () => {
  const { troubles, countAfter } = exporting({}, 400)
  await countAfter(65)
  expect(troubles.toSorted()).toEqual([
    '1 lost',
    'UNREACHABLE: metrics do not reach http://collector.invalid/v1/metrics (option `otlp`): it answers 400',
  ])
})
