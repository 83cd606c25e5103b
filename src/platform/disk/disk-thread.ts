/** Syncs files on separate threads, so that the engine can serve its peers meanwhile. */

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import type { Done } from '../../native/engine/host/port.ts'
import { startOwnThread } from '../thread/thread-file.ts'

interface ThreadData {
  /** The number of the latest request, and the file descriptor to sync. */
  readonly control: SharedArrayBuffer
  readonly port: MessagePort
}

interface Job {
  readonly descriptor: number
  readonly done: Done
}

const MOST_THREADS = 4

/**
 * Syncs files on its own threads instead of libuv's pool, where a sync would wait behind the application's tasks. Each
 * thread runs one sync at a time. When all are busy another one starts, up to four.
 */
export class DiskThreads {
  #idle: DiskThread[] = []
  #all: DiskThread[] = []
  #waiting: Job[] = []

  sync(descriptor: number, done: Done): void {
    const thread = this.#idle.pop() ?? this.#start()
    if (thread === undefined) this.#waiting.push({ descriptor, done })
    else this.#give(thread, { descriptor, done })
  }

  /** Ends the threads; pending callbacks are never called. */
  close(): void {
    for (const thread of this.#all) thread.close()
    this.#all = []
    this.#idle = []
    this.#waiting = []
  }

  #start(): DiskThread | undefined {
    if (this.#all.length === MOST_THREADS) return
    const thread = new DiskThread()
    this.#all.push(thread)
    return thread
  }

  #give(thread: DiskThread, job: Job): void {
    thread.sync(job.descriptor, (error) => {
      const next = this.#waiting.shift()
      if (next === undefined) this.#idle.push(thread)
      else this.#give(thread, next)
      job.done(error)
    })
  }
}

class DiskThread {
  readonly #control = new Int32Array(new SharedArrayBuffer(8))
  readonly #worker: Worker
  readonly #port: MessagePort
  #done: Done | undefined = undefined

  constructor() {
    const { port1, port2 } = new MessageChannel()
    const data: ThreadData = { control: this.#control.buffer as SharedArrayBuffer, port: port2 }
    // The thread's code is passed as text, so that it works from sources, from the built package and from a bundle.
    this.#worker = startOwnThread(`(${runSyncThread.toString()})()`, { workerData: data, transferList: [port2] })
    this.#worker.on('error', (error: Error) => this.#finish(error))
    this.#worker.unref()
    this.#port = port1
    this.#port.on('message', (failure: { message: string; code: unknown } | undefined) => {
      this.#finish(failure && Object.assign(new Error(failure.message), { code: failure.code }))
    })
    this.#port.unref()
  }

  sync(descriptor: number, done: Done): void {
    this.#done = done
    this.#port.ref()
    this.#control[1] = descriptor
    Atomics.add(this.#control, 0, 1)
    Atomics.notify(this.#control, 0)
  }

  close(): void {
    this.#done = undefined
    this.#port.close()
    void this.#worker.terminate()
  }

  #finish(error: Error | undefined): void {
    const done = this.#done
    this.#done = undefined
    this.#port.unref()
    done?.(error)
  }
}

/**
 * The code of the thread, which cannot refer to anything in this file. After each sync it posts `undefined`, or an
 * error's text and code.
 */
function runSyncThread(): void {
  // Use `getBuiltinModule`, because a bundler would replace `require` by its own function, which the thread does not
  // have.
  const { fdatasyncSync } = process.getBuiltinModule('node:fs')
  const { workerData } = process.getBuiltinModule('node:worker_threads')
  const { control, port } = workerData as ThreadData
  const request = new Int32Array(control)
  for (let seen = 0; ; seen++) {
    // The notification of the former sync may come only now, so the counter decides.
    while (Atomics.load(request, 0) === seen) Atomics.wait(request, 0, seen)
    try {
      fdatasyncSync(request[1] ?? -1)
      port.postMessage(undefined)
    } catch (error) {
      port.postMessage({ message: String(error), code: (error as NodeJS.ErrnoException).code })
    }
  }
}
