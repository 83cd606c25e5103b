/** The telemetry of a process: an HTTP server, the exports to collectors, and a client of the engine. */

import type { MessagePort } from 'node:worker_threads'
import { waitAtMost } from '../../api/data/waiting.ts'
import { formatAddress } from '../../api/runtime/address.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { CredentialFiles } from '../../platform/network/credentials.ts'
import { realPorts } from '../../platform/system/ports.ts'
import { VERSION } from '../../platform/system/version.ts'
import { keyOf } from '../../platform/telemetry/http-key.ts'
import type { FromTelemetry, TelemetryData, ToTelemetry, Warning } from '../../platform/telemetry/message.ts'
import type { Engines } from '../../platform/telemetry/same-thread.ts'
import { placeOfThread } from '../../platform/thread/thread-file.ts'
import type { Resource } from '../../telemetry/export/resource.ts'
import { allocateMeters } from '../../telemetry/metric/memory.ts'
import { Meters } from '../../telemetry/metric/meters.ts'
import { programName } from '../../telemetry/span.ts'
import { makeToken, ownerAt, type Signer } from '../server/access/token.ts'
import { watchWorkers } from '../server/diagnosis/silent-workers.ts'
import type { HttpAnswer, HttpRequest } from '../server/http/exchange.ts'
import type { HealthAnswer } from '../server/schema/answer/cluster.ts'
import { type ApiPorts, answerRequest } from '../server/server.ts'
import { openServices, type ServerPorts, type Services } from '../server/service/services.ts'
import { bodyBudget } from './bodies.ts'
import { type Client, connectThrough, connectTo, useDrivers } from './client.ts'
import { LAST_EXPORT_MS, post } from './collector.ts'
import { ConsoleFiles } from './console-files.ts'
import { HttpServer } from './http-server.ts'
import { exportMetrics, logExport } from './otlp-export.ts'
import { recordSeries } from './series-recorder.ts'
import { signer } from './signer.ts'
import { TraceExport } from './trace-export.ts'

/** How long `/ready` waits for the application, whose event loop may be blocked. Its last answer counts then. */
const OBJECTION_MS: Millis = 200
const NO_ENGINES: Engines = { driver: undefined, drivers: undefined }

/** Runs the server in the thread of a program that has drivers. */
export async function serveTelemetry(port: MessagePort, data: TelemetryData, engines: Engines): Promise<void> {
  const server = await TelemetryServer.load(port, data, placeOfThread('telemetry-thread'))
  await server.start(engines)
}

export class TelemetryServer implements ApiPorts {
  readonly #ports: ServerPorts = realPorts()
  readonly clock: ApiPorts['clock'] = this.#ports.clock
  readonly hosts: readonly string[]
  signer: Signer
  readonly #parent: MessagePort
  readonly #data: TelemetryData
  readonly #credentials: CredentialFiles
  readonly #files: ConsoleFiles
  readonly #memory = allocateMeters()
  readonly #meters = new Meters(this.#memory)
  readonly #exporting = { ...this.#ports, post, resource: () => this.#resource() }
  readonly #traces: TraceExport
  readonly #events: ReturnType<typeof logExport> | undefined
  #health: HealthAnswer = { state: 'starting' }
  #server: HttpServer | undefined
  #services: Services | undefined
  #connected: Client | undefined
  #endMetricExport: (() => Promise<void>) | undefined
  #watchers: readonly (() => void)[] = []
  /** The name of this process's node, as soon as it is known. */
  #node: string | undefined
  #isClosing = false
  #objection: string | undefined
  /** The question to the application that is under way. */
  #asked: Promise<void> | undefined
  #answered: (() => void) | undefined

