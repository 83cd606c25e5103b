/**
 * Lets the handlers of a reloaded module replace those of its earlier versions.
 *
 * A development server evaluates an edited module again, which opens another Troupe on the same node. The earlier
 * Troupe stays open, because other modules may use it. Only its handlers whose names the later Troupe uses must end.
 */

/** The kind and the name of a handler, such as `queue emails`. */
export type HandlerName = `${'queue' | 'group' | 'singleton' | 'entity' | 'actor' | 'registered'} ${string}`

/** An open Troupe, as later ones see it. They may belong to another copy of the package. */
export interface Predecessor {
  /** Ends the handlers with this name. They take no further work from now on. */
  stop(name: HandlerName): Promise<unknown>
}

type Stop = () => unknown

export class Succession implements Predecessor {
  readonly #line: Set<Predecessor>
  readonly #find: (name: HandlerName) => Stop | undefined
  readonly #handlers = new Map<HandlerName, Set<Stop>>()

  /**
   * @param line the open Troupes of this process on the same node, the earliest first
   * @param find finds a handler that was not added, because there may be too many of its kind
   */
  constructor(line: Set<Predecessor>, find: (name: HandlerName) => Stop | undefined) {
    this.#line = line.add(this)
    this.#find = find
  }

  /** Ends the handlers with this name in earlier Troupes. Undefined if there are no earlier Troupes. */
  replace(name: HandlerName): Promise<unknown> | undefined {
    const troupes = [...this.#line]
    const earlier = troupes.slice(0, Math.max(0, troupes.indexOf(this)))
    return earlier.length === 0 ? undefined : Promise.allSettled(earlier.map((troupe) => troupe.stop(name)))
  }

  /** Adds a handler, which replaces those of earlier Troupes. Call the result when the handler has ended. */
  add(name: HandlerName, stop: Stop): () => void {
    void this.replace(name)
    const stops = this.#handlers.get(name) ?? new Set()
    this.#handlers.set(name, stops.add(stop))
    return () => {
      if (stops.delete(stop) && stops.size === 0) this.#handlers.delete(name)
    }
  }

  stop(name: HandlerName): Promise<unknown> {
    const stops = [...(this.#handlers.get(name) ?? []), this.#find(name)]
    return Promise.allSettled(stops.map(async (stop) => stop?.()))
  }

  /** Makes each loop over `source` a handler. A replaced loop finishes its item, and then ends without an error. */
  loops<Item>(name: HandlerName, source: AsyncIterable<Item>): AsyncIterable<Item> {
    return { [Symbol.asyncIterator]: () => this.#loop(name, source[Symbol.asyncIterator]()) }
  }

  leave(): void {
    this.#line.delete(this)
  }

  #loop<Item>(name: HandlerName, items: AsyncIterator<Item>): AsyncIterator<Item> {
    let isWaiting = false
    let isReplaced = false
    const end = async (): Promise<IteratorResult<Item>> => {
      ended()
      await items.return?.()
      return { done: true, value: undefined }
    }
    const ended = this.add(name, () => {
      isReplaced = true
      return isWaiting ? end() : undefined
    })
    const next = async (): Promise<IteratorResult<Item>> => {
      isWaiting = true
      let result: IteratorResult<Item> | undefined
      try {
        result = await items.next()
        return result
      } finally {
        isWaiting = false
        if (result === undefined || result.done === true) ended()
      }
    }
    return { next: () => (isReplaced ? end() : next()), return: end }
  }
}
