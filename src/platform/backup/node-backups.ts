/** The backups of a node, as its engine sees them. A thread does the work, so no target and no cipher delays the engine. */

import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers'
import type { Worker } from 'node:worker_threads'
import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import { TroupeError } from '../../base/error.ts'
import { lazy } from '../../base/lazy.ts'
import type { Millis } from '../../base/time.ts'
import type { BackupStatus } from '../../contract/model/backup.ts'
import { TAKE_OVER_MS } from '../../native/engine/cluster/member/roles.ts'
import type { ClusterNode } from '../../native/engine/cluster/node/node.ts'
import type { BackupPort } from '../../native/engine/cluster/node/shared/ports.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import type { TailPosition } from '../../native/format/wire/tail.ts'
import { type BackupState, type Failure, failureOf } from '../../native/keeper/ports.ts'
import type { Log } from '../../telemetry/log/log.ts'
import type { Meters } from '../../telemetry/metric/meters.ts'
import type { NodeAnswers } from '../../telemetry/node/facts.ts'
import { markAbandoned } from '../disk/abandoned.ts'
import { startOwnThread, threadFile } from '../thread/thread-file.ts'
import { CollectingChannel } from './garbage.ts'
import type { FromBackups, ToBackups } from './message.ts'

/** This file in the data directory says that the first start is over. With it, a restarted node needs no other to serve. */
const STARTED = 'started'
/** The folder in the data directory in which a restore executes the logs. */
const SCRATCH = 'replay'
/** How long the thread may take to give up its work and its lock. */
const STOP_MS: Millis = 1000
const MEASURE_MS: Millis = 1000
const RESTART_MS: Millis = 10_000
/** The part of the memory, and the most bytes, that hold the newest entries of the log until they are shipped. */
const [TAIL_PART, TAIL_BYTES] = [1 / 64, 64 * 2 ** 20]
const NO_THREAD: Failure = { code: 'CLOSED', message: 'the thread of the backups has ended: see the log of this node' }
const UNRESTORED: Failure = {
  code: 'CONFLICT',
  message: 'the cluster has not restored its backup yet, so it must not replace it: start the cluster again',
}

const ORPHANED =
  'no node with data is left, so this node gives up its cluster. Start it again: with other new nodes, it then restores the newest backup'

export class NodeBackups implements BackupPort {
  /** The target to which this node writes by right, and not as a copy. */
  originalOf: string | undefined
  shipped: readonly TailPosition[] | undefined
  readonly #settings: BackupSettings
  readonly #log: Log
  readonly #dataDir: string | undefined
  readonly #channels = new WeakSet<Channel>()
  /** The callers of `makeLast` that wait for the thread. */
  readonly #waiting: ((failure: Failure | undefined) => void)[] = []
  /** The callers of `ship`. They wait for the next thread if this one crashes. */
  readonly #shipping: (() => void)[] = []
  #isHalted = false
  #fail: ((error: TroupeError) => void) | undefined
  #state: BackupState = { isRestoring: false }
  #stateAt: Millis = 0
  #node: ClusterNode | undefined
  #worker: Worker | undefined
  #measuring: NodeJS.Timeout | undefined
  #restart: NodeJS.Timeout | undefined
  #stopped: Promise<void> | undefined

  constructor(settings: BackupSettings, dataDir: string | undefined, log: Log) {
    this.#settings = settings
    this.#dataDir = dataDir
    this.#log = log
  }

  get isRestoring(): boolean {
    return this.#state.isRestoring
  }

  /** How much of the log should stay in memory. The engine would have to read each older entry of a piece from its disk. */
  get tailBytes(): number {
    const { isCopy, memoryBytes = 0 } = this.#settings
    return isCopy ? 0 : Math.min(Math.floor(TAIL_PART * memoryBytes), TAIL_BYTES)
  }

