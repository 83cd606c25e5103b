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
    this.#remember(key, own)
    if (before !== undefined) await orAborted(Promise.allSettled([before]), signal)
    return own
  }

  /** Notes a write that the caller keeps in order itself, so that `ended` and `allEnded` wait for it. */
  note(key: string, write: Promise<unknown>): void {
    const before = this.#last.get(key)
    this.#remember(key, before === undefined ? write : Promise.allSettled([before, write]).then(() => undefined))
  }

  /** Resolves once the writes to these keys that are under way now have ended. */
  ended(keys: readonly string[]): Promise<unknown> {
    return Promise.allSettled(keys.flatMap((key) => this.#last.get(key) ?? []))
  }

  /** Like `ended`, for all keys with this prefix. */
  allEnded(prefix: string): Promise<unknown> {
    return this.ended([...this.#last.keys()].filter((key) => key.startsWith(prefix)))
  }

  #remember(key: string, last: Promise<unknown>): void {
    this.#last.set(key, last)
    const forget = (): void => {
      if (this.#last.get(key) === last) this.#last.delete(key)
    }
    last.then(forget, forget)
  }
}
