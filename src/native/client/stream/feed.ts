/** An async iterator whose items are pushed into it. It ends with its consumer, its signal or the driver. */

import type { TroupeError } from '../../../base/error.ts'
import type { Router, Subscriber } from '../route/router.ts'

interface Waiting<Item> {
  readonly resolve: (result: IteratorResult<Item, undefined>) => void
  readonly reject: (error: unknown) => void
}

export interface FeedSource {
  /** Called when the consumer asks for its first item. May throw. */
  begin(): void
  /** Called when the consumer waits for more items. */
  asked?(): void
  /** Called once, when the feed ends: push nothing afterwards. The consumer's `return()` waits for the promise. */
  end(): void | Promise<void>
}

/** The most items that stay at the start of the list after they were taken. */
const MOST_TAKEN = 1024

export class Feed<Item> implements AsyncIterator<Item, undefined>, Subscriber {
  readonly #router: Router
  readonly #signal: AbortSignal | undefined
  readonly #source: FeedSource
  readonly #aborted = (): void => this.fail(this.#signal?.reason)
  #items: Item[] = []
  #taken = 0
  #waiting: Waiting<Item>[] = []
  #state: 'new' | 'open' | 'ended' = 'new'
  #isFinished = false
  #ending: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(router: Router, signal: AbortSignal | undefined, spring: FeedSource) {
    this.#router = router
    this.#signal = signal
    this.#source = spring
  }

  next(): Promise<IteratorResult<Item, undefined>> {
    if (this.#state === 'new') this.#begin()
    const item = this.poll()
    if (item !== undefined) return Promise.resolve({ done: false, value: item })
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      this.#serve()
      if (this.isAwaited) this.#source.asked?.()
    })
  }

  /** Takes a waiting item, unless `#serve` must shorten the list. */
  poll(): Item | undefined {
    return this.#taken + 1 < this.#items.length && this.#taken < MOST_TAKEN ? this.#items[this.#taken++] : undefined
  }

  /** Whether the consumer waits for an item. */
  get isAwaited(): boolean {
    return this.#waiting.length > 0
  }

  async return(): Promise<IteratorResult<Item, undefined>> {
    this.#end()
    await this.#ending
    return { done: true, value: undefined }
  }

  push(item: Item): void {
    if (this.#state !== 'open') return
    const waiting = this.#waiting.shift()
    if (waiting === undefined) this.#items.push(item)
    else waiting.resolve({ done: false, value: item })
  }

  /** Drops items that the consumer has not taken yet. */
  drop(isMeant: (item: Item) => boolean): void {
    this.#items = this.#items.slice(this.#taken).filter((item) => !isMeant(item))
    this.#taken = 0
  }

  /** Ends the feed with an error, and drops the items that were not taken. */
  fail(error: unknown): void {
    if (this.#state === 'ended') return
    this.#failure = { error }
    this.#items = []
    this.#taken = 0
    this.#serve()
  }

  driverClosed(error: TroupeError): void {
    this.fail(error)
  }

  #begin(): void {
    this.#state = 'open'
    try {
      this.#signal?.throwIfAborted()
      if (this.#router.isClosed) throw this.#router.closedError
      this.#router.subscribers.add(this)
      if (this.#signal !== undefined) this.#router.aborts.add(this.#aborted, this.#signal)
      this.#source.begin()
    } catch (error) {
      this.fail(error)
    }
  }

  #serve(): void {
    if (this.#state === 'ended') {
      this.#end()
      return
    }
    while (this.#waiting.length > 0 && this.#taken < this.#items.length) {
      const item = this.#items[this.#taken++]
      if (item !== undefined) this.#waiting.shift()?.resolve({ done: false, value: item })
    }
    if (this.#taken === this.#items.length || this.#taken > MOST_TAKEN) {
      this.#items = this.#items.slice(this.#taken)
      this.#taken = 0
    }
    if (this.#failure === undefined) return
    this.#finish()
    if (this.#waiting.length === 0) return
    this.#waiting.shift()?.reject(this.#failure.error)
    this.#end()
  }

  #end(): void {
    this.#finish()
    this.#state = 'ended'
    this.#items = []
    for (const { resolve } of this.#waiting.splice(0)) resolve({ done: true, value: undefined })
  }

  #finish(): void {
    if (this.#isFinished) return
    this.#isFinished = true
    this.#router.subscribers.delete(this)
    if (this.#signal !== undefined) this.#router.aborts.remove(this.#aborted, this.#signal)
    this.#ending = this.#source.end() ?? undefined
  }
}
