/** Syncs files on libuv's thread pool. For a process that only runs a node, where no long tasks block the pool. */

import { fdatasync } from 'node:fs'
import type { Done } from '../../native/engine/host/port.ts'

export class DiskPool {
  #isClosed = false

  sync(descriptor: number, done: Done): void {
    fdatasync(descriptor, (error) => {
      if (!this.#isClosed) done(error ?? undefined)
    })
  }

  /** Stops syncing files; pending callbacks are never called. */
  close(): void {
    this.#isClosed = true
  }
}
