/** Measures how busy this thread is, once a second. */

import { performance } from 'node:perf_hooks'
import { cpuUsage, memoryUsage } from 'node:process'
import { clearTimeout, setTimeout } from 'node:timers'
import type { Counting, Usage } from '../../api/runtime/metrics.ts'
import { type Millis, untilBeat } from '../../base/time.ts'
import { allocateMeters } from '../../telemetry/metric/memory.ts'
import { Meters } from '../../telemetry/metric/meters.ts'
import { openTelemetry } from './otel.ts'
import { OpenTelemetryMeters } from './otel-meters.ts'

/** The meters of the application's thread. */
export interface ProgramMeters extends Counting {
  readonly memory: SharedArrayBuffer
  stop(): void
}

/** Begins to count in the application's thread. */
export function startCounting(): ProgramMeters {
  const memory = allocateMeters()
  const meters = new Meters(memory)
  const sink = new OpenTelemetryMeters(openTelemetry)
  meters.sink = sink
  const tasks = [() => sink.review()]
  const stop = measureThread(meters, 'application', () => {
    for (const measure of tasks) measure()
  })
  return { meters, memory, stop, regularly: (measure) => void tasks.push(measure) }
}

const PERIOD_MS: Millis = 1000

/** The memory and the processor time of the whole process. */
export function processUsage(): Usage {
  const { user, system } = cpuUsage()
  return { residentBytes: memoryUsage.rss(), cpuSeconds: (user + system) / 1e6 }
}

/**
 * Measures a thread.
 *
 * @param thread its name in the metrics
 * @param also called each time, with the time for which the event loop let it wait
 * @returns ends the measurements
 */
export function measureThread(
  meters: Meters,
  thread: 'application' | 'engine',
  also: (delayMs: Millis) => void,
): () => void {
  const busy = meters.fixed('troupe_event_loop_busy_seconds_total', [thread])
  const delay = meters.fixed('troupe_event_loop_delay_seconds', [thread])
  const heap = meters.fixed('troupe_heap_bytes', [thread])
  let due = Number.POSITIVE_INFINITY
  let timer: NodeJS.Timeout
  const measure = (): void => {
    const now = performance.now()
    const delayMs = Math.max(0, now - due)
    delay.record(delayMs)
    const pause = untilBeat(Date.now(), PERIOD_MS)
    due = now + pause
    timer = setTimeout(measure, pause).unref()
    busy.set(performance.eventLoopUtilization().active / 1000)
    heap.set(memoryUsage().heapUsed)
    also(delayMs)
  }
  measure()
  return () => clearTimeout(timer)
}
