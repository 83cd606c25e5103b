/** An engine in its own thread, so that the application's computations cannot delay its heartbeats. */

import { clearTimeout, setTimeout } from 'node:timers'
import type { MessagePort, Worker } from 'node:worker_threads'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { allocateMeters } from '../../telemetry/metric/memory.ts'
import { garbageCollector } from '../system/garbage.ts'
import { PortChannel, portEnds } from '../thread/port-channel.ts'
import { engineEntry, startOwnThread } from '../thread/thread-file.ts'
import type { Engine, EngineSettings } from './engine.ts'
import { cacheScale } from './memory-guard.ts'
import { type FromEngine, revivedError, type ToEngine } from './message.ts'
import { ReclaimingChannel } from './reclaiming-channel.ts'

/** How long a thread may take to close, including the handover of its votes, its last frames and writes to disk. */
const CLOSE_MS = 8_000
/** The size to which V8 lets the young generation of a busy thread grow. */
const YOUNG_MB = 48

/**
 * Starts an engine in a thread. Rejects with the error that prevented the start.
 *
 * @param log shows the events of the engine, and passes its own to the engine, which keeps them for all nodes
 */
export async function startThreadedEngine(settings: EngineSettings, log: Log): Promise<Engine> {
  const meters = allocateMeters()
  const workerData: EngineSettings = { ...settings, meters }
  const youngMb = Math.ceil(YOUNG_MB * cacheScale(settings.memory))
  const isSmall = youngMb < YOUNG_MB
  const resourceLimits = isSmall ? { maxYoungGenerationSizeMb: youngMb } : {}
  const worker = startOwnThread(await engineEntry(), { workerData, resourceLimits, name: 'troupe engine' })
  return new Promise((resolve, reject) => {
    const engine = new ThreadedEngine(worker, { log, meters, isSmall }, resolve)
    engine.failed.addEventListener('abort', () => reject(engine.failed.reason), { once: true })
  })
}

class ThreadedEngine implements Engine {
  node = ''
  cluster = ''
  address = ''
  readonly meters: SharedArrayBuffer
  readonly #worker: Worker
  readonly #log: Log
  readonly #isSmall: boolean
  readonly #failure = new AbortController()
  readonly #ended: Promise<void>
  #drained: (isSafe?: boolean) => void = () => {}
  #isClosing = false
  #hasEnded = false

  constructor(
    worker: Worker,
    { log, meters, isSmall }: { readonly log: Log; readonly meters: SharedArrayBuffer; readonly isSmall: boolean },
    ready: (engine: Engine) => void,
  ) {
    this.#worker = worker
    this.meters = meters
    this.#log = log
    this.#isSmall = isSmall
    log.attach((event) => this.#tell({ type: 'event', event }))
    worker.on('message', (message: FromEngine) => this.#received(message, ready))
    worker.on('error', (error: Error) => this.#fail(error))
    this.#ended = new Promise((resolve) => {
      worker.once('exit', (code) => {
        this.#hasEnded = true
        this.#drained()
        if (!this.#isClosing)
          this.#fail(new TroupeError('INTERNAL', `the engine's thread ended with code ${code}: please report this bug`))
        resolve()
      })
    })
  }

  get failed(): AbortSignal {
    return this.#failure.signal
  }

  connect(): Channel {
    const [near, far] = portEnds()
    this.#tell({ type: 'connect', end: far, isSmall: this.#isSmall })
    return this.#isSmall ? new ReclaimingChannel(near) : new PortChannel(near)
  }

  admit(port: MessagePort): void {
    this.#worker.postMessage({ type: 'admit', port } satisfies ToEngine, [port])
  }

  runRenewer(port: MessagePort): void {
    this.#worker.postMessage({ type: 'renewer', port } satisfies ToEngine, [port])
  }

  announceStop(timeout: Millis): void {
    this.#tell({ type: 'announce-stop', timeout })
  }

  async drain(timeout: Millis): Promise<boolean> {
    if (this.#hasEnded || this.failed.aborted) return true
    return new Promise((resolve) => {
      this.#drained = (isSafe = true) => resolve(isSafe)
      this.#tell({ type: 'drain', timeout })
    })
  }

  async close(): Promise<void> {
    this.#isClosing = true
    this.#tell({ type: 'close' })
    const timer = setTimeout(() => void this.#worker.terminate(), CLOSE_MS)
    await this.#ended
    clearTimeout(timer)
  }

  #tell(message: ToEngine): void {
    this.#worker.postMessage(message, message.type === 'connect' ? [message.end.port] : [])
  }

  #received(message: FromEngine, ready: (engine: Engine) => void): void {
    if (message.type === 'failed') this.#fail(revivedError(message.error))
    else if (message.type === 'drained') this.#drained(message.isSafe)
    else if (message.type === 'event') this.#log.show(message.event)
    else if (message.type === 'collect') garbageCollector()('everything')
    else if (message.type === 'levels') this.#log.levels.replace(message.levels)
    else {
      this.node = message.node
      this.#log.node = message.node
      this.cluster = message.cluster
      this.address = message.address
      ready(this)
    }
  }

  #fail(cause: Error): void {
    const error = isTroupeError(cause)
      ? cause
      : new TroupeError('INTERNAL', `the engine's thread failed: ${cause.message}. Please report this bug`, { cause })
    if (!this.failed.aborted) this.#failure.abort(error)
    this.#drained()
  }
}
