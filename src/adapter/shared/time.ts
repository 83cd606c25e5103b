/** Provides the real clock, timers and randomness for all adapters. Fake timers of a test do not affect them. */

import { randomInt } from 'node:crypto'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { LONGEST_TIMER_MS, type Millis, type TimePorts, type Timer } from '../../base/time.ts'
import type { RetryPorts } from '../../call/retry.ts'
import { RealClock, RealScheduler } from '../../platform/system/clock.ts'

const DRAWS = 2 ** 32
const clock = new RealClock()

/** Timers that keep the process alive, for waits on behalf of a call or a loop of the application. */
export const REAL_TIME: RetryPorts = {
  clock,
  scheduler: { at, defer: (task) => void setImmediate(task) },
  random: { next: () => randomInt(DRAWS) / DRAWS },
}

/** Timers that let the process end. Lists of deadlines need them, because their timer outlives their calls. */
export const BACKGROUND_TIME: TimePorts = { clock, scheduler: new RealScheduler(clock) }

function at(time: Millis, task: () => void): Timer {
  let timer: NodeJS.Timeout | undefined
  const arm = (): void => {
    const left = Math.max(0, time - clock.now())
    timer = left > LONGEST_TIMER_MS ? setTimeout(arm, LONGEST_TIMER_MS) : setTimeout(task, left)
  }
  arm()
  return { cancel: () => clearTimeout(timer) }
}
