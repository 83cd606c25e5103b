/** The entry file of the telemetry thread: an HTTP server, and a client of the engine. */

import { parentPort, workerData } from 'node:worker_threads'
import { formatAddress } from '../api/runtime/address.ts'
import { required } from '../base/assert.ts'
import { isTroupeError, TroupeError } from '../base/error.ts'
import type { Millis } from '../base/time.ts'
import { CredentialFiles } from '../platform/network/credentials.ts'
import { realPorts } from '../platform/system/ports.ts'
import { keyOf } from '../platform/telemetry/http-key.ts'
import type { FromTelemetry, SpansMessage, TelemetryData, ToTelemetry, Warning } from '../platform/telemetry/message.ts'
import { allocateMeters } from '../telemetry/metric/memory.ts'
import { Meters } from '../telemetry/metric/meters.ts'
import { makeToken, OWNER } from './server/access/token.ts'
import { watchWorkers } from './server/diagnosis/silent-workers.ts'
import type { HealthAnswer } from './server/schema/answer.ts'
import { type ApiPorts, answerRequest } from './server/server.ts'
import { openServices, type ServerPorts, type Services } from './server/service/services.ts'
import { type Client, connectThrough, connectTo } from './telemetry/client.ts'
import { LAST_EXPORT_MS } from './telemetry/collector.ts'
import { ConsoleFiles } from './telemetry/console-files.ts'
import { HttpServer } from './telemetry/http-server.ts'
import { exportMetrics, logExport } from './telemetry/otlp-export.ts'
import { recordSeries } from './telemetry/series-recorder.ts'
import { signer } from './telemetry/signer.ts'
import { TraceExport } from './telemetry/trace-export.ts'

const parent = required(parentPort ?? undefined, 'the thread that started this one')
const tell = (message: FromTelemetry): void => parent.postMessage(message)
const warn = warnOf('http')

/** How often the application learns that somebody asks for the health of this node. */
const PROBE_MS: Millis = 10_000

const data = workerData as TelemetryData
const ports: ServerPorts = realPorts()
const { clock } = ports
// Log nothing about these files here, because the engine and the application do so.
const credentials = await CredentialFiles.load(data)
const files = new ConsoleFiles(import.meta.url)
const memory = allocateMeters()
const meters = new Meters(memory)
const lostSpans = meters.family('troupe_spans_lost_total')
const lostExports = meters.fixed('troupe_metric_exports_lost_total')
const lostEvents = meters.fixed('troupe_log_events_lost_total')
const exporting = { ...ports, environment: process.env }
const traces = new TraceExport(data, {
  ...exporting,
  warn: warnOf('traces'),
  lost: (collector, spans) => lostSpans.of(collector).add(spans),
})
const events =
  data.otlp === undefined
    ? undefined
    : logExport(data.otlp, { ...exporting, warn: warnOf('log'), lose: (count) => lostEvents.add(count) })
const startedAt = clock.wallTime() - process.uptime() * 1000
let health: HealthAnswer = { state: 'starting' }
let services: Services | undefined
let connected: Client | undefined
let endMetricExport: (() => Promise<void>) | undefined
let stopWatching: () => void = () => {}

let tokens = signer(data.key)
credentials.onChange(() => {
  const [key = data.key, ...former] = credentials.secrets.map(keyOf)
  tokens = signer(key, ...former)
})
let isClosing = false
let toldProbe = Number.NEGATIVE_INFINITY

const api: ApiPorts = {
  clock,
  get signer() {
    return tokens
  },
  hosts: data.httpHosts,
  health: () => {
    if (clock.now() - toldProbe > PROBE_MS) {
      toldProbe = clock.now()
      tell({ type: 'probed' })
    }
    return presentHealth()
  },
  services: () => {
    if (services !== undefined) return services
    throw new TroupeError('OVERLOADED', 'this node is still starting: ask again in a moment')
  },
  file: (request) => files.answer(request),
  failed: (what, error) => {
    const text = error instanceof Error ? (isTroupeError(error) ? error.message : error.stack) : String(error)
    warn(`${what}: ${text}`, isTroupeError(error) ? error.code : 'INTERNAL')
  },
}

// Report the error, and let the HTTP API go on without the work that has failed.
process.on('unhandledRejection', (error) => api.failed('a part of the telemetry thread has failed', error))

// Messages to this thread wait until it listens for them, so none is lost.
const server = await listen()
tell({ type: 'opened', port: server?.port, ownerToken: makeToken(OWNER, signer(data.key)) })
if (data.connect.length > 0) await serve(connectTo({ ...data, meters: [memory, ...data.meters] }, credentials, ports))

parent.on('message', (message: ToTelemetry) => {
  if (message.type === 'health') {
    health = message.health
    if (health.state === 'stopping') server?.endStreams()
  } else if (message.type === 'spans') receive(message)
  else if (message.type === 'event') events?.add([message.event])
  else if (message.type === 'engine') {
    const { door, node } = message
    const metrics = { memories: [memory, ...data.meters, message.meters], origin: { node } }
    void serve(connectThrough(door, ports, { metrics, receive: (spans) => traces.add(spans) }))
  } else void close()
})

function warnOf(module: Warning['module']): (message: string, code: string) => void {
  return (message, code) => tell({ type: 'warning', module, message, code })
}

function receive({ spans, dropped }: SpansMessage): void {
  traces.add(spans)
  traces.lose(dropped)
  tell({ type: 'received', spans: spans.length })
}

async function listen(): Promise<HttpServer | undefined> {
  if (data.http === undefined) return undefined
  try {
    return await HttpServer.open(formatAddress(data.http), (request) => answerRequest(api, request))
  } catch (error) {
    if (!isTroupeError(error)) throw error
    warn(`there is no console and no HTTP API: ${error.message}`, error.code)
    return undefined
  }
}

async function serve(client: Client): Promise<void> {
  connected = client
  const { metrics } = client
  const lose = (exports: number): void => lostExports.add(exports)
  if (data.otlp !== undefined)
    endMetricExport = exportMetrics(data.otlp, { ...exporting, metrics, startedAt, warn: warnOf('metrics'), lose })
  const { series, stop } = recordSeries(metrics, ports)
  const stopReviews = watchWorkers(client.troupe, { ...ports, warn: warnOf('queue') })
  stopWatching = () => {
    stop()
    stopReviews()
  }
  if (client.isClient) health = { state: 'ready' }
  try {
    services = await openServices(ports, { ...client, health: presentHealth, series, store: traces.store })
  } catch (error) {
    // Do not report this while closing: the process can end before its node has answered.
    if (!isClosing) api.failed('the HTTP API cannot reach the node', error)
  }
}

function presentHealth(): HealthAnswer {
  const [read = 0, executed = 0] = data.loaded
  if (health.state === 'starting' && executed === 1) health = { state: 'ready' }
  if (health.state !== 'starting') return health
  const work = executed > 0 ? `executed ${Math.floor(executed * 100)}` : `read ${Math.floor(read * 100)}`
  return { state: 'starting', loaded: (read + executed) / 2, reason: `this node has ${work} % of its log` }
}

async function close(): Promise<void> {
  stopWatching()
  isClosing = true
  credentials.close()
  await Promise.all([server?.close(), traces.close(), endMetricExport?.(), events?.close(LAST_EXPORT_MS)])
  await Promise.all([connected?.troupe.close(), connected?.room.close()])
  parent.close()
}
