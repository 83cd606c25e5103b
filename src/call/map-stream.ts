/** Maps the items of an async iterable. */

/** An iterator that may also hand out an item without a promise, as `Feed` does. */
type Source<Item> = AsyncIterator<Item> & { poll?(): Item | undefined }
type Next<Item> = IteratorResult<Item, undefined>
type Later<Item> = (made: Item | undefined) => Next<Item> | Promise<Next<Item>>

/**
 * Yields what `make` returns for each item of the source. Each loop starts the source again.
 *
 * @param make returns undefined to skip an item
 * @param isEnd recognises the errors of the source that end the loop without an error
 */
export function mapStream<From, To>(
  start: () => AsyncIterable<From>,
  make: (item: From) => To | undefined | Promise<To | undefined>,
  isEnd: (error: unknown) => boolean = () => false,
): AsyncIterable<To> {
  return { [Symbol.asyncIterator]: () => new MappedIterator(start()[Symbol.asyncIterator](), make, isEnd) }
}

/**
 * This is no generator function, because the `return` of a generator waits for a pending `next`, and a generator
 * creates three more promises for each item.
 */
export class MappedIterator<From, To> implements AsyncIterator<To, undefined> {
  /** Throws the error that ends a loop, or another one in its place. */
  rethrow: ((error: unknown) => Promise<never>) | undefined
  readonly #source: Source<From>
  readonly #make: (item: From) => To | undefined | Promise<To | undefined>
  readonly #isEnd: (error: unknown) => boolean

  constructor(
    source: Source<From>,
    make: (item: From) => To | undefined | Promise<To | undefined>,
    isEnd: (error: unknown) => boolean,
  ) {
    this.#source = source
    this.#make = make
    this.#isEnd = isEnd
  }

  next(): Promise<Next<To>> {
    return this.#read(this.#onwards)
  }

  /** @param later gets what `make` has returned, unless that is a ready item */
  #read(later: Later<To>): Promise<Next<To>> {
    const item = this.#source.poll?.()
    if (item !== undefined) return Promise.resolve(this.#map(item, later))
    return this.#source
      .next()
      .then(
        (result) => (result.done === true ? { done: true, value: undefined } : this.#map(result.value, later)),
        this.#ended,
      )
  }

  #map(item: From, later: Later<To>): Next<To> | Promise<Next<To>> {
    let made: To | undefined | Promise<To | undefined>
    try {
      made = this.#make(item)
    } catch (error) {
      return this.#failed(error)
    }
    if (made !== undefined && !(made instanceof Promise)) return { done: false, value: made }
    return Promise.resolve(made).then(later, this.#failed)
  }

  readonly #onwards: Later<To> = (value) => (value === undefined ? this.#skip() : { done: false, value })

  /** Reads on in a loop, because a chain of promises would keep one for each skipped item. */
  async #skip(): Promise<Next<To>> {
    for (;;) {
      const next = await this.#read((value) => ({ done: false, value: value as To }))
      if (next.done === true || next.value !== undefined) return next
    }
  }

  /** After a rejected `next`, a loop does not call `return`, so this code closes the source. */
  readonly #failed = (error: unknown): Promise<Next<To>> => this.return().then(() => this.#ended(error))

  readonly #ended = (error: unknown): Next<To> | Promise<never> => {
    if (this.#isEnd(error)) return { done: true, value: undefined }
    if (this.rethrow === undefined) throw error
    return this.rethrow(error)
  }

  async return(): Promise<Next<To>> {
    await this.#source.return?.()
    return { done: true, value: undefined }
  }
}
