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
  readonly namespace: string
  has(name: HandlerName): boolean
  /** Ends the handlers with this name. They take no further work from now on. */
  stop(name: HandlerName): Promise<unknown>
}

type Stop = () => unknown

export class HotReload implements Predecessor {
  readonly namespace: string
  readonly #troupes: Set<Predecessor>
  readonly #find: (name: HandlerName) => Stop | undefined
  readonly #handlers = new Map<HandlerName, Set<Stop>>()

  /**
   * @param troupes the open Troupes of this process on the same node, the earliest first
   * @param find finds a handler that was not added, because there may be too many of its kind
   */
  constructor(troupes: Set<Predecessor>, namespace: string, find: (name: HandlerName) => Stop | undefined) {
    this.namespace = namespace
    this.#troupes = troupes.add(this)
    this.#find = find
  }

  /** Ends the handlers with this name in earlier Troupes. Undefined if they have none. */
  replace(name: HandlerName): Promise<unknown> | undefined {
    const earlier = this.#withHandler(name, 'earlier')
    return earlier.length === 0 ? undefined : Promise.allSettled(earlier.map((troupe) => troupe.stop(name)))
  }

  /** Adds a handler, which replaces those of earlier Troupes. Call the result when the handler has ended. */
  add(name: HandlerName, stop: Stop): () => void {
    void this.replace(name)
    // After two quick edits, the earlier version of a module may be the slower one.
    if (this.#withHandler(name, 'later').length > 0) void Promise.resolve().then(() => this.stop(name))
    const stops = this.#handlers.get(name) ?? new Set()
    this.#handlers.set(name, stops.add(stop))
    return () => {
      if (stops.delete(stop) && stops.size === 0) this.#handlers.delete(name)
    }
  }

  has(name: HandlerName): boolean {
    return this.#handlers.has(name) || this.#find(name) !== undefined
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
    this.#troupes.delete(this)
  }

  #withHandler(name: HandlerName, side: 'earlier' | 'later'): readonly Predecessor[] {
    const troupes = [...this.#troupes]
    const at = troupes.indexOf(this)
    const others = at < 0 ? [] : side === 'earlier' ? troupes.slice(0, at) : troupes.slice(at + 1)
    return others.filter((troupe) => troupe.namespace === this.namespace && troupe.has(name))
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
