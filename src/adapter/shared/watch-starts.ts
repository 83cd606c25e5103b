/**
 * Lets the writes of this process wait for the watches that were started before them. An engine may execute calls in
 * another order than that in which it received them, and a watch would miss such a write.
 */

export class WatchStarts {
  /** Watches that are starting, by the names of their maps. */
  readonly #starting = new Map<string, Set<Promise<unknown>>>()

  /** Makes later writes to `map` wait until `start` has settled. */
  async add<Result>(map: string, start: Promise<Result>): Promise<Result> {
    const all = this.#starting.get(map) ?? new Set()
    this.#starting.set(map, all.add(start))
    try {
      return await start
    } finally {
      all.delete(start)
      if (all.size === 0) this.#starting.delete(map)
    }
  }

  /** Resolves when the watches of `map` that are starting have started or failed. Undefined if there are none. */
  wait(map: string): Promise<unknown> | undefined {
    const all = this.#starting.get(map)
    return all && Promise.allSettled(all)
  }
}
