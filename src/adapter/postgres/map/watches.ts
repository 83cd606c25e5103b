/** Provides watches of maps in PostgreSQL. Each reads the table of changes until it is up to date, and then shares a reader. */

import { onAbort } from '../../../call/aborts.ts'
import { endableStream } from '../../../call/endable-iterator.ts'
import type { Change, KeyRange, Watches, WatchOptions } from '../../../contract/contract.ts'
import { Wakeup } from '../../shared/wakeup.ts'
import { denialRetry } from '../../shared/warning.ts'
import type { Statement } from '../connection/database.ts'
import type { PostgresParts } from '../part/parts.ts'
import { type Page, type Position, positionOf, readPage } from './change-pages.ts'
import { type Follower, SharedReader } from './shared-reader.ts'

const LAST: Statement = { text: 'SELECT @.last_change($1) AS revision', isWrite: false }

interface Watch extends KeyRange {
  readonly map: string
  readonly signal: AbortSignal
  readonly read: () => Promise<Page>
  position: Position
}

export class PostgresWatches implements Watches {
  readonly #parts: PostgresParts
  readonly #readers = new Map<string, SharedReader>()

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    return endableStream(this.#parts.database.calls, options.signal, (signal) =>
      this.#changes(map, range, options, signal),
    )
  }

  async *#changes(
    map: string,
    { from, until }: KeyRange,
    options: WatchOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Change, void> {
    const { database, starts } = this.#parts
    const position = positionOf(options.from ?? (await starts.add(map, this.#last(map, signal))))
    const denials = denialRetry(`the watch of '${map}'`)
    if (options.from === undefined) denials.admitted()
    const read = (): Promise<Page> => denials.poll(() => readPage(database, watch, watch.position, signal), signal)
    const watch: Watch = { map, from, until, signal, read, position }
    // A read waits for the writes below the start, so that a scan after `onStanding` finds them.
    const first = options.from === undefined ? await read() : undefined
    await options.onStanding?.()
    for (let top = yield* catchUp(watch, first); ; top = yield* catchUp(watch)) yield* this.#follow(watch, top)
  }

  /** Yields the changes of the shared reader, until that drops the watch. */
  async *#follow(watch: Watch, top: bigint): AsyncGenerator<Change, void> {
    const { map, from, until, signal } = watch
    const follower: Follower = { from, until, wakeup: new Wakeup(), changes: [], bytes: 0 }
    let reader = this.#readers.get(map)
    // A watch may begin at a revision that the map has not reached.
    if (reader?.isOver !== false)
      reader = new SharedReader(this.#parts, map, watch.position.after > top ? positionOf(top) : watch.position)
    this.#readers.set(map, reader)
    reader.add(follower)
    const leave = onAbort(signal, () => reader.drop(follower))
    try {
      while (follower.start === undefined) await rest(follower, signal)
      const { start } = follower
      const isBehind = start.after > watch.position.after
      if (isBehind) yield* catchUp(watch)
      // At the same revision, the watch may have counted an earlier change that the reader has not seen.
      const hasOwnCount = !isBehind && start !== watch.position && watch.position.seen > 0
      if ((start.after < watch.position.after || hasOwnCount) && !(await check(watch, follower, reader))) return
      while (follower.end === undefined || follower.changes.length > 0) {
        if (follower.changes.length === 0) await rest(follower, signal)
        follower.bytes = 0
        for (const change of follower.changes.splice(0)) {
          if (change.revision <= watch.position.after) continue
          yield change.type === 'set' ? { ...change, value: new Uint8Array(change.value) } : change
        }
      }
      if (follower.end.after > watch.position.after) watch.position = follower.end
    } finally {
      leave()
      reader.drop(follower)
      if (this.#readers.get(map)?.isOver === true) this.#readers.delete(map)
    }
  }

  async #last(map: string, signal: AbortSignal): Promise<bigint> {
    const [row] = await this.#parts.database.run<{ revision: bigint }>(LAST, [map], signal)
    return row?.revision ?? 0n
  }
}

/** Yields the changes up to the newest one, and returns its revision. */
async function* catchUp(watch: Watch, first?: Page): AsyncGenerator<Change, bigint> {
  for (let page = first ?? (await watch.read()); ; page = await watch.read()) {
    yield* page.changes
    watch.position = page.next
    watch.signal.throwIfAborted()
    if (page.top !== undefined) return page.top
  }
}

/**
 * The reader notices only the loss of changes that it has read. So a watch that has read further checks its own position
 * after each page, until the reader has reached it. Resolves with false if the reader drops the watch before that.
 */
async function check(watch: Watch, follower: Follower, reader: SharedReader): Promise<boolean> {
  const isAhead = (): boolean => watch.position.after > reader.position.after
  if (follower.end !== undefined) return false
  reader.unchecked.add(follower)
  follower.wakeup.clear()
  if (isAhead()) reader.nudge()
  while (reader.unchecked.has(follower)) {
    if (isAhead()) await rest(follower, watch.signal)
    const isReached = !isAhead()
    // Ignore the page, or a watch of a busy map would always stay ahead.
    await watch.read()
    if (isReached) return reader.unchecked.delete(follower)
  }
  return false
}

async function rest({ wakeup }: Follower, signal: AbortSignal): Promise<void> {
  await wakeup.rest(signal)
  signal.throwIfAborted()
}
