/** Decides from the options `otlp` and `zipkin` and from OpenTelemetry's variables which telemetry goes where. */

import type { Millis } from '../../base/time.ts'
import type { Batching } from './export-queue.ts'
import type { Limits } from './otlp-value.ts'
import { MOST, type Variables } from './variables.ts'

export type Signal = 'traces' | 'metrics' | 'logs'

/** A receiver of one signal. */
export interface Collector extends Batching {
  readonly url: string
  /** The option or variable that has named the URL. */
  readonly source: string
  readonly headers: Readonly<Record<string, string>>
  readonly isBinary?: boolean
  readonly isCompressed?: boolean
  /** The paths of the files for TLS. */
  readonly files?: Readonly<Record<'ca' | 'cert' | 'key', string | undefined>>
}

export interface Exports {
  readonly traces: (Collector & Limits) | undefined
  readonly zipkin: (Collector & Limits) | undefined
  readonly metrics: (Collector & { readonly periodMs: Millis; readonly isDelta: boolean }) | undefined
  readonly logs: (Collector & Limits) | undefined
}

export interface CollectorOptions {
  readonly otlp?: string | undefined
  readonly zipkin?: string | undefined
}

export const NO_EXPORTS: Exports = { traces: undefined, zipkin: undefined, metrics: undefined, logs: undefined }

const OTLP = 'OTEL_EXPORTER_OTLP_'
const TIMEOUT_MS: Millis = 10_000

export function readExports(variables: Variables, options: CollectorOptions): Exports {
  const chosen = variables.choices(['otlp', 'zipkin', 'none'], 'OTEL_TRACES_EXPORTER')
  const isOff = chosen?.includes('none') === true
  const isZipkinOnly = chosen?.includes('otlp') === false && options.otlp === undefined
  const traces = isOff || isZipkinOnly ? undefined : otlpCollector(variables, 'traces', options.otlp, chosen)
  const zipkin = isOff ? undefined : zipkinCollector(variables, options.zipkin, chosen)
  const forSpans = (collector: Collector): Collector & Limits => ({
    ...batched(variables, 'BSP', collector),
    ...spanLimits(variables),
  })
  return {
    traces: traces && forSpans(traces),
    zipkin: zipkin && forSpans(zipkin),
    metrics: metricCollector(variables, options.otlp),
    logs: logCollector(variables, options.otlp),
  }
}

function metricCollector(variables: Variables, option: string | undefined): Exports['metrics'] {
  const chosen = variables.choices(['otlp', 'none'], 'OTEL_METRICS_EXPORTER')
  const collector = chosen?.includes('none') === true ? undefined : otlpCollector(variables, 'metrics', option, chosen)
  if (collector === undefined) return undefined
  // Troupe has only these ways, so other values are reported.
  variables.choice(['always_off'], 'OTEL_METRICS_EXEMPLAR_FILTER')
  variables.choice(['explicit_bucket_histogram'], `${OTLP}METRICS_DEFAULT_HISTOGRAM_AGGREGATION`)
  const temporality = variables.choice(['cumulative', 'delta', 'lowmemory'], `${OTLP}METRICS_TEMPORALITY_PREFERENCE`)
  return {
    ...collector,
    delayMs: 0,
    timeoutMs: shorter(collector.timeoutMs, variables.timeout('OTEL_METRIC_EXPORT_TIMEOUT')),
    periodMs: variables.integer(1, 'OTEL_METRIC_EXPORT_INTERVAL') ?? 60_000,
    isDelta: (temporality ?? 'cumulative') !== 'cumulative',
  }
}

/** The log is exported only on request, because Jaeger takes no logs. */
function logCollector(variables: Variables, option: string | undefined): Exports['logs'] {
  const chosen = variables.choices(['otlp', 'none'], 'OTEL_LOGS_EXPORTER')
  const isAsked = chosen === undefined ? variables.url(`${OTLP}LOGS_ENDPOINT`) !== undefined : !chosen.includes('none')
  const collector = isAsked ? otlpCollector(variables, 'logs', option, chosen) : undefined
  return collector && { ...batched(variables, 'BLRP', collector), ...limits(variables, 'LOGRECORD') }
}

