/** Keeps caches within their limits. A program gathers the keys that it reads from them, and reports them together. */

import type { CallOptions, MapLimit, Place } from '../../../contract/contract.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesArray, bytesOf } from '../connection/encoding.ts'
import { type PostgresNotifier, topicOf } from '../connection/notifier.ts'

/** Both statements do no harm if they are repeated. */
const NOTE_READS: Statement = { text: 'SELECT @.note_reads($1, $2)', isWrite: false }
const TRIM: Statement = { text: 'SELECT @.trim_cache($1, $2, $3)::float8 AS removed', isWrite: false }
/** The most keys of a map in one report. It has those that were read last. */
const MOST_READS = 2000

export class PostgresCaches {
  readonly #database: Database
  readonly #notifier: PostgresNotifier
  /** The keys that were read since the last report, by their maps. The last one was read last. */
  readonly #reads = new Map<string, Set<string>>()
  /** The regular report that is under way. A trim that overtook it would remove the keys that were just read. */
  #reporting: { readonly map: string; readonly done: Promise<void> } | undefined

  constructor(database: Database, notifier: PostgresNotifier) {
    this.#database = database
    this.#notifier = notifier
  }

  noteRead({ map, key }: Place): void {
    let keys = this.#reads.get(map) ?? new Set()
    keys.delete(key)
    if (keys.size >= 2 * MOST_READS) keys = new Set([...keys].slice(-MOST_READS))
    this.#reads.set(map, keys.add(key))
  }

  /** Reports the reads of all maps. */
  async report(signal: AbortSignal): Promise<void> {
    for (const map of Array.from(this.#reads.keys())) {
      this.#reporting = { map, done: this.#report(map, signal) }
      await this.#reporting.done
    }
  }

  trim(map: string, { keys, bytes }: MapLimit, options: CallOptions): Promise<number> {
    return this.#database.calls.run(options, async (signal) => {
      if (this.#reporting?.map === map) await Promise.allSettled([this.#reporting.done])
      await this.#report(map, signal)
      for (const values = [map, keys ?? null, bytes ?? null]; ;) {
        const [row] = await this.#database.run<{ removed: number | null }>(TRIM, values, signal)
        if (typeof row?.removed !== 'number') continue
        if (row.removed > 0) this.#notifier.notify(topicOf('map', map))
        return row.removed
      }
    })
  }

  async #report(map: string, signal: AbortSignal): Promise<void> {
    const keys = this.#reads.get(map)
    if (keys === undefined) return
    this.#reads.delete(map)
    await this.#database.attempt(NOTE_READS, [map, bytesArray([...keys].slice(-MOST_READS).map(bytesOf))], signal)
  }
}
