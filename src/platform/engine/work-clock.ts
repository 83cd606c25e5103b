/** Measures for how long the engine's thread has had work. */

import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import type { Millis } from '../../base/time.ts'

interface DiskTimes {
  /** Tells how long the thread has waited for syncs so far, which is no work. */
  readonly syncs?: { readonly waitedMs: Millis } | undefined
  readonly cold?: { readonly preloadedMs: Millis } | undefined
}

/**
 * Returns a clock that advances by the largest of three measures. The event loop misses the time in which a woken thread
 * waits for a processor, as under the CPU limit of a container. The kernel misses blocking reads of the disk. Both miss
 * the reads for which other threads wait.
 */
export function workClock({ syncs, cold }: DiskTimes, runnableMs: () => Millis = readRunnableMs): () => Millis {
  const read = () => ({
    loop: performance.eventLoopUtilization().active - (syncs?.waitedMs ?? 0),
    kernel: runnableMs(),
    disk: cold?.preloadedMs ?? 0,
  })
  let last = read()
  let total = 0
  return () => {
    const next = read()
    total += Math.max(next.loop - last.loop, next.kernel - last.kernel || 0, next.disk - last.disk)
    last = next
    return total
  }
}

/** How long all threads of this process have run. */
export function ranMs(): Millis {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** How long this thread has run, or waited for a processor; NaN unless Linux tells it. */
function readRunnableMs(): Millis {
  try {
    const [ran, waited] = readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')
    return (Number(ran) + Number(waited)) / 1e6
  } catch {
    return Number.NaN
  }
}