  private constructor(parent: MessagePort, data: TelemetryData, credentials: CredentialFiles, here: string) {
    this.#parent = parent
    this.#data = data
    this.#credentials = credentials
    this.#files = new ConsoleFiles(here)
    this.hosts = data.httpHosts
    const lostSpans = this.#meters.family('troupe_spans_lost_total')
    const lostEvents = this.#meters.fixed('troupe_log_events_lost_total')
    this.#traces = new TraceExport(data.otel, {
      ...this.#exporting,
      warn: this.#warnOf('traces'),
      lost: (collector, spans) => lostSpans.of(collector).add(spans),
    })
    const logging = { ...this.#exporting, warn: this.#warnOf('log'), lose: (count: number) => lostEvents.add(count) }
    this.#events = data.otel.exports.logs && logExport(data.otel.exports.logs, logging)
    this.signer = signer(data.key)
    credentials.onChange(() => {
      const [key = data.key, ...former] = credentials.secrets.map(keyOf)
      this.signer = signer(key, ...former)
    })
  }

  /**
   * @param parent leads to the application's part of the telemetry
   * @param here the file of the telemetry thread, beside which a bundle has the files of the console
   */
  static async load(parent: MessagePort, data: TelemetryData, here: string): Promise<TelemetryServer> {
    // Log nothing about these files here, because the engine and the application do so.
    return new TelemetryServer(parent, data, await CredentialFiles.load(data), here)
  }

  async start(engines: Engines = NO_ENGINES): Promise<void> {
    const data = this.#data
    const known = { ...engines, metrics: { memories: [this.#memory, ...data.meters], origin: {}, program: this.#name } }
    this.#server = await this.#listen()
    if (!data.hasEngine) await this.#serve(useDrivers(this.#ports, known))
    else if (data.connect.length > 0) await this.#serve(connectTo(data, this.#credentials, this.#ports, known))
    const ownerToken = makeToken(ownerAt(Date.now()), signer(data.key))
    this.#tell({ type: 'opened', port: this.#server?.port, ownerToken })
    // Messages wait until somebody listens for them, so none is lost.
    this.#parent.on('message', (message: ToTelemetry) => {
      this.#receive(message).catch((error: unknown) => this.failed('a part of the HTTP server has failed', error))
    })
    // The application closes the port when it waits no longer for the last requests.
    this.#parent.once('close', () => this.#server?.endConnections())
  }

  health(): HealthAnswer {
    this.#asked ??= new Promise((resolve) => {
      this.#answered = resolve
      this.#tell({ type: 'probed' })
    })
    return this.#presentHealth()
  }

  async objection(): Promise<string | undefined> {
    if (this.#asked !== undefined) await waitAtMost(this.#ports, OBJECTION_MS, this.#asked)
    return this.#objection
  }

  services(): Services {
    if (this.#services !== undefined) return this.#services
    throw new TroupeError('OVERLOADED', 'this node is still starting: ask again in a moment')
  }

  file(request: HttpRequest): Promise<HttpAnswer | undefined> {
    return this.#files.answer(request)
  }

  failed(what: string, error: unknown): void {
    const text = error instanceof Error ? (isTroupeError(error) ? error.message : error.stack) : String(error)
    this.#warnOf('http')(`${what}: ${text}`, isTroupeError(error) ? error.code : 'INTERNAL')
  }

  /** A node that starts refuses requests too, but has reached no limit. */
  refused({ code, message }: TroupeError): void {
    if (this.#services !== undefined) this.#tell({ type: 'refused', code, message })
  }

  async #receive(message: ToTelemetry): Promise<void> {
    if (message.type === 'health') {
      this.#health = message.health
      if (message.health.state === 'stopping') this.#server?.endStreams()
    } else if (message.type === 'objection') {
      this.#objection = message.reason
      this.#asked = undefined
      this.#answered?.()
    } else if (message.type === 'spans') {
      this.#traces.add(message.spans)
      this.#traces.lose(message.dropped)
      this.#tell({ type: 'received', spans: message.spans.length })
    } else if (message.type === 'event') {
      this.#node ??= message.event.node
      this.#events?.add([message.event])
    } else if (message.type === 'engine') {
      const { node } = message
      this.#node = node
      const metrics = {
        memories: [this.#memory, ...this.#data.meters, message.meters],
        origin: { node },
        program: this.#name,
      }
      const receive = this.#traces.add.bind(this.#traces)
      await this.#serve(connectThrough(message, this.#credentials, this.#ports, { ...NO_ENGINES, metrics, receive }))
    } else await this.#close()
  }

  /** Describes this process in the same way for all signals. */
  #resource(): Resource {
    const { otel, program } = this.#data
    return {
      'telemetry.sdk.name': 'troupe',
      'telemetry.sdk.language': 'nodejs',
      'telemetry.sdk.version': VERSION,
      ...otel.resource,
      'service.name': program.service,
      'service.instance.id': this.#instance(),
    }
  }

  #instance(): string {
    return this.#data.otel.resource['service.instance.id'] || (this.#node ?? this.#data.program.instance)
  }

  readonly #name = (): string => programName({ ...this.#data.program, instance: this.#instance() })

  #tell(message: FromTelemetry): void {
    this.#parent.postMessage(message)
  }

  #warnOf(module: Warning['module']): (message: string, code: string) => void {
    return (message, code) => this.#tell({ type: 'warning', module, message, code })
  }

  async #listen(): Promise<HttpServer | undefined> {
    const { http, bodyBytes, memory } = this.#data
    if (http === undefined) return undefined
    try {
      const budget = bodyBudget(bodyBytes, memory)
      return await HttpServer.open(formatAddress(http), (request) => answerRequest(this, request), budget)
    } catch (error) {
      if (!isTroupeError(error)) throw error
      this.#warnOf('http')(`there is no console and no HTTP API: ${error.message}`, error.code)
      return undefined
    }
  }

  async #serve(client: Client): Promise<void> {
    this.#connected = client
    const [ports, { exports }, { metrics }] = [this.#ports, this.#data.otel, client]
    const lostExports = this.#meters.fixed('troupe_metric_exports_lost_total')
    const lose = (exports: number): void => lostExports.add(exports)
    const startedAt = this.clock.wallTime() - process.uptime() * 1000
    const exporting = { ...this.#exporting, metrics, startedAt, warn: this.#warnOf('metrics'), lose }
    this.#endMetricExport = exports.metrics && exportMetrics(exports.metrics, exporting)
    const { stop, ...charts } = recordSeries(metrics, ports)
    // Other engines are asked only while somebody looks.
    const reviews = client.engine ? [] : [watchWorkers(client.troupe, { ...ports, warn: this.#warnOf('queue') })]
    this.#watchers = [stop, ...reviews]
    if (client.isClient) this.#health = { state: 'ready' }
    try {
      const health = (): HealthAnswer => this.#presentHealth()
      const [{ http }, port] = [this.#data, this.#server?.port]
      this.#services = await openServices(ports, {
        ...client,
        http: http && port !== undefined ? formatAddress({ ...http, port }) : undefined,
        health,
        ...charts,
        store: this.#traces.store,
        note: this.#note,
      })
    } catch (error) {
      // Do not report this while closing: the process can end before its node has answered.
      if (!this.#isClosing) this.failed('the HTTP API cannot reach the node', error)
    }
  }

  readonly #note = (message: string): void => this.#warnOf('http')(message, 'AUDIT')

  #presentHealth(): HealthAnswer {
    const [read = 0, executed = 0] = this.#data.loaded
    if (this.#health.state === 'starting' && executed === 1) this.#health = { state: 'ready' }
    if (this.#health.state !== 'starting') return this.#health
    const work = executed > 0 ? `executed ${Math.floor(executed * 100)}` : `read ${Math.floor(read * 100)}`
    return { state: 'starting', loaded: (read + executed) / 2, reason: `this node has ${work} % of its log` }
  }

  async #close(): Promise<void> {
    for (const stop of this.#watchers) stop()
    this.#isClosing = true
    this.#credentials.close()
    const exports = [this.#traces.close(), this.#endMetricExport?.(), this.#events?.close(LAST_EXPORT_MS)]
    const closeServer = async (): Promise<void> => {
      await this.#server?.close()
      await this.#services?.audit.close()
    }
    await Promise.all([closeServer(), ...exports])
    await this.#connected?.close()
    this.#parent.close()
  }
}
