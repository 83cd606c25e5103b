/** Streams a topic or a watch with the ids and the event `reset` of `troupe/sse`, so that a client can resume it. */

import { endOfCall, within } from '../../../api/data/waiting.ts'
import type { Follower } from '../../../api/message/follow.ts'
import { storageOf } from '../../../api/runtime/open-troupe.ts'
import { isTroupeError } from '../../../base/error.ts'
import { Feed } from '../../../call/feed.ts'
import { orAborted } from '../../../call/pause.ts'
import { followWithIds, streamIds } from '../../../platform/system/stream-ids.ts'
import { choice, type Field } from '../../operation/field.ts'
import { PlacedEvent } from '../http/stream.ts'
import type { Services } from '../service/services.ts'
import type { Call } from './route.ts'

export const FROM: Field<'latest' | 'earliest'> = choice(
  'Where the stream begins, unless the header `Last-Event-ID` has the id of an earlier event.',
  'latest',
  'earliest',
)

interface Source<Item> {
  /** The handle of the topic or the map. */
  readonly handle: object
  /** Tells this stream from all others. */
  readonly stream: readonly string[]
  readonly follow: (client: Follower) => Promise<void>
  /** Returns the data of an item's event. */
  readonly show: (item: Item, payloads: boolean) => object
}

/** Resolves when the stream stands, so that a failure before that gets a status. */
export async function resumed<Item>(
  { ports, troupe }: Services,
  { query, header, options, lasting }: Call<{ readonly payloads: boolean }>,
  { handle, stream, follow, show }: Source<Item>,
): Promise<AsyncIterable<PlacedEvent>> {
  const waiting: PlacedEvent[] = []
  let taken = (): void => {}
  const feed = new Feed({
    take: () => {
      if (waiting.length <= 1) taken()
      return waiting.shift()
    },
  })
  const add = (event: PlacedEvent): void => {
    waiting.push(event)
    feed.wake()
  }
  const dataOf = (item: Item): object => {
    try {
      return show(item, query.payloads)
    } catch (error) {
      // Ending the stream would bring the client back to the same item for ever.
      if (isTroupeError(error)) return { ...show(item, false), unreadable: error.message }
      throw error
    }
  }
  const standing = new Promise<void>((open, refuse) => {
    const client: Follower = {
      lastId: header('last-event-id') ?? '',
      signal: lasting(),
      open,
      reset: (reason, id) => {
        add(new PlacedEvent({ reason }, id, 'reset'))
        open()
      },
      send: (item, id) => {
        const room = new Promise<void>((resolve) => {
          taken = resolve
        })
        add(new PlacedEvent(dataOf(item as Item), id))
        open()
        return orAborted(room, lasting())
      },
    }
    const followed = streamIds(storageOf(troupe), stream, lasting()).then((ids) =>
      followWithIds({ handle, keys: stream, follow }, client, ids),
    )
    followed.then(
      () => {
        open()
        return feed.return()
      },
      (error: unknown) => {
        refuse(error)
        feed.fail(error)
      },
    )
  })
  await within(standing, 'the start of the stream', endOfCall(ports, options), ports)
  return { [Symbol.asyncIterator]: () => feed }
}
