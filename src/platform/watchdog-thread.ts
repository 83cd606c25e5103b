/** The entry file of the thread that watches the event loop of the main thread. */

import { readFileSync, writeSync } from 'node:fs'
import { Session } from 'node:inspector'
import { performance } from 'node:perf_hooks'
import { setInterval, setTimeout } from 'node:timers'
import { fileURLToPath } from 'node:url'
import { BroadcastChannel, parentPort, workerData } from 'node:worker_threads'
import type { Millis } from '../base/time.ts'
import type { LogEvent } from '../telemetry/log/event.ts'
import { LogLevels } from '../telemetry/log/levels.ts'
import { jsonLine } from './log/process-log.ts'
import { blockerIn, isOwnFault } from './thread/blocker.ts'
import {
  BEAT_MS,
  PROCESS_EVENTS,
  processMs,
  type Running,
  SIGN,
  TELL_RUNNING,
  type ToWatchdog,
  type WatchdogData,
} from './thread/watchdog.ts'

/** After how many looks at an event loop that has not moved (200 ms) this thread names the handler. */
const STILL_LOOKS = 4
/** After how many looks the name is read again: another handler may have begun while the event loop stays blocked. */
const LOOKS_A_ROUND = 40
/** How often the list of reported handlers is emptied, so that a handler can be reported again. */
const PAUSE_MS: Millis = 10_000
/** How long a framework may take to start. */
const START_MS: Millis = 60_000

const { signs, format, node, ...given } = workerData as WatchdogData
const levels = new LogLevels(given.levels)
const engines = new BroadcastChannel(PROCESS_EVENTS)
const ownFolder = new URL('..', import.meta.url)
const ownFiles = [ownFolder.href, fileURLToPath(ownFolder)]

let beats = 0
/** How many looks in a row have found the event loop blocked, and at which of them this thread asks for the stack. */
let stillness = 0
let nextQuestion = STILL_LOOKS
/** The time, and the result of `starvedMs`, at the first of these looks. */
let firstLook: Millis = 0
let starvedBefore: Millis = 0
const named = new Set<string>()

parentPort?.on('message', (message: ToWatchdog) => {
  if (message.type === 'levels') levels.replace(message.table)
  else if (message.beats !== beats) return
  else if (isOwnFault(stillness * BEAT_MS, performance.now() - firstLook, starvedMs() - starvedBefore)) report(message)
  else nextQuestion = stillness + 1
})

function look(): void {
  const seen = Atomics.load(signs, SIGN.beats)
  stillness = seen === beats ? stillness + 1 : 0
  beats = seen
  // The next look follows the next beat of an idle event loop.
  setTimeout(look, Math.max(0, (Atomics.load(signs, SIGN.dueAt) - processMs()) | 0) + BEAT_MS)
  if (stillness === 0) nextQuestion = STILL_LOOKS
  if (stillness === 1) [firstLook, starvedBefore] = [performance.now(), starvedMs()]
  if (stillness < nextQuestion) return
  nextQuestion = stillness + LOOKS_A_ROUND
  ask()
}

setTimeout(look, BEAT_MS)

setInterval(() => named.clear(), PAUSE_MS)

/** How long the main thread has waited for a processor since its start. Only Linux tells that. */
function starvedMs(): Millis {
  try {
    return Number(readFileSync(`/proc/self/task/${process.pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6
  } catch {
    return 0
  }
}

/**
 * Lets the main thread send its stack, even from within a regular expression. This does not wait for the answer: a
 * process that ends during a session of the inspector would wait for the "debugger" to disconnect.
 */
function ask(): void {
  Atomics.store(signs, SIGN.isAsking, 1)
  try {
    if (Atomics.load(signs, SIGN.isExempt) === 1) return
    const session = new Session()
    session.connectToMainThread()
    session.post('Runtime.evaluate', { expression: `globalThis[Symbol.for('${TELL_RUNNING}')]()`, silent: true })
    session.disconnect()
  } finally {
    Atomics.store(signs, SIGN.isAsking, 0)
    Atomics.notify(signs, SIGN.isAsking)
  }
}

function report({ actor, stack }: Running): void {
  const isActor = actor !== ''
  const handler = blockerIn({ stack, isActor, isStarting: process.uptime() * 1000 < START_MS, ownFiles })
  const module = isActor ? `actor:${actor.split(' ')[0]}` : 'program'
  if (handler === undefined || named.has(handler) || !levels.isEnabled(module, 'warn')) return
  named.add(handler)
  const code = 'EVENT_LOOP_BLOCKED'
  const remedy = isActor ? 'run this actor with `isolate`' : 'run it in a worker thread'
  const message = `${isActor ? actor : 'a function'} blocks the event loop in ${handler}: ${remedy}, or divide its work`
  const event: LogEvent = {
    time: Date.now(),
    level: 'warn',
    ...(node === undefined ? {} : { node }),
    module,
    code,
    message,
  }
  engines.postMessage(event)
  parentPort?.postMessage(event)
  const line = format === 'json' ? jsonLine(event) : `(node:${process.pid}) [${code}] TroupeWarning: ${message}`
  writeSync(2, `${line}\n`)
}
