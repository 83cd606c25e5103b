/** Sends all metrics of the process to an OTLP collector, once a minute. */

import type { Metrics } from '../../api/runtime/metrics.ts'
import type { Environment } from '../../api/runtime/options.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts, Timer, WallMillis } from '../../base/time.ts'
import { VERSION } from '../../platform/system/version.ts'
import { ExportQueue } from '../../telemetry/export/export-queue.ts'
import { otlpHeaders } from '../../telemetry/export/headers.ts'
import { otlpMetrics } from '../../telemetry/metric/otlp.ts'
import { LAST_EXPORT_MS, post } from './collector.ts'

const PERIOD_MS: Millis = 60_000
/** How long the node may take to add its part of the metrics. */
const NODE_MS: Millis = 1_000

export interface MetricExportPorts extends TimePorts {
  readonly random: Random
  readonly environment: Environment
  readonly startedAt: WallMillis
  readonly metrics: Metrics
  warn(message: string, code: string): void
  /** Counts exports of metrics that the collector never gets. */
  lost(exports: number): void
}

export class MetricExport {
  readonly #ports: MetricExportPorts
  readonly #delivery: ExportQueue<string>
  #timer: Timer | undefined
  #isClosed = false

  /**
   * Exports the metrics.
   *
   * @param otlp the collector's URL, without `/v1/metrics`
   */
  constructor(otlp: string, ports: MetricExportPorts) {
    this.#ports = ports
    const collector = { url: `${otlp}/v1/metrics`, headers: otlpHeaders(ports.environment, 'METRICS') }
    this.#delivery = new ExportQueue({
      clock: ports.clock,
      scheduler: ports.scheduler,
      random: ports.random,
      send: (exports, signal) => post(collector, `{"resourceMetrics":[${exports.join(',')}]}`, exports.length, signal),
      bytesOf: ({ length }) => length,
      lose: (exports) => ports.lost(exports),
      warn: (reason) => ports.warn(`metrics do not reach ${collector.url} (option \`otlp\`): ${reason}`, 'UNREACHABLE'),
    })
    this.#schedule()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#export(LAST_EXPORT_MS / 2)
    await this.#delivery.close(LAST_EXPORT_MS / 2)
  }

  #schedule(): void {
    const { clock, scheduler, environment } = this.#ports
    const period = Number(environment.OTEL_METRIC_EXPORT_INTERVAL) || PERIOD_MS
    this.#timer = scheduler.at(clock.now() + period, () => {
      void this.#export(NODE_MS).then(() => {
        if (!this.#isClosed) this.#schedule()
      })
    })
  }

  async #export(patience: Millis): Promise<void> {
    const { metrics, clock, environment, startedAt } = this.#ports
    const samples = await metrics.samples(patience)
    const resource = { 'service.name': environment.OTEL_SERVICE_NAME ?? 'troupe', ...instanceOf(metrics.origin) }
    const origin = { resource, version: VERSION, startedAt }
    this.#delivery.add([JSON.stringify(otlpMetrics(samples, origin, clock.wallTime()))])
  }
}

function instanceOf({ node }: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return node === undefined ? {} : { 'service.instance.id': node }
}
