/** Work that several users would each do for the same items. It is done once while it has more than one user. */
export class CommonWork<Result> {
  users = 0
  readonly #results = new WeakMap<object, Result>()

  /** Adds a user of the work with this key, until the signal aborts. */
  static join<Key, Result>(all: Map<Key, CommonWork<Result>>, key: Key, signal: AbortSignal): CommonWork<Result> {
    if (signal.aborted) return new CommonWork()
    const work = all.getOrInsertComputed(key, () => new CommonWork())
    work.users++
    signal.addEventListener('abort', () => --work.users === 0 && all.delete(key), { once: true })
    return work
  }

  /** Returns the result for an item. `make` learns whether other users get it too. */
  resultOf(item: object, make: (isShared: boolean) => Result): Result {
    if (this.users < 2) return make(false)
    return this.#results.get(item) ?? this.#results.getOrInsert(item, make(true))
  }
}
