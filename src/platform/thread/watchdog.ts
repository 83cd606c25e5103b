/** Finds out which actor blocks the event loop, and reports it while the event loop is still blocked. */

import type Inspector from 'node:inspector'
import { performance } from 'node:perf_hooks'
import { hrtime } from 'node:process'
import { setTimeout } from 'node:timers'
import { isMainThread, type Worker } from 'node:worker_threads'
import type { ProcessContext } from '../../api/actor/process/program.ts'
import type { LogFormat } from '../../api/runtime/option-table.ts'
import { type Millis, untilBeat } from '../../base/time.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { LevelTable } from '../../telemetry/log/levels.ts'
import type { ProcessLog } from '../log/process-log.ts'
import { startOwnThread, threadFile } from './thread-file.ts'

/** How often the event loop shows the watching thread that it is not blocked. */
export const BEAT_MS: Millis = 50
/** The same while the event loop is idle. These beats share their wake-ups with those of leases. */
const IDLE_BEAT_MS: Millis = 1000 / 3
/** An event loop is idle if it has worked for less than this part of the time since its last beat. */
const IDLE_SHARE = 0.05

/** The global function by which the watching thread lets the main thread tell which code runs. */
export const TELL_RUNNING = 'troupe.running'

/** The facts that the event loop shares with the watching thread, as indices of their shared memory. */
export const SIGN = { beats: 0, isExempt: 1, isAsking: 2, dueAt: 3 } as const

/** How long a process that ends waits for the watching thread to close its session of the inspector. */
const LAST_QUESTION_MS: Millis = 1_000
const MOST_FRAMES = 200

/** Fake timers that a test installs later do not replace this copy. */
const processNanos = hrtime.bigint.bind(hrtime)
const signs = new Int32Array(new SharedArrayBuffer(16))
/** Set once this thread is watched. */
let reviewExemption: (() => void) | undefined
let isWatching = false
/** The logs of the open programs that have handlers. */
const programs = new Set<ProcessLog>()

/**
 * Starts a thread that looks at the stack of this one when its event loop is blocked. Later calls do nothing. The thread
 * adds no cost to messages, and finds even a handler that never returns.
 *
 * The thread prints the event by itself, because a logger of the application gets it only when the event loop goes on.
 */
export function watchEventLoop(context: ProcessContext, log: ProcessLog): void {
  programs.add(log)
  reviewExemption?.()
  // Only the main thread can be inspected. Another copy of the package may watch it already.
  if (!isMainThread || isWatching || Symbol.for(TELL_RUNNING) in globalThis) return
  isWatching = true
  const started = startThread({ signs, format: log.format, levels: log.levels.table, node: log.node })
  if (started === undefined) return
  const { worker, inspector } = started
  worker.on('error', () => undefined)
  worker.on('message', (event: LogEvent) => {
    if (log.hasLogger) log.show(event)
    else log.export(event)
    // Keep the event unless this process has an engine, which has got it already.
    if (log.node === undefined) log.keep(event)
  })
  log.levels.onChange((table) => worker.postMessage({ type: 'levels', table } satisfies ToWatchdog))
  worker.unref()
  const tell = (): void => worker.postMessage(running(context))
  Object.defineProperty(globalThis, Symbol.for(TELL_RUNNING), { value: tell, configurable: true })
  process.once('exit', () => {
    Atomics.store(signs, SIGN.isExempt, 1)
    Atomics.wait(signs, SIGN.isAsking, 1, LAST_QUESTION_MS)
  })
  // Do not report while a debugger stops the event loop on purpose, or without an open program, which could be harmed.
  reviewExemption = () =>
    void Atomics.store(signs, SIGN.isExempt, Number(inspector.url() !== undefined || programs.size === 0))
  let use = performance.eventLoopUtilization()
  const beat = (): void => {
    const before = use
    use = performance.eventLoopUtilization()
    const isIdle = performance.eventLoopUtilization(use, before).utilization < IDLE_SHARE
    // The beats outlast a test, after which Jest deletes a fake `Date`.
    const pause = isIdle ? untilBeat(performance.timeOrigin + performance.now(), IDLE_BEAT_MS) : BEAT_MS
    setTimeout(beat, pause).unref()
    Atomics.store(signs, SIGN.dueAt, isIdle ? processMs() + pause : processMs())
    Atomics.add(signs, SIGN.beats, 1)
    reviewExemption?.()
  }
  beat()
}

/** The time of the clock that all threads share. Its lowest 32 bits are enough for short differences. */
export function processMs(): Millis {
  return Number(BigInt.asIntN(32, processNanos() / 1_000_000n))
}

function running({ current }: ProcessContext): Running {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = MOST_FRAMES
  const stack = String(new Error().stack)
  Error.stackTraceLimit = stackTraceLimit
  const actor = current === undefined ? '' : `${current.type} ${current.id}`
  return { type: 'running', beats: Atomics.load(signs, SIGN.beats), actor, stack }
}

/** The code that the main thread runs while its event loop is blocked. */
export interface Running {
  readonly type: 'running'
  readonly beats: number
  /** The actor whose code runs; empty if the code belongs to no actor. */
  readonly actor: string
  readonly stack: string
}

export type ToWatchdog = Running | { readonly type: 'levels'; readonly table: LevelTable }

/** Ends the watch for a program that is closed. */
export function endWatching(log: ProcessLog): void {
  programs.delete(log)
  if (programs.size === 0) Atomics.store(signs, SIGN.isExempt, 1)
}

/** The data with which the watching thread starts. */
export interface WatchdogData {
  readonly signs: Int32Array
  readonly format: LogFormat
  readonly levels: LevelTable
  readonly node: string | undefined
}

/** On this channel, the watching thread tells all engines of the process about a blocked event loop. */
export const PROCESS_EVENTS = 'troupe.events'

interface Watcher {
  readonly worker: Worker
  /** Node's inspector, by which the thread reads the stack. */
  readonly inspector: typeof Inspector
}

/**
 * Starts the watching thread. Undefined in a bundle without the thread's file, and in a Node without an inspector:
 * then nobody watches.
 */
function startThread(workerData: WatchdogData): Watcher | undefined {
  try {
    const inspector = process.getBuiltinModule('node:inspector')
    return { worker: startOwnThread(threadFile('watchdog-thread'), { workerData, name: 'troupe watchdog' }), inspector }
  } catch {
    return undefined
  }
}
