/**
 * Reads the CPU time of processes and their threads from the kernel. Unlike throughput, it hardly depends on other
 * load.
 */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** Linux counts in hundredths of a second on all platforms of Node. */
const TICKS_PER_SECOND = 100

/**
 * Seconds of CPU time that these processes have used; NaN where there is no /proc.
 * @param {readonly number[]} pids
 */
export function cpuSeconds(pids) {
  return pids.map(ticks).reduce((sum, each) => sum + each, 0) / TICKS_PER_SECOND
}

/**
 * Waits until these processes have finished earlier work, such as deleting messages. Gives up after forty tries.
 * @param {readonly number[]} pids
 * @param {number} seconds how long the processes must be idle
 */
export async function idle(pids, seconds = 0.25) {
  for (let left = 40; left > 0; left--) {
    const before = cpuSeconds(pids)
    await sleep(1000 * seconds)
    if (!(cpuSeconds(pids) - before > Math.max(0.08, 0.025 * pids.length) * seconds)) return
  }
}

/** @param {number} pid */
function ticks(pid) {
  try {
    // The name, in parentheses, may hold blanks; after it user and system time are the 12th and 13th fields (proc(5)).
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
    return Number(fields[11]) + Number(fields[12])
  } catch {
    return Number.NaN
  }
}
