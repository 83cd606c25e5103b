/** The async iterator behind watches, consumers and subscriptions: a source supplies items, and a reader awaits them. */

import { Ring } from '../base/collection/ring.ts'
import { onAbort } from './aborts.ts'

/** A source either calls `push` for each item, or has `take` and calls `wake`. It limits how many items wait. */
export interface FeedSource<Item> {
  /** Called when the reader first asks. An error ends the feed. */
  begin?(): void
  /** Returns the next item, if there is one, when no pushed item is left. An error ends the feed. */
  take?(): Item | undefined
  /** Called when the reader begins to wait for an item. */
  asked?(): void
  /** Called once, however the feed ends, even if it has not begun. The reader's `return()` waits for the promise. */
  end?(): void | Promise<void>
}

interface Reader<Item> {
  readonly resolve: (result: IteratorResult<Item, undefined>) => void
  readonly reject: (error: unknown) => void
}

export class Feed<Item> implements AsyncIterator<Item, undefined> {
  readonly #source: FeedSource<Item>
  readonly #signal: AbortSignal | undefined
  readonly #readers: Reader<Item>[] = []
  #items = new Ring<Item>(Number.POSITIVE_INFINITY)
  #state: 'new' | 'open' | 'ended' = 'new'
  /** The error for the next read. */
  #failure: { readonly error: unknown } | undefined
  #leaveSignal: (() => void) | undefined
  #ending: void | Promise<void> = undefined

  /** @param signal fails the feed with its reason, once the reader has asked */
  constructor(source: FeedSource<Item>, signal?: AbortSignal) {
    this.#source = source
    this.#signal = signal
  }

  /** Whether the reader waits for an item. */
  get isWaiting(): boolean {
    return this.#readers.length > 0
  }

  get isEnded(): boolean {
    return this.#state === 'ended'
  }

  /** The number of pushed items that the reader has not taken. */
  get size(): number {
    return this.#items.length
  }

  next(): Promise<IteratorResult<Item, undefined>> {
    if (this.#state === 'new') this.#begin()
    const item = this.poll()
    if (item !== undefined) return Promise.resolve({ done: false, value: item })
    if (this.#state === 'open') {
      return new Promise((resolve, reject) => {
        this.#readers.push({ resolve, reject })
        this.#source.asked?.()
      })
    }
    const failure = this.#failure
    this.#failure = undefined
    return failure === undefined ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(failure.error)
  }

  /** Takes the next item if it has arrived, and if no earlier read waits for it. */
  poll(): Item | undefined {
    return this.#items.shift() ?? (this.isWaiting ? undefined : this.#take())
  }

  async return(): Promise<IteratorResult<Item, undefined>> {
    this.#failure = undefined
    this.#end()
    if (this.#ending !== undefined) await this.#ending
    return { done: true, value: undefined }
  }

  /** Does nothing once the feed has ended. */
  push(item: Item): void {
    const reader = this.#readers.shift()
    if (reader !== undefined) reader.resolve({ done: false, value: item })
    else if (this.#state !== 'ended') this.#items.push(item)
  }

  /** Answers waiting reads, as long as the source's `take` has items. */
  wake(): void {
    while (this.isWaiting) {
      const item = this.#take()
      if (item === undefined) return
      this.push(item)
    }
  }

  /** Drops pushed items that the reader has not taken. */
  drop(isMeant: (item: Item) => boolean): void {
    for (let left = this.#items.length; left > 0; left--) {
      const item = this.#items.shift()
      if (item !== undefined && !isMeant(item)) this.#items.push(item)
    }
  }

  /** Ends the feed, and drops its items. One read gets the error, and later reads find the end. */
  fail(error: unknown): void {
    if (this.#state === 'ended') return
    const reader = this.#readers.shift()
    if (reader === undefined) this.#failure = { error }
    else reader.reject(error)
    this.#end()
  }

  #begin(): void {
    const signal = this.#signal
    this.#state = 'open'
    try {
      signal?.throwIfAborted()
      this.#leaveSignal = signal && onAbort(signal, () => this.fail(signal.reason))
      this.#source.begin?.()
    } catch (error) {
      this.fail(error)
    }
  }

  #take(): Item | undefined {
    try {
      return this.#state === 'open' ? this.#source.take?.() : undefined
    } catch (error) {
      this.fail(error)
      return undefined
    }
  }

  #end(): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    this.#items = new Ring(0)
    this.#leaveSignal?.()
    for (const { resolve } of this.#readers.splice(0)) resolve({ done: true, value: undefined })
    this.#ending = this.#source.end?.()
  }
}
