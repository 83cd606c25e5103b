/** Keeps the code of the finished runs of a workflow that were queried last, so that a further query needs no replay. */

import { equalBytes } from '../../../base/binary/bytes.ts'
import type { Head } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import { largeOf } from '../history/record.ts'
import type { Replay } from '../replay/replay.ts'
import { type RunHost, replayOf } from '../run/host.ts'
import { Parking } from './parking.ts'

const MOST = { runs: 200, bytes: 32 * 1024 * 1024 } as const

interface Kept {
  readonly head: Head
  readonly bytes: number
  readonly replay: Promise<Replay>
}

export class FinishedRuns {
  readonly #kept = new Map<string, Kept>()
  readonly #parking = new Parking<string>(MOST)

  has(id: string): boolean {
    return this.#kept.has(id)
  }

  /** @param head the stored head, read after the query has come. Any program may have deleted or replaced the run. */
  find(id: string, head: Head | undefined): Promise<Replay> | undefined {
    const kept = this.#kept.get(id)
    if (kept !== undefined && head !== undefined && isSameEnd(kept.head, head)) return this.#keep(id, kept)
    this.#forget(id)
    return undefined
  }

  replay(host: RunHost, id: string, head: Head, history: RunHistory): Promise<Replay> {
    const known = this.find(id, head)
    if (known !== undefined) return known
    const replay = replayOf(host, { id, head, history })
    // The code may hold all its large results.
    const bytes = history.records.reduce((sum, record) => sum + (largeOf(record)?.bytes ?? 0), history.bytes)
    if (bytes > MOST.bytes) return replay
    const forget = (): void => this.#forget(id)
    replay.then(({ divergence, bug }) => (divergence ?? bug) && forget(), forget)
    return this.#keep(id, { head, bytes, replay })
  }

  #keep(id: string, kept: Kept): Promise<Replay> {
    this.#kept.set(id, kept)
    this.#parking.add(id, kept.bytes, () => this.#kept.delete(id))
    return kept.replay
  }

  #forget(id: string): void {
    this.#kept.delete(id)
    this.#parking.delete(id)
  }
}

/** After a restore, a run may have the same nonce and another history. Its last records then differ, at least in their times. */
function isSameEnd(one: Head, other: Head): boolean {
  return one.nonce === other.nonce && one.pages === other.pages && equalBytes(one.tail, other.tail)
}
