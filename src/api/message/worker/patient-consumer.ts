/** Consumes a queue through denials, for workers and for `receive`. */

import type { Millis } from '../../../base/time.ts'
import { Denials, isDenial } from '../../../call/denial.ts'
import { pause } from '../../../call/pause.ts'
import type { Delivery } from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import type { MessageParts } from '../parts.ts'

const PAUSE_MS: Millis = 1000
/** How long the health names a denial that has not recurred, unless a message comes. */
const SHOWN_MS: Millis = 5000

export class PatientConsumer implements PolledIterator<Delivery> {
  readonly #parts: MessageParts
  readonly #queue: string
  readonly #consume: () => AsyncIterable<Delivery>
  readonly #patience: Millis
  readonly #denials = new Denials()
  readonly #ending = new AbortController()
  #deliveries: PolledIterator<Delivery>

  /** @param patience how long a denial may last until `next` rejects with it */
  constructor(parts: MessageParts, queue: string, consume: () => AsyncIterable<Delivery>, patience: Millis) {
    this.#parts = parts
    this.#queue = queue
    this.#consume = consume
    this.#patience = patience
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
    for (let error = failure; ; ) {
      this.#bear(error)
      await pause(this.#parts, PAUSE_MS, signal).catch(() => undefined)
      if (signal.aborted) return { done: true, value: undefined }
      this.#deliveries = this.#consume()[Symbol.asyncIterator]()
      try {
        const result = await this.#deliveries.next()
        if (result.done !== true) this.#parts.troubles.clear(this.#queue)
        return result
      } catch (next) {
        error = next
      }
    }
  }

  /** Reports a denial. Throws other errors, and a denial that has lasted too long. */
  #bear(error: unknown): void {
    if (!isDenial(error)) throw error
    const { clock, troubles, log } = this.#parts
    const lasted = this.#denials.note(clock.now())
    if (lasted >= this.#patience) throw error
    const { code } = error
    const message = `a worker may not read queue '${this.#queue}', and tries again: ${error.message}`
    troubles.note(this.#queue, `${code}: ${message}`, clock.now() + SHOWN_MS)
    if (lasted === 0) log?.add({ level: 'warn', module: `queue:${this.#queue}`, code, message })
  }
}
