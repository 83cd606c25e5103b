/** Yields the items of a stream that can begin only later. A generator would not let a loop leave before that. */

/** @param start gets a signal that aborts when the loop is left */
export function lateStream<Item>(start: (left: AbortSignal) => Promise<AsyncIterable<Item>>): AsyncIterable<Item> {
  const done = { done: true, value: undefined } as const
  return {
    [Symbol.asyncIterator]() {
      const left = new AbortController()
      let source: AsyncIterator<Item> | undefined
      let started: Promise<void> | undefined
      const begin = async (): Promise<void> => {
        try {
          const stream = await start(left.signal)
          if (!left.signal.aborted) source = stream[Symbol.asyncIterator]()
        } catch (error) {
          if (!left.signal.aborted) throw error
        }
      }
      return {
        next() {
          started ??= begin()
          return source?.next() ?? started.then(() => source?.next() ?? done)
        },
        async return() {
          left.abort()
          return source?.return?.() ?? done
        },
      }
    },
  }
}