/** @param chosen the exporters that a variable names for the signal */
function otlpCollector(
  variables: Variables,
  signal: Signal,
  option: string | undefined,
  chosen: readonly string[] | undefined,
): Collector | undefined {
  const names = (setting: string): [own: string, general: string] => [
    `${OTLP}${signal.toUpperCase()}_${setting}`,
    OTLP + setting,
  ]
  const place = placeOf(variables, signal, option, chosen?.includes('otlp') === true)
  if (place === undefined) return undefined
  const protocol = variables.choice(['http/protobuf', 'http/json', 'grpc'], ...names('PROTOCOL'))
  if (protocol === 'grpc') {
    const remedy = 'use http/protobuf, for which collectors usually have the port 4318'
    const name = names('PROTOCOL').find((each) => variables.text(each)?.toLowerCase() === protocol)
    variables.report(`Troupe cannot export by grpc, as ${name} asks: ${remedy}`)
    // The option always names a port for HTTP, while a variable now names one for gRPC.
    if (place.source.startsWith('OTEL_')) return undefined
  }
  const file = (setting: string): string | undefined => variables.text(...names(setting))
  const files = { ca: file('CERTIFICATE'), cert: file('CLIENT_CERTIFICATE'), key: file('CLIENT_KEY') }
  const [own, general] = names('HEADERS')
  return {
    ...place,
    url: Object.values(files).some(Boolean) ? place.url.replace(/^http:/i, 'https:') : place.url,
    headers: { ...variables.headers(general), ...variables.headers(own) },
    isBinary: protocol === 'http/protobuf',
    isCompressed: variables.choice(['gzip', 'none'], ...names('COMPRESSION')) === 'gzip',
    timeoutMs: variables.timeout(...names('TIMEOUT')),
    files,
  }
}

/** @param isAsked whether a variable asks for the export, so that the usual address serves if none is given */
function placeOf(
  variables: Variables,
  signal: Signal,
  option: string | undefined,
  isAsked: boolean,
): Pick<Collector, 'url' | 'source'> | undefined {
  const source = `${OTLP}${signal.toUpperCase()}_ENDPOINT`
  const own = variables.url(source)
  if (own !== undefined) return { url: own.href, source }
  if (option !== undefined) return { url: `${option}/v1/${signal}`, source: 'option `otlp`' }
  const base = variables.url(`${OTLP}ENDPOINT`) ?? (isAsked ? new URL('http://localhost:4318') : undefined)
  if (base === undefined) return undefined
  base.pathname = `${base.pathname.replace(/\/$/, '')}/v1/${signal}`
  return { url: base.href, source: `${OTLP}ENDPOINT` }
}

function zipkinCollector(
  variables: Variables,
  option: string | undefined,
  chosen: readonly string[] | undefined,
): Collector | undefined {
  if (option === undefined && chosen?.includes('zipkin') !== true) return undefined
  const source = 'OTEL_EXPORTER_ZIPKIN_ENDPOINT'
  const place =
    option === undefined
      ? { url: variables.url(source)?.href ?? 'http://localhost:9411/api/v2/spans', source }
      : { url: `${option}/api/v2/spans`, source: 'option `zipkin`' }
  return { ...place, headers: {}, timeoutMs: variables.timeout('OTEL_EXPORTER_ZIPKIN_TIMEOUT') }
}

function batched(variables: Variables, processor: 'BSP' | 'BLRP', collector: Collector): Collector {
  return {
    ...collector,
    delayMs: variables.integer(0, `OTEL_${processor}_SCHEDULE_DELAY`),
    timeoutMs: shorter(collector.timeoutMs, variables.timeout(`OTEL_${processor}_EXPORT_TIMEOUT`)),
    mostWaiting: variables.integer(1, `OTEL_${processor}_MAX_QUEUE_SIZE`),
    batchSize: variables.integer(1, `OTEL_${processor}_MAX_EXPORT_BATCH_SIZE`),
  }
}

function shorter(one: Millis | undefined, other: Millis | undefined): Millis {
  return Math.min(one ?? other ?? TIMEOUT_MS, other ?? MOST)
}

function spanLimits(variables: Variables): Limits {
  // Troupe's spans have no events, and their links no attributes. So they keep any of these limits.
  for (const limit of ['SPAN_EVENT', 'EVENT_ATTRIBUTE', 'LINK_ATTRIBUTE'])
    variables.integer(0, `OTEL_${limit}_COUNT_LIMIT`)
  return { ...limits(variables, 'SPAN'), mostLinks: variables.integer(0, 'OTEL_SPAN_LINK_COUNT_LIMIT') }
}

function limits(variables: Variables, item: 'SPAN' | 'LOGRECORD'): Limits {
  const read = (limit: string): number | undefined =>
    variables.integer(0, `OTEL_${item}_ATTRIBUTE_${limit}_LIMIT`, `OTEL_ATTRIBUTE_${limit}_LIMIT`)
  return { mostAttributes: read('COUNT'), longestValue: read('VALUE_LENGTH') }
}
