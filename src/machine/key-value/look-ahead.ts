/** Prefetches the keys that the next commands of a log entry write, because those of a large map are rarely in the cache. */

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

/** Reads a log entry ahead of the state machine. It changes no state, so replicas need not agree on its use. */
export class LookAhead {
  readonly #batch: BatchReader
  readonly #map: Span
  readonly #table: Memtable
  readonly #head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }

  /** @param map the name of the table's map. Commands for other maps are skipped. */
  constructor(entry: Uint8Array, map: Span, table: Memtable) {
    this.#batch = new BatchReader(entry)
    this.#map = map
    this.#table = table
  }

  /** Call this before the command at a position is executed. */
  reach(position: number): void {
    if (position <= this.#batch.position) return
    for (let count = 0; count < MOST_PREFETCHED && this.#batch.next(); count++) {
      try {
        this.#expect()
      } catch {
        // The state machine refuses a malformed command when it executes it.
      }
    }
    this.#table.loadExpected()
  }

  #expect(): void {
    const { reader } = this.#batch
    const { bytes } = reader
    readHead(reader, this.#head)
    if (this.#head.kind !== COMMAND.set && this.#head.kind !== COMMAND.delete) return
    readCondition(reader)
    if (!isEqualSpan(this.#map, { bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at })) return
    this.#table.expect({ bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at })
  }
}
