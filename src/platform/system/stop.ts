/** The rules for a process that a signal stops. Programs and the `troupe` command share them. */

import { performance } from 'node:perf_hooks'
import type { Millis } from '../../base/time.ts'
import { processWide } from './process-wide.ts'

/** How long health checks fail before the requests end. The rest of the stop fits into the three seconds that may be left. */
export const STOP_NOTICE_MS: Millis = 2000

/** npm, watchers and systemd pass a signal on to a process that has got it already. */
const REPEAT_MS: Millis = 1000

/** Returns a function that tells of each signal whether it begins the stop, repeats the first, or insists on the end. */
export function signalCounter(): () => 'first' | 'repeated' | 'second' {
  let firstAt: Millis | undefined
  return () => {
    if (firstAt !== undefined) return performance.now() - firstAt < REPEAT_MS ? 'repeated' : 'second'
    firstAt = performance.now()
    return 'first'
  }
}

/** `isUnsaved` says that a node of this process has left the only copy of data behind, without a last backup. */
export function stopOfProcess(): { isUnsaved: boolean } {
  return processWide('stop', () => ({ isUnsaved: false }))
}
