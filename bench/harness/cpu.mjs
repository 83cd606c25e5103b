/**
 * Reads the CPU time of processes and their threads from the kernel. Unlike throughput, it hardly depends on other
 * load.
 */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** Linux counts in hundredths of a second on all platforms of Node. */
const TICKS_PER_SECOND = 100
/** The places of user times among the fields behind the name (proc(5)). The system time follows each. */
const OWN_TIME = 11
const TIME_OF_CHILDREN = 13

/**
 * Seconds of CPU time that these processes have used; NaN where there is no /proc.
 * @param {readonly number[]} pids
 */
export function cpuSeconds(pids) {
  return pids.map((pid) => ticks(pid, OWN_TIME)).reduce((sum, each) => sum + each, 0) / TICKS_PER_SECOND
}

/** Seconds of CPU time that the ended children of this process have used. */
export function endedChildrenSeconds() {
  return ticks(process.pid, TIME_OF_CHILDREN) / TICKS_PER_SECOND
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

/**
 * @param {number} pid
 * @param {number} at
 */
function ticks(pid, at) {
  try {
    // The name, in parentheses, may hold blanks.
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
    return Number(fields[at]) + Number(fields[at + 1])
  } catch {
    return Number.NaN
  }
}
