/** Provides watches of maps in Redis, which keeps the latest changes of each map. */

import { setTimeout as sleep } from 'node:timers/promises'
import { TroupeError } from '../../base/error.ts'
import { isInRange } from '../../base/key/key-order.ts'
import type { Millis } from '../../base/time.ts'
import { EndableIterator } from '../../call/endable-iterator.ts'
import type { Change, KeyRange, Watches, WatchOptions } from '../../contract/contract.ts'
import { invalidCursor } from '../../contract/errors.ts'
import { orAborted } from '../shared/calls.ts'
import { Patience } from '../shared/denial.ts'
import type { WatchStarts } from '../shared/watch-starts.ts'
import type { RedisLink, Reply } from './link.ts'
import { MAP_PROGRAMS } from './map-script.ts'
import type { Names } from './names.ts'
import type { Bells } from './notifier.ts'
import { listOf, textOf } from './reply.ts'

/** How often a watch looks for changes while none comes, because a notification of Redis can get lost. */
const LOOK_MS: Millis = 1000

export class RedisWatches implements Watches {
  readonly #link: RedisLink
  readonly #names: Names
  readonly #bells: Bells
  readonly #starts: WatchStarts

  constructor(link: RedisLink, names: Names, bells: Bells, starts: WatchStarts) {
    this.#link = link
    this.#names = names
    this.#bells = bells
    this.#starts = starts
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    return {
      [Symbol.asyncIterator]: () =>
        new EndableIterator(this.#link, options.signal, (signal) => this.#changes(map, range, options, signal)),
    }
  }

  async *#changes(
    map: string,
    range: KeyRange,
    { from, onStanding }: WatchOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Change, void> {
    let at = from === undefined ? await this.#starts.add(map, this.#newest(map, signal)) : startOf(from)
    const patience = new Patience(`the watch of '${map}'`)
    if (from === undefined) patience.begin()
    let wake = (): void => undefined
    const leave = await this.#bells.listen(`${this.#names.map(map)}:bell`, () => wake())
    try {
      await onStanding?.()
      for (;;) {
        const rung = new Promise<void>((resolve) => {
          wake = resolve
        })
        const { last, entries } = await patience.read(() => this.#after(map, at, signal), signal)
        at = last
        for (const entry of entries) {
          const change = changeOf(entry)
          if (isInRange(change.key, range.from, range.until)) yield change
        }
        if (entries.length === 0) await orAborted(Promise.race([rung, sleep(LOOK_MS, undefined, { signal })]), signal)
        signal.throwIfAborted()
      }
    } finally {
      await leave()
    }
  }

  async #newest(map: string, signal: AbortSignal): Promise<string> {
    const meta = `${this.#names.map(map)}:meta`
    const { reply } = await this.#link.execute((client) => client.hget(meta, 'last'), signal, true)
    return textOf(reply) || '0'
  }

  async #after(map: string, at: string, signal: AbortSignal): Promise<{ last: string; entries: readonly Reply[] }> {
    const { reply } = await this.#link.program(MAP_PROGRAMS.changes, this.#names.map(map), [at], {
      signal,
      isRepeatable: true,
    })
    if (reply === null) {
      const message = `the changes of '${map}' after revision ${at} are no longer kept: start a new watch, then read the map`
      throw new TroupeError('COMPACTED', message)
    }
    const [last, entries] = listOf(reply)
    return { last: textOf(last), entries: listOf(entries) }
  }
}

/**
 * Reads a change.
 *
 * @param entry the id of a change in the stream, then its key and its value
 */
function changeOf(entry: Reply): Change {
  const [id, fields] = listOf(entry)
  const [key, value] = listOf(fields)
  const cursor = textOf(id).replace(/-.*/, '')
  const change = { key: textOf(key), revision: BigInt(cursor), cursor }
  const bytes = value as Buffer
  // Look at the first byte, which is `s` for a value, and `d` for a deletion.
  return bytes[0] === 0x73
    ? { type: 'set', ...change, value: new Uint8Array(bytes.subarray(1)) }
    : { type: 'delete', ...change }
}

function startOf(from: bigint | string): string {
  if (typeof from === 'string' && !/^\d{1,16}$/.test(from)) throw invalidCursor(from)
  return `${from}`
}
