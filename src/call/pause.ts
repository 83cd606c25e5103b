/** Waits for a time or for a promise, until a signal aborts. Any number of waits may share a signal. */

import type { Millis, TimePorts } from '../base/time.ts'
import { onAbort } from './aborts.ts'

/** Resolves after `duration`, or rejects with the signal's reason. A pause alone does not keep the process alive. */
export function pause({ clock, scheduler }: TimePorts, duration: Millis, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const timer = scheduler.at(clock.now() + duration, () => {
      leave?.()
      resolve()
    })
    const aborted = (): void => {
      leave?.()
      timer.cancel()
      reject(signal?.reason)
    }
    const leave = signal && onAbort(signal, aborted)
  })
}

/** Resolves after `duration`, or as soon as the signal aborts. It suits a loop that checks the signal itself. */
export function pauseUnlessAborted(ports: TimePorts, duration: Millis, signal: AbortSignal | undefined): Promise<void> {
  return pause(ports, duration, signal).catch(() => {})
}

/** Settles as `promised` does, or rejects with the signal's reason. The work behind `promised` goes on. */
export function orAborted<Result>(promised: Promise<Result>, signal: AbortSignal | undefined): Promise<Result> {
  if (signal === undefined) return promised
  return new Promise((resolve, reject) => {
    const aborted = (): void => {
      leave()
      reject(signal.reason)
    }
    const leave = onAbort(signal, aborted)
    if (signal.aborted) aborted()
    void promised.then(resolve, reject).then(leave)
  })
}

/**
 * Runs a task after `firstMs`, and then again after each pause that it returns. Returns the function that ends this.
 * The task gets a signal that aborts then.
 */
export function repeat(ports: TimePorts, firstMs: Millis, task: (ended: AbortSignal) => Promise<Millis>): () => void {
  const end = new AbortController()
  const run = async (): Promise<void> => {
    for (let length = firstMs; ; length = await task(end.signal)) {
      await pauseUnlessAborted(ports, length, end.signal)
      if (end.signal.aborted) return
    }
  }
  void run()
  return () => end.abort()
}
