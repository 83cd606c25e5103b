/** Sends the metrics of the process to an OTLP collector at intervals, and the events of its log as they come. */

import type { Metrics } from '../../api/runtime/metrics.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { repeat } from '../../call/pause.ts'
import { VERSION } from '../../platform/system/version.ts'
import { ExportQueue } from '../../telemetry/export/export-queue.ts'
import type { Exports } from '../../telemetry/export/settings.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import { otlpLogs } from '../../telemetry/log/otlp.ts'
import { Deltas } from '../../telemetry/metric/delta.ts'
import { otlpMetrics } from '../../telemetry/metric/otlp.ts'
import { type ExporterPorts, failure, LAST_EXPORT_MS } from './collector.ts'

/** How long the node may take to add its part of the metrics. */
const NODE_MS: Millis = 1_000

export interface MetricExportPorts extends ExporterPorts {
  readonly startedAt: WallMillis
  readonly metrics: Metrics
  /** Counts exports of metrics that the collector never gets, or only in part. */
  lose(exports: number): void
}

/** Begins to export the metrics. Returns the function that ends this with a last export. */
export function exportMetrics(
  collector: NonNullable<Exports['metrics']>,
  ports: MetricExportPorts,
): () => Promise<void> {
  const { metrics, clock } = ports
  const { periodMs, isDelta } = collector
  // Exports wait as texts, which take less memory than their objects.
  const queue = new ExportQueue<string>(
    {
      ...ports,
      send: (exports, signal) => {
        const body = { resourceMetrics: exports.map((text) => JSON.parse(text)) }
        return ports.post(collector, { signal: 'metrics', body, items: exports.length }, signal)
      },
      bytesOf: ({ length }) => length,
      warn: (reason) => ports.warn(failure('metrics', collector, reason), 'UNREACHABLE'),
    },
    collector,
  )
  const deltas = new Deltas()
  let { startedAt } = ports
  const exportOnce = async (timeout: Millis): Promise<void> => {
    const samples = await metrics.samples(timeout)
    const [origin, now] = [{ resource: ports.resource(), version: VERSION, startedAt, isDelta }, clock.wallTime()]
    queue.add([JSON.stringify(otlpMetrics(isDelta ? deltas.of(samples) : samples, origin, now))])
    if (isDelta) startedAt = now
  }
  const stop = repeat(ports, periodMs, async () => {
    await exportOnce(NODE_MS).catch(() => ports.lose(1))
    return periodMs
  })
  return async () => {
    stop()
    await exportOnce(LAST_EXPORT_MS / 2)
    await queue.close(LAST_EXPORT_MS / 2)
  }
}

/** Returns the queue for the events of the log. */
export function logExport(
  collector: NonNullable<Exports['logs']>,
  ports: ExporterPorts & { lose(events: number): void },
): ExportQueue<LogEvent> {
  return new ExportQueue(
    {
      ...ports,
      send: (events, signal) => {
        const body = otlpLogs(events, ports.resource(), collector)
        return ports.post(collector, { signal: 'logs', body, items: events.length }, signal)
      },
      bytesOf: (event) => JSON.stringify(event).length,
      warn: (reason) => ports.warn(failure('logs', collector, reason), 'UNREACHABLE'),
    },
    collector,
  )
}
