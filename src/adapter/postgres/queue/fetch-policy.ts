/** Decides how many messages a consumer takes next, and whether it works through a backlog of plain messages. */

import { performance } from 'node:perf_hooks'
import { setImmediate } from 'node:timers/promises'
import type { Millis } from '../../../base/time.ts'
import type { ConsumeOptions } from '../../../contract/contract.ts'
import type { MessageFeed } from '../../shared/queue/consumers.ts'
import { Wakeup } from '../../shared/wakeup.ts'

const MOST_TAKEN = 1000
/** A larger credit is taken in halves, so that the server fetches one while the handlers have the other. */
const LEAST_HALF = 64
/** For how long a consumer relies on a backlog that it has seen. */
const BACKLOG_MS: Millis = 100

/** In a backlog, the next messages are taken while the acknowledgements of the last ones wait for the disk. */
export class FetchPolicy {
  readonly #most: number
  readonly #draining: AbortSignal | undefined
  readonly #change = new Wakeup()
  #acknowledging = 0
  #seenAt: Millis = Number.NEGATIVE_INFINITY
  #isBacklogOver = true

  constructor({ credit, draining }: ConsumeOptions) {
    this.#most = Math.min(credit, MOST_TAKEN, Math.max(LEAST_HALF, Math.ceil(credit / 2)))
    this.#draining = draining
  }

  get hasBacklog(): boolean {
    return !this.#isBacklogOver && performance.now() < this.#seenAt + BACKLOG_MS
  }

  /** A backlog that has ended early counts again only after its time, so that few statements are futile. */
  noteBacklog(): void {
    if (performance.now() < this.#seenAt + BACKLOG_MS) return
    this.#seenAt = performance.now()
    this.#isBacklogOver = false
  }

  endBacklog(): void {
    this.#isBacklogOver = true
    this.#change.wake()
  }

  /** @param change 1 when an acknowledgement begins, and -1 when it ends */
  countAcknowledgement(change: 1 | -1): void {
    this.#acknowledging += change
    this.#change.wake()
  }

  /** Waits for room. Resolves with the number of messages to take, which may be 0. */
  async wanted(feed: MessageFeed): Promise<number> {
    if (this.#roomOf(feed) === 0) await (this.hasBacklog ? this.#change.rest(feed.signal, BACKLOG_MS) : feed.whenRoom())
    // The other settlements of this turn make room too.
    if (this.#roomOf(feed) < this.#most) await setImmediate()
    return Math.min(this.#roomOf(feed), this.hasBacklog ? this.#most : MOST_TAKEN)
  }

  /** Resolves with false if the acknowledgements do not make room for the taken messages soon. */
  async fits(count: number, feed: MessageFeed): Promise<boolean> {
    const end = performance.now() + BACKLOG_MS
    while (feed.room < count && !feed.signal.aborted && performance.now() < end) {
      await this.#change.rest(feed.signal, end - performance.now())
      await setImmediate()
    }
    return feed.room >= count
  }

  #roomOf(feed: MessageFeed): number {
    return feed.room + (this.hasBacklog && this.#draining?.aborted !== true ? this.#acknowledging : 0)
  }
}
