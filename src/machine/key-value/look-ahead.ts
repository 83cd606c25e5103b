/** Prefetches the keys that the next commands of the log write, because those of a large map are rarely in the cache. */

import { KEY_LIMIT_BYTES } from '../../base/limit.ts'
import { isEqualSpan, type Span } from '../../base/span.ts'
import { BatchReader } from '../../command/batch.ts'
import { COMMAND, type CommandHead, readCondition, readHead } from '../../command/command.ts'
import { MOST_PREFETCHED } from '../../records/prefetch.ts'
import type { Memtable } from './memtable.ts'

/**
 * The number of keys from which on a shard prefetches. This reads each command twice, which slowed small maps down and
 * paid off with 625,000 keys in a shard. The number between them is an estimate.
 */
export const FEWEST_KEYS = 100_000

/** Reads log entries ahead of the state machine. It changes no state, so replicas need not agree on its use. */
export class LookAhead {
  readonly #entries: readonly { readonly payload: Uint8Array }[]
  readonly #map: Span
  readonly #table: Memtable
  readonly #head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
  #entriesRead = 0
  /** The reader at the first command that is not prefetched yet. Undefined if there is none. */
  #batch: BatchReader | undefined
  /** How many commands were read and are not executed yet. */
  #lead = 0

  /** @param map the name of the table's map. Commands for other maps are skipped. */
  constructor(entries: readonly { readonly payload: Uint8Array }[], map: Span, table: Memtable) {
    this.#entries = entries
    this.#map = map
    this.#table = table
    this.#step()
  }

  /** Call this before each command is executed. Returns whether further commands follow. */
  advance(): boolean {
    if (this.#lead === 0) this.#read()
    return --this.#lead > 0 || this.#batch !== undefined
  }

  #read(): void {
    for (; this.#batch !== undefined && this.#lead < MOST_PREFETCHED; this.#step()) {
      this.#lead++
      try {
        this.#expect(this.#batch)
      } catch {
        // The state machine refuses a malformed command when it executes it.
      }
    }
    this.#table.loadExpected()
  }

  #step(): void {
    while (this.#batch?.next() !== true) {
      const entry = this.#entries[this.#entriesRead++]
      this.#batch = entry && new BatchReader(entry.payload)
      if (entry === undefined) return
    }
  }

  #expect({ reader }: BatchReader): void {
    const { bytes } = reader
    readHead(reader, this.#head)
    if (this.#head.kind !== COMMAND.set && this.#head.kind !== COMMAND.delete) return
    readCondition(reader)
    if (!isEqualSpan(this.#map, { bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at })) return
    this.#table.expect({ bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at })
  }
}
