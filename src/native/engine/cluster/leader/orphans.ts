/** Finds the intents and reservations whose program has probably ended. A shard may give up a transaction at any time. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND_HEAD_BYTES } from '../../../format/command/command.ts'
import type { IntentView } from '../../machine/table/leader-view.ts'
import type { Source } from '../stream/source.ts'

/** How long a new leader leaves the transactions of the last one alone. */
const INHERITED_MICROS: LeaderMicros = 500_000
const ID_BYTES = 8

export class Orphans {
  readonly #ledSince: LeaderMicros
  /** The connection of each `prepare`, by its id: of those since the last search, and of those before it. */
  #recent = new Map<number, Source>()
  #older = new Map<number, Source>()

  constructor(ledSince: LeaderMicros) {
    this.#ledSince = ledSince
  }

  note(source: Source, prepare: Uint8Array): void {
    if (prepare.length >= COMMAND_HEAD_BYTES + ID_BYTES)
      this.#recent.set(new ByteReader(prepare, COMMAND_HEAD_BYTES).u53(), source)
  }

  /** Returns those whose connection has closed, or has led to an earlier leader. Forgets finished transactions. */
  find(intents: IntentView, now: LeaderMicros): ReturnType<IntentView['prepared']> {
    const [older, recent] = [this.#older, this.#recent]
    this.#older = recent
    this.#recent = new Map()
    return [...intents.prepared()].filter(({ ticket, preparation: { id } }) => {
      const source = recent.get(id) ?? older.get(id)
      if (source === undefined) return ticket < this.#ledSince && now >= this.#ledSince + INHERITED_MICROS
      recent.set(id, source)
      return source.isClosed
    })
  }
}
