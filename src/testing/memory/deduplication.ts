/** Remembers the deduplication ids of recent messages of a queue. */

import type { Clock, Millis } from '../../base/time.ts'
import type { OutgoingMessage } from '../../contract/contract.ts'
import type { Incoming, MemoryMessage } from './message.ts'

export interface Earlier {
  readonly number: number
  /**
   * Until when the deduplication id is in use, on the monotonic clock. It also stays in use as long as the message
   * exists.
   */
  readonly until: Millis
  /** The later message with the same id that the mode `requeue` sends once the earlier one is done or dead. */
  again: Incoming | undefined
}

export class MemoryDeduplication {
  readonly #clock: Clock
  readonly #isLive: (number: number) => boolean
  readonly #byId = new Map<string, Earlier>()
  #nextSweep = 1024

  constructor(clock: Clock, isLive: (number: number) => boolean) {
    this.#clock = clock
    this.#isLive = isLive
  }

  find({ deduplication }: OutgoingMessage): Earlier | undefined {
    return deduplication === undefined ? undefined : this.get(deduplication.id)
  }

  get(id: string): Earlier | undefined {
    const earlier = this.#byId.get(id)
    return earlier !== undefined && this.#counts(earlier) ? earlier : undefined
  }

  /** Remembers which message has a deduplication id. */
  note(id: string | undefined, number: number, until: Millis): void {
    if (id === undefined) return
    this.#byId.set(id, { number, until, again: undefined })
    if (this.#byId.size < this.#nextSweep) return
    for (const [known, earlier] of this.#byId) if (!this.#counts(earlier)) this.#byId.delete(known)
    this.#nextSweep = this.#byId.size * 2 + 1024
  }

  /** Whether a new message needs no room, because it would be dropped, or would replace or follow an earlier one. */
  absorbs(message: OutgoingMessage): boolean {
    const earlier = this.find(message)
    return earlier !== undefined && (message.deduplication?.mode === 'drop' || this.#isLive(earlier.number))
  }

  /** Gives a redriven message its deduplication id back, unless another message has it now. */
  restore({ deduplicationId, number }: MemoryMessage): void {
    const earlier = this.#byId.get(deduplicationId ?? '')
    if (earlier === undefined || !this.#counts(earlier)) this.note(deduplicationId, number, 0)
  }

  /** Frees the deduplication id of a message that was cancelled. */
  forget(message: MemoryMessage): void {
    if (message.deduplicationId !== undefined && this.#isOf(message)) this.#byId.delete(message.deduplicationId)
  }

  /**
   * Returns the message with the same deduplication id that waited (mode `'requeue'`) until `message` was done or dead;
   * undefined if there is none.
   */
  takeAgain(message: MemoryMessage): Incoming | undefined {
    const earlier = this.#byId.get(message.deduplicationId ?? '')
    if (earlier?.again === undefined || !this.#isOf(message)) return undefined
    this.forget(message)
    return earlier.again
  }

  #isOf({ deduplicationId, number }: MemoryMessage): boolean {
    return this.#byId.get(deduplicationId ?? '')?.number === number
  }

  #counts(earlier: Earlier): boolean {
    return earlier.until > this.#clock.now() || this.#isLive(earlier.number)
  }
}
