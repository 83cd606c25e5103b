/** Provides the real clock and timers for the parts that all drivers share. */

import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import type { TimePorts } from '../../base/time.ts'

export const REAL_TIME: TimePorts = {
  clock: { now: () => performance.now(), wallTime: () => Date.now() },
  scheduler: {
    at(at, task) {
      const timer = setTimeout(task, Math.max(0, at - performance.now())).unref()
      return { cancel: () => clearTimeout(timer) }
    },
    defer: (task) => void setImmediate(task),
  },
}
