/** Limits the large values that a program sends at once. Otherwise the renewals of its locks would wait behind them. */

/** An engine sends a larger value in pieces, and has only about so many of its bytes under way. */
const WINDOW_BYTES = 512 * 1024
const MOST_BYTES = 4 * WINDOW_BYTES

export class Uploads {
  static readonly #ofDrivers = new WeakMap<object, Uploads>()
  readonly #waiting = new Set<() => void>()
  #bytes = 0

  static of(driver: object): Uploads {
    return Uploads.#ofDrivers.getOrInsertComputed(driver, () => new Uploads())
  }

  /** Calls `send` when there is room, in the order of the calls. */
  async pass<Result>({ length }: Uint8Array, send: () => Promise<Result>): Promise<Result> {
    const bytes = Math.min(length, WINDOW_BYTES)
    await new Promise<void>((resolve) => {
      this.#waiting.add(() => {
        this.#bytes += bytes
        resolve()
      })
      this.#admit()
    })
    try {
      return await send()
    } finally {
      this.#bytes -= bytes
      this.#admit()
    }
  }

  #admit(): void {
    for (const begin of this.#waiting) {
      if (this.#bytes >= MOST_BYTES) return
      this.#waiting.delete(begin)
      begin()
    }
  }
}
