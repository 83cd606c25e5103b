/** Keeps the spans that the telemetry thread receives, and sends them to tracing systems. */

import type { Settings } from '../../api/runtime/options.ts'
import { VERSION } from '../../platform/system/version.ts'
import { ExportQueue } from '../../telemetry/export/export-queue.ts'
import { otlpHeaders } from '../../telemetry/export/headers.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import { otlpTraces } from '../../telemetry/trace/otlp.ts'
import { sampleRatio } from '../../telemetry/trace/sample.ts'
import { spanBytes } from '../../telemetry/trace/size.ts'
import { TraceStore } from '../../telemetry/trace/store.ts'
import { zipkinSpans } from '../../telemetry/trace/zipkin.ts'
import { type Collector, type ExporterPorts, LAST_EXPORT_MS, post } from './collector.ts'

export interface TraceExportPorts extends ExporterPorts {
  /** Counts spans that a collector, or all of them, never get. */
  lost(collector: 'otlp' | 'zipkin' | 'all', spans: number): void
}

type Format = (spans: readonly SpanRecord[], version: string) => unknown

export class TraceExport {
  readonly store: TraceStore
  readonly #ports: TraceExportPorts
  readonly #queues: ExportQueue<SpanRecord>[] = []

  constructor({ otlp, zipkin }: Pick<Settings, 'otlp' | 'zipkin'>, ports: TraceExportPorts) {
    const { environment } = ports
    this.#ports = ports
    this.store = new TraceStore({ ratio: sampleRatio(environment) })
    if (otlp !== undefined) {
      const headers = otlpHeaders(environment, 'TRACES')
      this.#exportTo('otlp', { url: `${otlp}/v1/traces`, headers }, otlpTraces)
    }
    if (zipkin !== undefined) this.#exportTo('zipkin', { url: `${zipkin}/api/v2/spans`, headers: {} }, zipkinSpans)
  }

  add(spans: readonly SpanRecord[]): void {
    const chosen = this.store.add(spans)
    for (const queue of this.#queues) queue.add(chosen)
  }

  /** Counts spans that were lost on their way to this thread. */
  lose(spans: number): void {
    if (spans > 0) this.#ports.lost('all', spans)
  }

  async close(): Promise<void> {
    await Promise.all(this.#queues.map((queue) => queue.close(LAST_EXPORT_MS)))
  }

  #exportTo(name: 'otlp' | 'zipkin', collector: Collector, format: Format): void {
    const ports = this.#ports
    const queue = new ExportQueue<SpanRecord>({
      ...ports,
      send: (spans, signal) => post(collector, JSON.stringify(format(spans, VERSION)), spans.length, signal),
      bytesOf: spanBytes,
      lose: (spans) => ports.lost(name, spans),
      warn: (reason) => ports.warn(failure(name, collector.url, reason), 'UNREACHABLE'),
    })
    this.#queues.push(queue)
  }
}

function failure(name: 'otlp' | 'zipkin', url: string, reason: string): string {
  // People often use the port of OTLP over gRPC by mistake.
  const hint = new URL(url).port === '4317' ? '. Port 4317 is for gRPC: OTLP over HTTP has the port 4318' : ''
  return (
    `traces do not reach ${url} (option \`${name}\`): ${reason}${hint}. Troupe keeps trying, and counts lost spans ` +
    'in troupe_spans_lost_total.'
  )
}
