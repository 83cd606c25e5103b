/** Runs the calls to the memory driver, and refuses them once the driver is closed. */

import type { CallOptions, Receipt } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'

export const MEMORY_RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' }

export class MemoryCalls {
  readonly #closing: (() => void)[] = []
  #isClosed = false

  get isClosed(): boolean {
    return this.#isClosed
  }

  onClose(task: () => void): void {
    this.#closing.push(task)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const task of this.#closing) task()
  }

  /** Throws if a call must not begin, because its signal has aborted or the driver is closed. */
  check({ signal }: CallOptions): void {
    signal?.throwIfAborted()
    if (this.#isClosed) throw closed()
  }

  /** Runs a call at once. Returns a promise, which rejects if the call must not begin or throws. */
  answer<Answer>(options: CallOptions, call: () => Answer): Promise<Answer> {
    try {
      this.check(options)
      return Promise.resolve(call())
    } catch (error) {
      return Promise.reject(error)
    }
  }
}
