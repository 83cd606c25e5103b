/** Holds the changes of an eventually consistent map until the reader of a watch takes them. */

import { Ring } from '../../../base/collection/ring.ts'
import { TroupeError } from '../../../base/error.ts'
import { Feed } from '../../../call/feed.ts'
import { bytesOfItem } from './item.ts'
import { type FoundEntry, withTtl } from './page.ts'

/** A change of a key at a replica. Only a change of the type `set` has items. */
export interface KeyChange extends FoundEntry {
  readonly type: 'set' | 'delete' | 'expired'
}

type ReadChange =
  | ({ readonly type: 'set'; readonly key: string } & ReturnType<typeof withTtl>)
  | { readonly type: 'delete' | 'expired'; readonly key: string }

/** How many bytes of changes may wait for one watch, in its program and again in its node. */
export const WATCH_LIMIT_BYTES: number = 64 * 2 ** 20
/** An estimate of the memory of a change, without its key and its items. */
const CHANGE_BYTES = 256

interface FeedOptions {
  readonly signal?: AbortSignal
  readonly onStanding?: () => unknown
}

export class ChangeFeed {
  readonly feed: Feed<ReadChange>
  readonly #onStanding: FeedOptions['onStanding']
  readonly #changes = new Ring<KeyChange>(Number.POSITIVE_INFINITY)
  #bytes = 0

  /** @param begin starts the watch when the reader first asks, and returns the function that ends it */
  constructor({ signal, onStanding }: FeedOptions, begin: () => () => void) {
    let end: (() => void) | undefined
    const start = (): void => {
      end = begin()
    }
    this.feed = new Feed({ begin: start, take: () => this.#take(), end: () => end?.() }, signal)
    this.#onStanding = onStanding
  }

  /** Tells the reader that no later change can be missed. */
  stand(): void {
    Promise.resolve()
      .then(this.#onStanding)
      .catch((error: unknown) => this.feed.fail(error))
  }

  /** Adds a change. Its values must stay as they are. */
  push(change: KeyChange): void {
    this.#changes.push(change)
    this.#bytes += bytesOf(change)
    this.feed.wake()
    if (this.#bytes > WATCH_LIMIT_BYTES) this.feed.fail(fallenBehind())
  }

  #take(): ReadChange | undefined {
    const change = this.#changes.shift()
    if (change === undefined) return undefined
    this.#bytes -= bytesOf(change)
    const { type, key, items } = change
    return type === 'set' ? { type, key, ...withTtl(items) } : { type, key }
  }
}

export function fallenBehind(): TroupeError {
  return missedChanges(`has fallen behind by more than ${WATCH_LIMIT_BYTES} bytes of changes`)
}

/** Makes the error with which a watch ends that cannot deliver all changes. */
export function missedChanges(why: string): TroupeError {
  return new TroupeError(
    'COMPACTED',
    `the watch of an eventually consistent map ${why}, and would miss some: start a new watch, and scan the map once it stands`,
  )
}

function bytesOf({ key, items }: KeyChange): number {
  return items.reduce((bytes, item) => bytes + bytesOfItem(item), CHANGE_BYTES + key.length)
}
