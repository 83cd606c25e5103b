/** Measures throughput and latency with closed-loop workers: each waits for an answer before its next request. */

import { performance } from 'node:perf_hooks'
import { allEnded } from '../../../../call/steps.ts'

export interface Measurement {
  readonly system: string
  readonly workload: string
  /** The number of workers, which is the number of concurrent operations. */
  readonly inflight: number
  readonly seconds: number
  /** How many seconds the workers run before the measurement begins. Default 1. */
  readonly warmupSeconds?: number
  /** Aborts to end the measurement early. */
  readonly signal?: AbortSignal
  /** Runs one operation; `sequence` counts the operations of all workers. */
  readonly operation: (worker: number, sequence: number) => Promise<unknown>
}

export interface MeasuredRow {
  readonly system: string
  readonly workload: string
  readonly inflight: number
  readonly opsPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

export async function measure(measurement: Measurement): Promise<MeasuredRow> {
  const { system, workload, inflight, seconds, warmupSeconds = 1 } = measurement
  await runWorkers(measurement, warmupSeconds)
  const { latencies, elapsedMs } = await runWorkers(measurement, seconds)
  const sorted = Float64Array.from(latencies).sort()
  const opsPerSecond = Math.round((sorted.length * 1000) / elapsedMs)
  return { system, workload, inflight, opsPerSecond, p50Ms: quantile(sorted, 0.5), p99Ms: quantile(sorted, 0.99) }
}

/** Returns the `q` quantile of ascending values, rounded to hundredths; 0 when there are no values. */
export function quantile(ascending: ArrayLike<number>, q: number): number {
  const at = Math.min(ascending.length - 1, Math.floor(ascending.length * q))
  return Math.round((ascending[at] ?? 0) * 100) / 100
}

/** Runs the workers. After a failure of one worker, all others end before this rejects. */
async function runWorkers(
  { inflight, operation, signal }: Measurement,
  seconds: number,
): Promise<{ readonly latencies: number[]; readonly elapsedMs: number }> {
  const latencies: number[] = []
  const begin = performance.now()
  const end = begin + seconds * 1000
  let sequence = 0
  let isOver = false
  const work = async (worker: number): Promise<void> => {
    let started = performance.now()
    while (started < end && !isOver && signal?.aborted !== true) {
      await operation(worker, sequence++).catch((error: unknown) => {
        isOver = true
        throw error
      })
      const answered = performance.now()
      latencies.push(answered - started)
      started = answered
    }
  }
  await allEnded(Array.from({ length: inflight }, (_, worker) => work(worker)))
  return { latencies, elapsedMs: performance.now() - begin }
}
