import { endableStream } from '../../call/endable-iterator.ts'
import type { Change, KeyRange, Watches, WatchOptions } from '../../contract/contract.ts'
import { invalidCursor } from '../../contract/errors.ts'
import { denialRetry } from '../shared/warning.ts'
import type { WatchStarts } from '../shared/watch-starts.ts'
import { below, type KeyEvent } from './api.ts'
import type { EtcdClient } from './client.ts'
import { follow } from './events.ts'
import type { EtcdKeys } from './names.ts'

export class EtcdWatches implements Watches {
  readonly #client: EtcdClient
  readonly #names: EtcdKeys
  readonly #starts: WatchStarts

  constructor(client: EtcdClient, names: EtcdKeys, starts: WatchStarts) {
    this.#client = client
    this.#names = names
    this.#starts = starts
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    const start = startOf(options.from)
    return endableStream(this.#client.calls, options.signal, (signal) =>
      this.#changes(map, range, start, { signal, onStanding: options.onStanding }),
    )
  }

  async *#changes(
    map: string,
    { from, until }: KeyRange,
    start: Start,
    options: { readonly signal: AbortSignal; readonly onStanding: WatchOptions['onStanding'] },
  ): AsyncGenerator<Change, void> {
    const folder = this.#names.mapFolder(map)
    const range = { from: folder + from, until: until === '' ? below(folder).until : folder + until }
    // One transaction of another program can change several keys at one revision. So a cursor has the revision, and the
    // number of its changes that were delivered.
    let place = NONE
    const { promise: started, resolve: hasStarted } = Promise.withResolvers<void>()
    if (start.after === undefined) void this.#starts.add(map, started)
    const onStanding = (): unknown => {
      hasStarted()
      return options.onStanding?.()
    }
    const following = { ...options, onStanding, after: start.after, denials: denialRetry(`the watch of '${map}'`) }
    try {
      for await (const event of follow(this.#client, range, following)) {
        const revision = event.stored.changed
        place = { revision, count: revision === place.revision ? place.count + 1 : 1 }
        const isSeen = revision === start.seen.revision && place.count <= start.seen.count
        if (!isSeen) yield changeOf(event, folder, `${revision}.${place.count}`)
      }
    } finally {
      hasStarted()
    }
  }
}

/** A place in the changes: after the first `count` changes of a revision. */
interface Place {
  readonly revision: bigint
  readonly count: number
}

const NONE: Place = { revision: 0n, count: 0 }

interface Start {
  readonly after: bigint | undefined
  /** The changes that the reader already has. */
  readonly seen: Place
}

function startOf(from: WatchOptions['from']): Start {
  if (typeof from !== 'string') return { after: from, seen: NONE }
  const [, revision, count] = /^([1-9]\d{0,18})\.([1-9]\d{0,8})$/.exec(from) ?? []
  if (revision === undefined) throw invalidCursor(from)
  return { after: BigInt(revision) - 1n, seen: { revision: BigInt(revision), count: Number(count) } }
}

function changeOf({ isDelete, stored }: KeyEvent, folder: string, cursor: string): Change {
  const change = { key: stored.key.slice(folder.length), revision: stored.changed, cursor }
  return isDelete ? { type: 'delete', ...change } : { type: 'set', value: stored.value, ...change }
}
