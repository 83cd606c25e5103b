/** Fetches messages of a queue for one consumer of the application, through outages and lost consumers. */

import type { Msg } from '@nats-io/transport-node'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { NamedQueue } from '../../contract/contract.ts'
import type { MessageFeed } from '../shared/queue/consumers.ts'
import type { NatsClient } from './client.ts'
import { Deadline, pause } from './deadline.ts'
import type { Link } from './link.ts'
import { graceOf, type QueuePlace, type QueuePlaces, WORKERS } from './queue-catalog.ts'
import { Requests } from './requests.ts'

/** The most messages of one request. */
const MOST_AT_ONCE = 500
const PAUSE_MS: Millis = 100
const LONGEST_PAUSE_MS: Millis = 1000

/**
 * Gets each message, with a time of `performance.now()` at which its lease had not begun yet. It may return a promise,
 * for which the next request waits.
 */
export type Take = (message: Msg, place: QueuePlace, takenAt: Millis) => Promise<void> | undefined

export class WorkerFeed {
  readonly #client: NatsClient
  readonly #places: QueuePlaces
  readonly #queue: NamedQueue
  readonly #feed: MessageFeed
  readonly #draining: AbortSignal | undefined

  constructor(client: NatsClient, places: QueuePlaces, feed: MessageFeed, of: FeedOptions) {
    this.#client = client
    this.#places = places
    this.#queue = of.queue
    this.#feed = feed
    this.#draining = of.draining
  }

  /** Runs until the consumer ends. Rejects with errors that do not pass by themselves. */
  async run(take: Take): Promise<void> {
    const { signal } = this.#feed
    for (let wait = PAUSE_MS; !signal.aborted; wait = Math.min(wait * 2, LONGEST_PAUSE_MS)) {
      try {
        await this.#feed.whenRoom()
        const deadline = new Deadline({ signal })
        const place = await this.#places.find(this.#queue, deadline)
        await this.#places.prepareWorkers(place, deadline)
        if (await this.#follow(await this.#client.connect(deadline), place, take)) wait = PAUSE_MS
      } catch (error) {
        if (isTroupeError(error, 'FORBIDDEN', 'CONFLICT')) throw error
        // Try again later: the server is out of reach, or refuses for now.
      }
      this.#places.forget(this.#queue.name)
      await pause(wait, signal)
    }
  }

  /** Requests messages until a request is lost. Returns whether any has ended well. */
  async #follow(link: Link, place: QueuePlace, take: Take): Promise<boolean> {
    const waitMs = graceOf(place.rules)
    const taking: Promise<void>[] = []
    const requests = new Requests(link, { stream: place.stream, consumer: WORKERS }, (message, askedAt) => {
      const taken = take(message, place, Math.min(performance.now(), askedAt + waitMs))
      if (taken !== undefined) taking.push(taken)
    })
    const stop = (): void => requests.stop()
    const signals = [this.#feed.signal, this.#draining]
    for (const signal of signals) signal?.addEventListener('abort', stop, { once: true })
    try {
      for (let wentWell = false; ; wentWell = true) {
        await this.#feed.whenRoom()
        // Wait for the other settlements of this turn of the event loop, because they make room, too.
        await new Promise((resolve) => setImmediate(resolve))
        const room = this.#feed.room - requests.missing
        if (room <= 0 && requests.missing === 0) continue
        const end = await requests.next({ count: Math.max(0, Math.min(room, MOST_AT_ONCE)), waitMs })
        await Promise.all(taking.splice(0))
        if (end !== 'done') return wentWell
      }
    } finally {
      for (const signal of signals) signal?.removeEventListener('abort', stop)
      stop()
    }
  }
}

export interface FeedOptions {
  readonly queue: NamedQueue
  readonly draining: AbortSignal | undefined
}
