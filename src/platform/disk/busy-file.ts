/** Waits for a file that another program has open, such as a virus scanner. Only Windows refuses calls meanwhile. */

import { setTimeout } from 'node:timers/promises'
import type { Millis } from '../../base/time.ts'
import { hasCode } from './disk-error.ts'

/** Together 10 s. A missing permission has the same code as a busy file, so its error comes that much later. */
const [PAUSE_MS, ATTEMPTS] = [25, 400]

export function isBusy(error: unknown): boolean {
  return process.platform === 'win32' && hasCode(error, 'EBUSY', 'EPERM', 'EACCES')
}

/** Repeats a call while its file is busy, and blocks the thread meanwhile. */
export function whenFreeSync<Result>(call: () => Result): Result {
  for (let attempt = 1; ; attempt++) {
    try {
      return call()
    } catch (error) {
      if (!isBusy(error) || attempt === ATTEMPTS) throw error
      blockThread(PAUSE_MS)
    }
  }
}

/** Repeats a call while its file is busy. */
export async function whenFree<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      if (!isBusy(error) || attempt === ATTEMPTS) throw error
      await setTimeout(PAUSE_MS)
    }
  }
}

export function blockThread(ms: Millis): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}
