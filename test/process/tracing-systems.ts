/** Starts real tracing systems, and reads a trace from them. */

import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'
import type { SpanRecord } from '../../src/telemetry/span.ts'
import { freePorts, OsProcess, until } from './os-process.ts'

/** The facts of a span that every system shows, in the order of the spans' ids. */
export interface ShownSpan {
  readonly id: string
  readonly parent: string | undefined
  readonly name: string
  readonly service: string
  readonly startUs: number
  readonly durationUs: number
  readonly hasFailed: boolean
}

export interface TracingSystem extends AsyncDisposable {
  /** The option of `troupe start` that sends traces to it, with its value. */
  readonly option: readonly [flag: string, url: string]
  show(traceId: string): Promise<readonly ShownSpan[]>
}

/** The path at which Maven puts Zipkin when `.ci/run` installs it. */
const ZIPKIN = join(homedir(), '.m2/repository/io/zipkin/zipkin-server/3.5.1/zipkin-server-3.5.1-exec.jar')
/** Options with which Java starts faster and takes less memory. */
const JAVA = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx256m']

export const hasZipkin: boolean =
  existsSync(ZIPKIN) && (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, 'java')))

export async function startZipkin(): Promise<TracingSystem> {
  const [port] = await freePorts(1)
  const place = { ip: '127.0.0.1', port, 'protocols[0]': 'http' }
  const words = Object.entries(place).map(([name, value]) => `--armeria.ports[0].${name}=${value}`)
  const server = new OsProcess('java', [...JAVA, '-jar', ZIPKIN, ...words, '--zipkin.ui.enabled=false'])
  const url = `http://127.0.0.1:${port}`
  await until(() => answers(`${url}/health`))
  return {
    option: ['--zipkin', url],
    show: async (traceId) =>
      (((await read(`${url}/api/v2/trace/${traceId}`)) ?? []) as ZipkinAnswer).map(ofZipkin).sort(byId),
    [Symbol.asyncDispose]: async () => {
      await server.end()
    },
  }
}

/** @param program the path of Jaeger 2 */
export async function startJaeger(program: string): Promise<TracingSystem> {
  const [otlp, http, grpc] = (await freePorts(3)).map((port) => ({ endpoint: `127.0.0.1:${port}` }))
  // Without a configuration, Jaeger takes fixed ports, and opens some of them to other machines.
  const configuration = {
    receivers: { otlp: { protocols: { http: otlp } } },
    exporters: { jaeger_storage_exporter: { trace_storage: 'memory' } },
    extensions: {
      jaeger_storage: { backends: { memory: { memory: { max_traces: 1_000 } } } },
      jaeger_query: { storage: { traces: 'memory' }, http, grpc },
    },
    service: {
      extensions: ['jaeger_storage', 'jaeger_query'],
      pipelines: { traces: { receivers: ['otlp'], exporters: ['jaeger_storage_exporter'] } },
      telemetry: { metrics: { level: 'none' } },
    },
  }
  const server = new OsProcess(program, [`--config=yaml:${JSON.stringify(configuration)}`], {
    // Jaeger would send traces of its own work to the usual port of OTLP.
    OTEL_TRACES_SAMPLER: 'always_off',
  })
  const url = `http://${http?.endpoint}/api`
  await until(() => answers(`${url}/services`))
  return {
    option: ['--otlp', `http://${otlp?.endpoint}`],
    show: async (traceId) => {
      const { data } = ((await read(`${url}/traces/${traceId}`)) ?? { data: [] }) as JaegerAnswer
      return data.flatMap(({ spans, processes }) => spans.map((span) => ofJaeger(span, processes))).sort(byId)
    },
    [Symbol.asyncDispose]: async () => {
      await server.end()
    },
  }
}

/**
 * Converts a span to what the tracing systems show. Its names are in small letters, because Zipkin writes all names so.
 */
export function ofStore(span: SpanRecord): ShownSpan {
  return {
    id: span.spanId,
    parent: span.parentId,
    name: span.name.toLowerCase(),
    service: span.service.toLowerCase(),
    startUs: span.startUs,
    durationUs: Math.max(1, Math.round(span.durationUs)),
    hasFailed: span.hasFailed === true,
  }
}

export function byId(one: ShownSpan, other: ShownSpan): number {
  return one.id < other.id ? -1 : 1
}

type ZipkinAnswer = readonly {
  readonly id: string
  readonly parentId?: string
  readonly name: string
  readonly timestamp: number
  readonly duration: number
  readonly localEndpoint: { readonly serviceName: string }
  readonly tags: Readonly<Record<string, string>>
}[]

function ofZipkin({ id, parentId, name, timestamp, duration, localEndpoint, tags }: ZipkinAnswer[number]): ShownSpan {
  return {
    id,
    parent: parentId,
    name,
    service: localEndpoint.serviceName,
    startUs: timestamp,
    durationUs: duration,
    hasFailed: 'error' in tags,
  }
}

interface JaegerSpan {
  readonly spanID: string
  readonly operationName: string
  readonly references: readonly { readonly refType: string; readonly spanID: string }[]
  readonly startTime: number
  readonly duration: number
  readonly tags: readonly { readonly key: string; readonly value: unknown }[]
  readonly processID: string
}

type Processes = Readonly<Record<string, { readonly serviceName: string }>>

interface JaegerAnswer {
  readonly data: readonly { readonly spans: readonly JaegerSpan[]; readonly processes: Processes }[]
}

function ofJaeger(span: JaegerSpan, processes: Processes): ShownSpan {
  return {
    id: span.spanID,
    parent: span.references.find(({ refType }) => refType === 'CHILD_OF')?.spanID,
    name: span.operationName.toLowerCase(),
    service: processes[span.processID]?.serviceName.toLowerCase() ?? '',
    startUs: span.startTime,
    durationUs: Math.max(1, span.duration),
    hasFailed: span.tags.some(({ key, value }) => key === 'error' && value === true),
  }
}

/** Returns the JSON at this URL; undefined if it is not there yet. */
async function read(url: string): Promise<unknown> {
  const answer = await fetch(url)
  if (answer.status === 404) return undefined
  if (!answer.ok) throw new Error(`${url} answers ${answer.status}`)
  return answer.json()
}

function answers(url: string): Promise<boolean> {
  return fetch(url).then(
    (answer) => answer.ok,
    () => false,
  )
}
