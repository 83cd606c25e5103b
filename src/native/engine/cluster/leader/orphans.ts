/** Finds the intents and reservations whose program has probably ended. A shard may give up a transaction at any time. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND_HEAD_BYTES } from '../../../format/command/command.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import type { IntentView } from '../../machine/table/leader-view.ts'
import type { Source } from '../stream/source.ts'

/** How long a new leader leaves the transactions of the last one alone. */
const INHERITED_MICROS: LeaderMicros = 500_000
const ID_BYTES = 8

export type Connection = Pick<Source, 'isClosed'>

/** Returns the id in a `prepare`; undefined for any other command. */
export function preparedId(command: Uint8Array): number | undefined {
  if (command[0] !== INTENT_COMMAND.prepare || command.length < COMMAND_HEAD_BYTES + ID_BYTES) return undefined
  return new ByteReader(command, COMMAND_HEAD_BYTES).u53()
}

export class Orphans {
  readonly #ledSince: LeaderMicros
  /** The connection of each `prepare`, by its id: of those since the last search, and of those before it. */
  #recent = new Map<number, Connection>()
  #older = new Map<number, Connection>()

  constructor(ledSince: LeaderMicros) {
    this.#ledSince = ledSince
  }

  note(connection: Connection, id: number): void {
    this.#recent.set(id, connection)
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
