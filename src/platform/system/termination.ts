/** Gives running work back before a `SIGTERM` ends a program that does not listen for it. See decision 132. */

import { setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { isMainThread } from 'node:worker_threads'
import type { Millis } from '../../base/time.ts'
import { processWide } from './process-wide.ts'

type GiveBack = () => Promise<void>

/** The signal is raised again after this time, even if no engine answers. */
const LIMIT_MS: Millis = 850
/** Longer than a node's notes keep a message that was given back. */
const NOTES_MS: Millis = 250
const EXIT_CODE = 143

/** Calls `giveBack` at such a signal, until the returned function is called. */
export function beforeTermination(giveBack: GiveBack): () => void {
  // Signals reach only the main thread.
  return isMainThread ? processWide('termination', () => new Termination()).add(giveBack) : () => {}
}

/** Listens only while nobody else does. So libraries that count listeners never see it, and it gets the signal that they raise. */
class Termination {
  readonly #all = new Set<GiveBack>()
  #isEnding = false

  constructor() {
    // Node stops watching a signal that has no listener for a moment. So step aside only after the other one was added.
    process.on('newListener', (event) => event === 'SIGTERM' && queueMicrotask(() => this.#adjust()))
    process.on('removeListener', (event, listener) => event === 'SIGTERM' && listener !== this.#end && this.#adjust())
  }

  add(giveBack: GiveBack): () => void {
    this.#all.add(giveBack)
    this.#adjust()
    return () => {
      this.#all.delete(giveBack)
      this.#adjust()
    }
  }

  #adjust(): void {
    if (this.#isEnding) return
    const listeners = process.listeners('SIGTERM')
    if (this.#all.size === 0 || listeners.some((listener) => listener !== this.#end)) process.off('SIGTERM', this.#end)
    else if (listeners.length === 0) process.on('SIGTERM', this.#end)
  }

  readonly #end = (): void => {
    if (this.#isEnding) return
    this.#isEnding = true
    // Code that would be dead by now may fail when its signals abort. That must not end the process too early.
    process.on('uncaughtException', () => {})
    setTimeout(raise, LIMIT_MS)
    void Promise.allSettled(Array.from(this.#all, (giveBack) => giveBack()))
      .then(() => sleep(NOTES_MS))
      .then(raise)
  }
}

function raise(): void {
  process.removeAllListeners('SIGTERM')
  process.kill(process.pid, 'SIGTERM')
  // The kernel ignores the signal in the first process of a container.
  if (process.pid === 1) process.exit(EXIT_CODE)
}
