/** Provides watches of maps in Redis, which keeps the latest changes of each map. */

import { TroupeError } from '../../base/error.ts'
import { isInRange } from '../../base/key/key-order.ts'
import { endableStream } from '../../call/endable-iterator.ts'
import type { Change, KeyRange, Watches, WatchOptions } from '../../contract/contract.ts'
import { invalidCursor } from '../../contract/errors.ts'
import { changesCompacted } from '../shared/errors.ts'
import { Wakeup } from '../shared/wakeup.ts'
import { denialRetry } from '../shared/warning.ts'
import { MAP_SCRIPTS } from './map-script.ts'
import type { RedisParts } from './parts.ts'
import { listOf, numberOf, type Reply, textOf } from './reply.ts'

/** The revision up to which a watch has read. */
interface Place {
  readonly last: string
  /** Whether the log has had this revision. If it then lacks it, Redis has lost writes. */
  readonly isLogged: boolean
}

const END: Place = { last: '', isLogged: false }

export class RedisWatches implements Watches {
  readonly #parts: RedisParts

  constructor(parts: RedisParts) {
    this.#parts = parts
  }

  watch(map: string, range: KeyRange, options: WatchOptions): AsyncIterable<Change> {
    return endableStream(this.#parts.link.calls, options.signal, (signal) => this.#changes(map, range, options, signal))
  }

  async *#changes(
    map: string,
    range: KeyRange,
    { from, onStanding }: WatchOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Change, void> {
    // A revision need not be that of a change, but a cursor is.
    let at: Place =
      from === undefined
        ? await this.#parts.starts.add(map, this.#after(map, END, signal))
        : { last: startOf(from), isLogged: typeof from === 'string' }
    const denials = denialRetry(`the watch of '${map}'`)
    if (from === undefined) denials.admitted()
    const wakeup = new Wakeup()
    const leave = await this.#parts.notifier.listen(`${this.#parts.names.map(map)}:bell`, () => wakeup.wake())
    try {
      await onStanding?.()
      for (;;) {
        const { entries, ...next } = await denials.poll(() => this.#after(map, at, signal), signal)
        at = next
        for (const entry of entries) {
          const change = changeOf(entry)
          if (isInRange(change.key, range.from, range.until)) yield change
        }
        if (entries.length === 0) await wakeup.wait(signal)
        signal.throwIfAborted()
      }
    } finally {
      await leave()
    }
  }

  async #after(map: string, at: Place, signal: AbortSignal): Promise<Place & { readonly entries: readonly Reply[] }> {
    const reply = await this.#parts.link.script(MAP_SCRIPTS.changes, this.#parts.names.map(map), [at.last], signal)
    if (reply === null) throw changesCompacted(map, at.last)
    const [last, found, isLogged] = listOf(reply)
    if (at.isLogged && numberOf(isLogged) === 0)
      throw new TroupeError(
        'COMPACTED',
        `Redis has lost the change of '${map}' with revision ${at.last}, as after a failover: start a new watch, then read the map`,
      )
    const entries = listOf(found)
    return { last: textOf(last), isLogged: numberOf(isLogged) === 1 || entries.length > 0, entries }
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
  // Look at the first byte, which is `s` for a value, `e` for an expired key, and `d` for a deletion.
  return bytes[0] === 0x73
    ? { type: 'set', ...change, value: new Uint8Array(bytes.subarray(1)) }
    : { type: bytes[0] === 0x65 ? 'expired' : 'delete', ...change }
}

function startOf(from: bigint | string): string {
  if (typeof from === 'string' && !/^\d{1,16}$/.test(from)) throw invalidCursor(from)
  return `${from}`
}
