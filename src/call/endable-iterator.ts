/** Reads a generator, and can stop while the generator waits: a generator by itself ends only at its next `yield`. */

import type { JoinedSignal } from './aborts.ts'

/** The part of a driver that its iterators need. */
interface Follower {
  /**
   * Returns a signal that aborts when `signal` does, or when the driver closes. Throws if one of them has happened
   * already.
   */
  follow(signal: AbortSignal | undefined): JoinedSignal
}

/** Returns a stream whose loops each read a generator of their own, through an {@link EndableIterator}. */
export function endableStream<Item>(...args: ConstructorParameters<typeof EndableIterator<Item>>): AsyncIterable<Item> {
  return { [Symbol.asyncIterator]: () => new EndableIterator(...args) }
}

export class EndableIterator<Item> implements AsyncIterator<Item, undefined> {
  readonly #begin: () => void
  #end: JoinedSignal | undefined
  #items: AsyncGenerator<Item, void> | undefined
  #isDone = false

  /**
   * Creates an iterator that reads a generator.
   *
   * @param generate receives a signal that aborts when the reader leaves, `signal` aborts, or the driver closes
   */
  constructor(
    driver: Follower,
    signal: AbortSignal | undefined,
    generate: (signal: AbortSignal) => AsyncGenerator<Item, void>,
  ) {
    this.#begin = () => {
      this.#end = driver.follow(signal)
      this.#items = generate(this.#end.signal)
    }
  }

  async next(): Promise<IteratorResult<Item, undefined>> {
    try {
      if (!this.#isDone && this.#items === undefined) this.#begin()
      const next = this.#isDone ? undefined : await this.#items?.next()
      if (next?.done === false && !this.#isDone) return { done: false, value: next.value }
    } catch (error) {
      // Report an error only to a reader that has not left the loop.
      if (!this.#isDone) {
        this.#finish()
        throw error
      }
    }
    this.#finish()
    return { done: true, value: undefined }
  }

  return(): Promise<IteratorResult<Item, undefined>> {
    this.#finish()
    return Promise.resolve({ done: true, value: undefined })
  }

  #finish(): void {
    this.#isDone = true
    this.#end?.abort(undefined)
    this.#end?.release()
    // A generator that rests at a `yield` runs its `finally` only now. The reader need not wait for that clean-up.
    this.#items?.return().catch(() => {})
  }
}
