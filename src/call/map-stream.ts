/** Maps the items of an async iterable. */

/** An iterator that may also hand out an item without a promise, as `Feed` does. */
type Source<Item> = AsyncIterator<Item> & { poll?(): Item | undefined }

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

  next(): Promise<IteratorResult<To, undefined>> {
    const item = this.#source.poll?.()
    if (item !== undefined) return Promise.resolve(this.#map(item))
    return this.#source
      .next()
      .then(
        (result) => (result.done === true ? { done: true, value: undefined } : this.#map(result.value)),
        this.#ended,
      )
  }

  #map(item: From): IteratorResult<To, undefined> | Promise<IteratorResult<To, undefined>> {
    let made: To | undefined | Promise<To | undefined>
    try {
      made = this.#make(item)
    } catch (error) {
      return this.#failed(error)
    }
    if (made !== undefined && !(made instanceof Promise)) return { done: false, value: made }
    return Promise.resolve(made).then(this.#made, this.#failed)
  }

  readonly #made = (value: To | undefined): IteratorResult<To, undefined> | Promise<IteratorResult<To, undefined>> =>
    value === undefined ? this.next() : { done: false, value }

  /** After a rejected `next`, a loop does not call `return`, so this code closes the source. */
  readonly #failed = (error: unknown): Promise<IteratorResult<To, undefined>> =>
    this.return().then(() => this.#ended(error))

  readonly #ended = (error: unknown): IteratorResult<To, undefined> | Promise<never> => {
    if (this.#isEnd(error)) return { done: true, value: undefined }
    if (this.rethrow === undefined) throw error
    return this.rethrow(error)
  }

  async return(): Promise<IteratorResult<To, undefined>> {
    await this.#source.return?.()
    return { done: true, value: undefined }
  }
}
