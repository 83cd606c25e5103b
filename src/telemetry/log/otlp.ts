/** Writes events of the log in the format of OTLP/HTTP with JSON (`/v1/logs`). */

import { otlpAttributes, otlpTime } from '../export/otlp-value.ts'
import type { LogEvent, LogLevel } from './event.ts'

/** The numbers that the data model of OpenTelemetry has for the levels. */
const SEVERITIES: Readonly<Record<LogLevel, number>> = { debug: 5, info: 9, warn: 13, error: 17 }

/** Encodes the events of one process. */
export function otlpLogs(events: readonly LogEvent[], service: string): object {
  const node = events.find((event) => event.node !== undefined)?.node
  const resource = { 'service.name': service, ...(node === undefined ? {} : { 'service.instance.id': node }) }
  const scopeLogs = [{ scope: { name: 'troupe' }, logRecords: events.map(recordOf) }]
  return { resourceLogs: [{ resource: { attributes: otlpAttributes(resource) }, scopeLogs }] }
}

function recordOf({ time, level, message, module, code, group, traceId, spanId, details }: LogEvent): object {
  const facts = Object.entries({ ...details, module, code, ...(group === undefined ? {} : { group }) })
  return {
    timeUnixNano: otlpTime(time),
    severityNumber: SEVERITIES[level],
    severityText: level.toUpperCase(),
    body: { stringValue: message },
    attributes: otlpAttributes(Object.fromEntries(facts.map(([name, value]) => [`troupe.${name}`, value]))),
    traceId,
    spanId,
  }
}
