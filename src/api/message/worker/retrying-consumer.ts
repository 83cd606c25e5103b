/** Consumes a queue through denials, for workers and for `receive`. */

import type { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { DenialRetry } from '../../../call/denial.ts'
import type { Delivery } from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import type { MessageParts } from '../parts.ts'

const PAUSE_MS: Millis = 1000
/** How long the health names a denial that has not recurred, unless a message comes. */
const SHOWN_MS: Millis = 5000

export class RetryingConsumer implements PolledIterator<Delivery> {
  readonly #parts: MessageParts
  readonly #queue: string
  readonly #consume: () => AsyncIterable<Delivery>
  readonly #denials: DenialRetry
  readonly #ending = new AbortController()
  #deliveries: PolledIterator<Delivery>

  /** @param limitMs how long a denial may last until `next` rejects with it */
  constructor(parts: MessageParts, queue: string, consume: () => AsyncIterable<Delivery>, limitMs: Millis) {
    this.#parts = parts
    this.#queue = queue
    this.#consume = consume
    const report = (error: TroupeError, isNew: boolean): void => this.#report(error, isNew)
    this.#denials = new DenialRetry(parts, { limitMs, pauseMs: PAUSE_MS, report }).admitted()
    this.#deliveries = consume()[Symbol.asyncIterator]()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<Delivery>> {
    return this.#deliveries.next().catch(this.#recover)
  }

  poll(): Delivery | undefined {
    return this.#deliveries.poll?.()
  }

  async return(): Promise<IteratorResult<Delivery>> {
    this.#ending.abort()
    await this.#deliveries.return?.()
    return { done: true, value: undefined }
  }

  readonly #recover = async (failure: unknown): Promise<IteratorResult<Delivery>> => {
    const { signal } = this.#ending
    const consumeAgain = (): Promise<IteratorResult<Delivery>> => {
      signal.throwIfAborted()
      this.#deliveries = this.#consume()[Symbol.asyncIterator]()
      return this.#deliveries.next()
    }
    try {
      const result = await this.#denials.recover(failure, consumeAgain, signal)
      if (result.done !== true) this.#parts.problems.clear(this.#queue)
      return result
    } catch (error) {
      if (signal.aborted && error === signal.reason) return { done: true, value: undefined }
      throw error
    }
  }

  #report({ code, message: cause }: TroupeError, isNew: boolean): void {
    const { clock, problems, log } = this.#parts
    const message = `a worker may not read queue '${this.#queue}', and tries again: ${cause}`
    problems.note(this.#queue, `${code}: ${message}`, clock.now() + SHOWN_MS)
    if (isNew) log?.add({ level: 'warn', module: `queue:${this.#queue}`, code, message })
  }
}
