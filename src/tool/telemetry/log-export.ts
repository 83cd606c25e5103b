/** Sends the events of the process's log to an OTLP collector. */

import type { Environment } from '../../api/runtime/options.ts'
import { type ExportPorts, ExportQueue } from '../../telemetry/export/export-queue.ts'
import { otlpHeaders } from '../../telemetry/export/headers.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import { otlpLogs } from '../../telemetry/log/otlp.ts'
import { post } from './collector.ts'

export interface LogExportPorts extends Pick<ExportPorts<LogEvent>, 'clock' | 'scheduler' | 'random' | 'lose'> {
  readonly environment: Environment
  warn(message: string, code: string): void
}

/** @param otlp the collector's URL, without `/v1/logs` */
export function logExport(otlp: string, ports: LogExportPorts): ExportQueue<LogEvent> {
  const collector = { url: `${otlp}/v1/logs`, headers: otlpHeaders(ports.environment, 'LOGS') }
  const service = ports.environment.OTEL_SERVICE_NAME ?? 'troupe'
  return new ExportQueue({
    ...ports,
    send: (events, signal) => post(collector, JSON.stringify(otlpLogs(events, service)), events.length, signal),
    bytesOf: (event) => JSON.stringify(event).length,
    warn: (reason) => ports.warn(`the log does not reach ${collector.url} (option \`otlp\`): ${reason}`, 'UNREACHABLE'),
  })
}