  get status(): BackupStatus {
    const { target, everyMs, restores, isCopy } = this.#settings
    const { last } = this.#state
    const aged = last && { last: { ...last, ageMs: Math.round(last.ageMs + performance.now() - this.#stateAt) } }
    const backsUpAtStop = !isCopy && (restores || this.#node?.settings.choosesRoles === true)
    return { target, everyMs, ...(backsUpAtStop && { backsUpAtStop }), ...this.#state, ...aged }
  }

  get firstStart(): NodeAnswers['firstStart'] | undefined {
    const { failure, progress } = this.#state
    return this.#settings.restores ? { isOver: !this.isRestoring, failure, progress } : undefined
  }

  owns(channel: Channel): boolean {
    return this.#channels.has(channel)
  }

  /** Starts the thread. Rejects if a key is invalid, or if a package is missing. */
  load(): Promise<void> {
    return new Promise((resolve, reject) => {
      const worker = startOwnThread(threadFile('backup-thread'), {
        workerData: this.#settings,
        name: 'troupe backups',
        resourceLimits: { maxYoungGenerationSizeMb: 3 },
      })
      this.#worker = worker
      let failed = reject
      worker.on('error', (error) => failed(error))
      worker.on('exit', () => {
        this.#worker = undefined
        for (const done of this.#waiting.splice(0)) done(NO_THREAD)
      })
      worker.on('message', (message: FromBackups) => {
        if (message.type !== 'loaded') return this.#received(message)
        if (message.failure !== undefined) return reject(new TroupeError(message.failure.code, message.failure.message))
        failed = (error) => this.#crashed(error)
        resolve()
      })
    })
  }

  /** Begins the work. Call this before the node serves. */
  start(node: ClusterNode, meters: Meters, fail: (error: TroupeError) => void): void {
    this.#fail = fail
    const hasStarted = node.isFounded && this.#dataDir !== undefined && existsSync(join(this.#dataDir, STARTED))
    this.#node = node
    this.#state = { isRestoring: this.#settings.restores && !hasStarted }
    this.#begin()
    if (!this.#settings.isCopy) this.#measure(meters)
  }

  halt(): void {
    this.#isHalted = true
    this.#tell({ type: 'halt' })
  }

  ship(done: () => void): void {
    // A copy never writes to the target, so it has nothing to wait for.
    if (this.#settings.isCopy) done()
    else {
      this.#shipping.push(done)
      this.#tell({ type: 'ship' })
    }
  }

  makeLast(done: (failure: Failure | undefined) => void): void {
    this.halt()
    this.#make('makeLast', done)
  }

  makeEarly(done: () => void): void {
    this.#make('makeEarly', done)
  }

  #make(type: 'makeEarly' | 'makeLast', done: (failure: Failure | undefined) => void): void {
    if (this.#settings.isCopy) done(undefined)
    else if (this.isRestoring) done(UNRESTORED)
    else if (this.#worker === undefined || this.#stopped !== undefined) done(NO_THREAD)
    else {
      this.#waiting.push(done)
      this.#tell({ type })
    }
  }

  stop(): Promise<void> {
    this.#stopped ??= new Promise((resolve) => {
      clearInterval(this.#measuring)
      clearTimeout(this.#restart)
      const worker = this.#worker
      if (worker === undefined) return resolve()
      this.#tell({ type: 'stop' })
      const end = (): void => {
        clearTimeout(timer)
        void worker.terminate()
        resolve()
      }
      const timer = setTimeout(end, STOP_MS)
      worker.once('exit', end)
    })
    return this.#stopped
  }

  #measure(meters: Meters): void {
    meters.fixed('troupe_backup_interval_seconds').set(this.#settings.everyMs / 1000)
    const failing = meters.fixed('troupe_backup_failing')
    const age = lazy(() => meters.fixed('troupe_backup_age_seconds'))
    const behind = lazy(() => meters.fixed('troupe_backup_behind_seconds'))
    let savedAt: Millis | undefined
    this.#measuring = setInterval(() => {
      const { last, failure, behindMs } = this.status
      if (behindMs !== undefined) behind().set(behindMs / 1000)
      failing.set(failure === undefined ? 0 : 1)
      if (last !== undefined) savedAt = performance.now() - last.ageMs
      // The age also grows when the target has lost all backups.
      if (savedAt !== undefined) age().set((performance.now() - savedAt) / 1000)
    }, MEASURE_MS)
  }

  #begin(): void {
    if (this.#isHalted) this.halt()
    const { node = '', restores, takeOverAfterMs = TAKE_OVER_MS } = this.#node?.settings ?? {}
    const [orphanMs, scratch] = [restores ? takeOverAfterMs : undefined, this.#dataDir && join(this.#dataDir, SCRATCH)]
    this.#tell({ type: 'start', node, isRestoring: this.isRestoring, orphanMs, scratch })
    for (const _ of this.#shipping) this.#tell({ type: 'ship' })
  }

  #received(message: Exclude<FromBackups, { readonly type: 'loaded' }>): void {
    if (message.type === 'event') this.#log.add(message.report)
    else if (message.type === 'state') this.#adopt(message.state)
    else if (message.type === 'orphaned') void this.#abandon()
    else if (message.type === 'marked') this.originalOf = message.isOriginal ? this.#settings.target : undefined
    else if (message.type === 'shipped') this.shipped = message.positions
    else if (message.type === 'flushed') this.#shipping.shift()?.()
    else if (message.type === 'madeLast') this.#waiting.shift()?.(message.failure)
    else {
      const channel = new CollectingChannel(message.end, this.#settings)
      this.#channels.add(channel)
      this.#node?.accept(channel)
    }
    if (this.#node !== undefined) this.#tell({ type: 'time', time: this.#node.wallTime() })
  }

  /** Only a new start can join another cluster, and the platform restarts a process that fails. */
  async #abandon(): Promise<void> {
    if (this.#dataDir !== undefined) await markAbandoned(this.#dataDir).catch(() => {})
    this.#fail?.(new TroupeError('DATA_DAMAGED', ORPHANED))
  }

  #adopt(state: BackupState): void {
    // If the write fails, the next start only has to ask the cluster again.
    if (this.isRestoring && !state.isRestoring && this.#dataDir !== undefined)
      writeFile(join(this.#dataDir, STARTED), '', { mode: 0o600 }).catch(() => {})
    this.#state = state
    this.#stateAt = performance.now()
  }

  #crashed(error: unknown): void {
    if (this.#stopped !== undefined) return
    const { code, message } = failureOf(error)
    const failure = { code, message: `the thread of the backups has failed, and starts again: ${message}` }
    this.#state = { ...this.#state, failure }
    this.#log.add({ level: 'error', module: 'backup', ...failure })
    this.#restart = setTimeout(() => {
      this.load().then(
        () => this.#begin(),
        (next: unknown) => this.#crashed(next),
      )
    }, RESTART_MS)
  }

  #tell(message: ToBackups): void {
    this.#worker?.postMessage(message)
  }
}
