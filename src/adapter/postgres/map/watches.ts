/** Provides watches of maps in PostgreSQL. They read the table of changes, which keeps the changes for a while. */

import { endableStream } from '../../../call/endable-iterator.ts'
import type { Change, KeyRange, Watches, WatchOptions } from '../../../contract/contract.ts'
import { invalidCursor } from '../../../contract/errors.ts'
import { changesCompacted } from '../../shared/errors.ts'
import { denialRetry } from '../../shared/warning.ts'
import type { Statement } from '../connection/database.ts'
import { bytesOf, textOf } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'

const NEWEST: Statement = { text: 'SELECT @.newest($1) AS revision', isWrite: false }
const NEXT: Statement = {
  text: `SELECT a.*, a.value IS NULL AND (SELECT is_expired FROM @.changes WHERE map = $1 AND revision = a.revision)
    AS "isExpired" FROM @.changes_after($1, $2, $3, $4) a WHERE @.may_read()`,
  isWrite: false,
}

interface StoredChange {
  /** The revision of the change; null if changes after the given revision are no longer kept. */
  readonly revision: bigint | null
  /** The key that has changed; null if there are no changes up to `revision`. */
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly isExpired: boolean | null
}

export class PostgresWatches implements Watches {
  readonly #parts: PostgresParts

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
    range: KeyRange,
    { from, onStanding }: WatchOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Change, void> {
    const topic = topicOf('map', map)
    const wakeup = this.#parts.notifier.add(topic)
    try {
      let at = from === undefined ? await this.#parts.starts.add(map, this.#newest(map, signal)) : revisionOf(from)
      const denials = denialRetry(`the watch of '${map}'`)
      if (from === undefined) denials.admitted()
      await onStanding?.()
      for (;;) {
        const until = range.until === '' ? null : bytesOf(range.until)
        const values = [map, at, bytesOf(range.from), until]
        const page = await denials.poll(() => this.#parts.database.run<StoredChange>(NEXT, values, signal), signal)
        let isIdle = true
        for (const { revision, key, value, isExpired } of page) {
          if (revision === null) throw changesCompacted(map, at)
          at = revision
          if (key === null) continue
          isIdle = false
          const change = { key: textOf(key), revision, cursor: `${revision}` }
          yield value === null
            ? { type: isExpired === true ? 'expired' : 'delete', ...change }
            : { type: 'set', ...change, value: this.#parts.database.values.fromStored(value) }
        }
        if (isIdle) await this.#parts.notifier.until(wakeup, [{ kind: 'map', name: map, numbers: [at] }], signal)
        signal.throwIfAborted()
      }
    } finally {
      this.#parts.notifier.remove(topic, wakeup)
    }
  }

  async #newest(map: string, signal: AbortSignal): Promise<bigint> {
    const [row] = await this.#parts.database.run<{ revision: bigint }>(NEWEST, [map], signal)
    return row?.revision ?? 0n
  }
}

function revisionOf(from: bigint | string): bigint {
  if (typeof from === 'bigint') return from
  if (!/^\d{1,18}$/.test(from)) throw invalidCursor(from)
  return BigInt(from)
}
