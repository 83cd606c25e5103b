/** Limits the bytes of the messages that a driver keeps until its engine has them. */

import { TroupeError } from '../../base/error.ts'

const MOST_BYTES: number = 64 * 1024 * 1024

export class Backlog {
  readonly #engine: string
  #bytes = 0

  /** @param engine the name of the engine, for the error */
  constructor(engine: string) {
    this.#engine = engine
  }

  /** Adds the bytes of a message until `remove` is called. Throws `OVERLOADED` if too much is waiting already. */
  add(length: number): void {
    if (this.#bytes > 0 && this.#bytes + length > MOST_BYTES) {
      const message = `messages of ${this.#bytes} bytes wait for ${this.#engine}: send more slowly, and await each \`send\``
      throw new TroupeError('OVERLOADED', message)
    }
    this.#bytes += length
  }

  remove(length: number): void {
    this.#bytes -= length
  }

  /** Counts a message in the backlog while `call` runs. */
  async during<Result>({ length }: Uint8Array, call: () => Promise<Result>): Promise<Result> {
    this.add(length)
    try {
      return await call()
    } finally {
      this.remove(length)
    }
  }
}
