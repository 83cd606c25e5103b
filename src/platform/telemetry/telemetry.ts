/**
 * Starts the telemetry thread, whose HTTP server answers even while the application's event loop is busy. The server
 * of a program with the option `driver` runs in the application's thread instead.
 */

import { writeSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import { type Address, formatAddress } from '../../api/runtime/address.ts'
import { PROBED_MS } from '../../api/runtime/health.ts'
import type { Settings } from '../../api/runtime/options.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { SpanExchange } from '../../contract/facet/nodes.ts'
import { HTTP } from '../../telemetry/log/limits.ts'
import type { SpanRecord } from '../../telemetry/span.ts'
import type { Engine } from '../engine/engine.ts'
import type { ProcessLog } from '../log/process-log.ts'
import { credentialsIn } from '../network/credentials.ts'
import { processWide } from '../system/process-wide.ts'
import { startOwnThread, threadFile } from '../thread/thread-file.ts'
import { httpKey } from './http-key.ts'
import type { Ending, FromTelemetry, TelemetryData, ToTelemetry } from './message.ts'
import { serveInThisThread } from './same-thread.ts'

/** How long the thread may take to answer its last requests. */
const CLOSE_MS: Millis = 2_000
/** How long a thread without an HTTP server may take to close: then only collectors can delay it. */
const COLLECTORS_CLOSE_MS: Millis = 900
/** How many spans may be on their way to the thread. */
const MOST_SPANS = 20_000

export function needsServer({ http }: Settings, { program }: ProcessLog): boolean {
  return [http, ...Object.values(program.otel.exports)].some((wanted) => wanted !== undefined)
}

/**
 * Starts the telemetry thread. Undefined if the settings ask for nothing that needs it.
 *
 * @param meters the memory in which the application's thread counts
 */
export function startTelemetry(settings: Settings, log: ProcessLog, meters?: SharedArrayBuffer): Telemetry | undefined {
  if (!needsServer(settings, log)) return undefined
  try {
    // The server of a node or a client keeps its thread, and serves Troupe's own engine.
    return new Telemetry(settings.hasEngine ? { ...settings, drivers: undefined } : settings, log, meters)
  } catch (error) {
    // Go on without the thread if a bundle lacks its file: the application does not depend on it.
    if (!isTroupeError(error, 'UNSUPPORTED')) throw error
    const message = `there is no console, no HTTP API and no export of traces and metrics: ${error.message}`
    log.add({ level: 'warn', module: 'http', code: error.code, message })
    return undefined
  }
}

/**
 * The telemetry thread, as the application's thread sees it. It takes the spans of this program, which need not pass
 * through the engine.
 */
export class Telemetry implements SpanExchange {
  readonly isWanted = true
  /** Resolves when the HTTP server listens, with its address; with undefined if it could not listen. */
  readonly opened: Promise<string | undefined>
  readonly #worker: Worker | MessagePort
  readonly #ended: Promise<void>
  readonly #closeMs: Millis
  readonly #exportsSpans: boolean
  readonly #limits: ProcessLog['limits']
  /** How much of its log the engine has read and executed; see `EngineSettings`. */
  readonly loaded: Float64Array = new Float64Array(new SharedArrayBuffer(16))
  #application: Pick<Troupe, 'health'> | undefined
  /** The token with all rights, which the thread makes. */
  #ownerToken = ''
  #probedAt: Millis = Number.NEGATIVE_INFINITY
  #spansUnderWay = 0
  #droppedSpans = 0

  constructor(settings: Settings, log: ProcessLog, meters: SharedArrayBuffer | undefined) {
    const { http, httpHosts, cluster, connect, hasEngine, driver, drivers } = settings
    const { otel, service, instance } = log.program
    this.#limits = log.limits
    this.#exportsSpans = (otel.exports.traces ?? otel.exports.zipkin) !== undefined
    const warn = (message: string, code: string, module = 'http'): void =>
      log.add({ level: 'warn', module, code, message })
    this.#closeMs = http === undefined ? COLLECTORS_CLOSE_MS : CLOSE_MS
    const workerData: TelemetryData = {
      http,
      httpHosts,
      otel,
      program: { service, instance: settings.node ?? instance },
      cluster,
      hasEngine,
      ...credentialsIn(settings),
      connect: connect.map(formatAddress),
      key: http === undefined ? new Uint8Array() : httpKey(settings, (message) => warn(message, 'INSECURE')),
      meters: meters === undefined ? [] : [meters],
      loaded: this.loaded,
      memory: settings.memory,
      bodyBytes: bodyBytes(),
    }
    const failed = (error: Error): void => warn(`the telemetry thread has failed: ${error.message}`, 'INTERNAL')
    const needsDrivers = !hasEngine || drivers !== undefined
    this.#worker = needsDrivers
      ? serveInThisThread(workerData, { driver, drivers }, failed)
      : startOwnThread(threadFile('telemetry-thread'), { workerData, name: 'troupe telemetry' })
    // Unreference the thread, because the application decides how long the process lives.
    this.#worker.unref()
    if (otel.exports.logs !== undefined) log.exportTo((event) => this.#post({ type: 'event', event }))
    this.#ended = new Promise((resolve) => this.#worker.once(needsDrivers ? 'close' : 'exit', () => resolve()))
    this.#worker.on('error', failed)
    this.opened = new Promise((resolve) => {
      this.#worker.on('message', (message: FromTelemetry) => {
        if (message.type === 'warning') warn(message.message, message.code, message.module)
        else if (message.type === 'refused') log.limits.refused(new TroupeError(message.code, message.message), HTTP)
        else if (message.type === 'received') this.#spansUnderWay -= message.spans
        else if (message.type === 'probed') void this.#probed()
        else {
          this.#ownerToken = message.ownerToken
          resolve(http && message.port !== undefined ? urlOf({ ...http, port: message.port }) : undefined)
        }
      })
      void this.#ended.then(() => resolve(undefined))
    })
  }

  /** Lets the thread open channels to the engine by itself, whatever this thread does. */
  attach(engine: Engine): void {
    const { port1, port2 } = new MessageChannel()
    engine.admit(port1)
    const { node, meters } = engine
    const hasThread = engine.runRenewer !== undefined
    this.#worker.postMessage({ type: 'engine', enginePort: port2, node, hasThread, meters } satisfies ToTelemetry, [
      port2,
    ])
    const { failed } = engine
    failed.addEventListener('abort', () => this.#tell({ state: 'failed', reason: String(failed.reason) }))
  }

  /** Lets `/ready` also ask the application, because only that knows its workers and its other engines. */
  follow(application: Pick<Troupe, 'health'>): void {
    this.#application = application
  }

  /**
   * Prepares the end: lets `/ready` fail and live streams end. Returns whether somebody has asked for `/ready` lately.
   */
  retire(): boolean {
    this.#tell({ state: 'stopping', reason: 'this process is about to end' })
    return performance.now() - this.#probedAt < PROBED_MS
  }

  report(spans: readonly SpanRecord[]): void {
    if (this.#spansUnderWay + spans.length > MOST_SPANS) {
      this.#droppedSpans += spans.length
      this.#limits.reached('spans', '', spans.length)
      return
    }
    this.#spansUnderWay += spans.length
    this.#post({ type: 'spans', spans, dropped: this.#droppedSpans })
    this.#droppedSpans = 0
  }

  /** Returns an exporter for a client that exports its spans itself, and also hands them to a node for the console. */
  beside(node: SpanExchange | undefined): SpanExchange | undefined {
    if (!this.#exportsSpans) return undefined
    const report = (spans: readonly SpanRecord[]): void => {
      this.report(spans)
      if (node?.isWanted === true) node.report(spans.map((span) => ({ ...span, ratio: 0 })))
    }
    return { isWanted: true, report, collect: () => this.collect() }
  }

  /** Collects nothing here: other programs report their spans to the engine, which has collectors of its own. */
  collect(): () => void {
    return () => {}
  }

  /** Prints the console's address for a developer at a terminal. Logs never get the token. */
  async announce(): Promise<void> {
    const address = await this.opened
    if (address !== undefined && process.stderr.isTTY)
      writeSync(2, `troupe: the console is at ${consoleLink(address, this.#ownerToken)}\n`)
  }

  async close(): Promise<void> {
    this.#post({ type: 'close' })
    const worker = this.#worker
    const timer = setTimeout(() => void ('terminate' in worker ? worker.terminate() : worker.close()), this.#closeMs)
    await this.#ended
    clearTimeout(timer)
  }

  async #probed(): Promise<void> {
    this.#probedAt = performance.now()
    const health = await this.#application?.health().catch(() => undefined)
    this.#post({ type: 'objection', reason: health?.isReady === false ? health.reasons.join(' ') : undefined })
  }

  #tell(health: Ending): void {
    this.#post({ type: 'health', health })
  }

  #post(message: ToTelemetry): void {
    this.#worker.postMessage(message, [])
  }
}

/** The address of the console with a token, which is in the part that browsers do not send to servers. */
export function consoleLink(address: string, token: string): string {
  return `${address}/#token=${token}`
}

/** The URL of the console. Browsers cannot open the address that stands for all addresses, so it is replaced. */
function urlOf(address: Address): string {
  const isAny = address.host === '0.0.0.0' || address.host === '::'
  return `http://${formatAddress(isAny ? { ...address, host: 'localhost' } : address)}`
}

/** Counts the bytes that the bodies of HTTP requests take in this process. */
export function bodyBytes(): Int32Array {
  return processWide('body bytes', () => new Int32Array(new SharedArrayBuffer(4)))
}
