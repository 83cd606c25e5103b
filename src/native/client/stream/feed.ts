/** Connects a feed to the driver. */

import { Feed, type FeedSource } from '../../../call/feed.ts'
import type { Router, Subscriber } from '../route/router.ts'

/** Returns a feed that fails when the driver closes. */
export function feedOf<Item>(router: Router, source: FeedSource<Item>, signal: AbortSignal | undefined): Feed<Item> {
  const subscriber: Subscriber = { driverClosed: (error) => feed.fail(error) }
  const begin = (): void => {
    if (router.isClosed) throw router.closedError
    router.subscribers.add(subscriber)
    source.begin?.()
  }
  const end = (): void | Promise<void> => {
    router.subscribers.delete(subscriber)
    return source.end?.()
  }
  const feed = new Feed({ begin, take: () => source.take?.(), asked: () => source.asked?.(), end }, signal)
  return feed
}
