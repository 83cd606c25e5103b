/** Keeps the consumers or subscriptions of a driver that have begun, so that the driver can end them when it closes. */

import { Feed, type FeedSource } from '../../call/feed.ts'
import { closed } from '../../contract/errors.ts'

interface OpenFeed {
  readonly name: string
  readonly fail: (error: unknown) => void
  /** Set when the feed ends. Resolves when the engine knows of the end. */
  ending: Promise<void> | undefined
}

export class OpenFeeds {
  readonly #open = new Set<OpenFeed>()
  #isClosed = false

  /**
   * Returns a feed that calls `source.end` only if it has begun.
   *
   * @param name the queue or topic
   */
  create<Item>(name: string, signal: AbortSignal | undefined, source: FeedSource<Item>): Feed<Item> {
    const open: OpenFeed = { name, fail: (error) => feed.fail(error), ending: undefined }
    const begin = (): void => {
      if (this.#isClosed) throw closed()
      this.#open.add(open)
      source.begin?.()
    }
    const end = async (): Promise<void> => {
      if (!this.#open.has(open)) return
      open.ending = Promise.resolve(source.end?.())
      await open.ending
      this.#open.delete(open)
    }
    const feed = new Feed({ ...source, begin, end }, signal)
    return feed
  }

  /** Ends the feeds of one queue or topic with an error. */
  fail(name: string, error: unknown): void {
    for (const open of this.#open) if (open.name === name) open.fail(error)
  }

  /** Ends all feeds with `CLOSED`, and resolves when the engine knows it. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const open of this.#open) open.fail(closed())
    await Promise.all(Array.from(this.#open, async ({ ending }) => ending))
  }
}
