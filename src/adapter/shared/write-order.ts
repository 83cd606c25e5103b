/** Lets the writes of this process to one key take effect in the order of their calls. */

import { orAborted } from '../../call/pause.ts'

export class WriteOrder {
  /** The last write under way for each key. */
  readonly #last = new Map<string, Promise<unknown>>()

  /**
   * Sends a write when the earlier ones to its key have ended.
   *
   * @param write must send nothing if `signal` has aborted: the call does not wait for its turn then
   */
  async run<Result>(key: string, signal: AbortSignal, write: () => Promise<Result>): Promise<Result> {
    const before = this.#last.get(key)
    const own = before === undefined ? write() : before.then(write, write)
    this.#last.set(key, own)
    const forget = (): void => {
      if (this.#last.get(key) === own) this.#last.delete(key)
    }
    own.then(forget, forget)
    if (before !== undefined) await orAborted(Promise.allSettled([before]), signal)
    return own
  }
}
