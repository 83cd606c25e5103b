/** Limits the processor time of a process, as a container does. It needs Linux, but no root. */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { OsProcess } from '../os-process.ts'

/** The unit of the times in `/proc`. */
const TICK_MS = 10
/** As in Linux, a process saves up unused time for one period at most. */
const PERIOD_MS = 100

/** Suspends a process whenever its threads have used more than so many cores. Resolves when it has ended. */
export async function limitCores(child: OsProcess, cores: number): Promise<void> {
  let [creditMs, usedMs, lookedAt, isSuspended] = [0, 0, performance.now(), false]
  for (; child.isRunning; await sleep(TICK_MS)) {
    const [now, used] = [performance.now(), processorMs(child) ?? usedMs]
    creditMs = Math.min(creditMs + cores * (now - lookedAt) - (used - usedMs), cores * PERIOD_MS)
    lookedAt = now
    usedMs = used
    if (isSuspended === creditMs < 0) continue
    isSuspended = !isSuspended
    child.kill(isSuspended ? 'SIGSTOP' : 'SIGCONT')
  }
}

/** Undefined if the process has just ended. */
function processorMs({ pid }: OsProcess): number | undefined {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
    return TICK_MS * (Number(fields[11]) + Number(fields[12]))
  } catch {
    return undefined
  }
}
