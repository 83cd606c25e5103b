/**
 * Notifies after the application's transactions have committed. They must not notify themselves, because PostgreSQL
 * commits such transactions one at a time.
 */

import type { Millis, Timer } from '../../../base/time.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { Database, Statement } from '../connection/database.ts'
import type { PostgresNotifier } from '../connection/notifier.ts'

/** The pause between two looks is a quarter of the youngest transaction's age, at most `mostMs`. */
const LOOK = { mostMs: 500, share: 0.25 } as const
/** The least pause grows with the commits that a look has found, so that a busy program looks less often. */
const REST = { eachMs: 5, mostMs: 30 } as const
/** The time for a commit before the first look. */
const FIRST_MS: Millis = 3
const ENDED: Statement = {
  text: `SELECT id, status FROM unnest($1::text[]) id, pg_xact_status(id::xid8) status
    WHERE status IS DISTINCT FROM 'in progress'`,
  isWrite: false,
}

const { clock, scheduler } = BACKGROUND_TIME

export class CommitWatch {
  readonly #database: Database
  readonly #notifier: PostgresNotifier
  readonly #open = new Map<string, { readonly topics: Set<string>; readonly usedAt: Millis }>()
  #timer: Timer | undefined
  /** The time of the next look, or of the one that is under way. */
  #lookAt: Millis = Number.POSITIVE_INFINITY
  #restsUntil: Millis = 0

  constructor(database: Database, notifier: PostgresNotifier) {
    this.#database = database
    this.#notifier = notifier
  }

  add(id: string, added: readonly string[]): void {
    const topics = this.#open.get(id)?.topics ?? new Set()
    const usedAt = clock.now()
    for (const topic of added) topics.add(topic)
    this.#open.set(id, { topics, usedAt })
    this.#plan(usedAt + FIRST_MS)
  }

  #plan(wanted: Millis): void {
    const at = Math.max(wanted, this.#restsUntil)
    if (at >= this.#lookAt) return
    this.#timer?.cancel()
    this.#lookAt = at
    this.#timer = scheduler.at(at, () => void this.#look())
  }

  async #look(): Promise<void> {
    const ids = [...this.#open.keys()]
    // Workers also look by themselves. So give up after a failure, such as an id that a new primary does not know.
    const ended = await this.#database
      .attempt<{ id: string; status: string | null }>(ENDED, [ids], this.#database.calls.closing)
      .catch(() => ids.map((id) => ({ id, status: null })))
    const topics = new Set<string>()
    for (const { id, status } of ended) {
      if (status !== 'aborted') for (const topic of this.#open.get(id)?.topics ?? []) topics.add(topic)
      this.#open.delete(id)
    }
    for (const topic of topics) this.#notifier.notify(topic)
    const now = clock.now()
    this.#restsUntil = now + Math.min(REST.mostMs, REST.eachMs * Math.max(1, ended.length))
    this.#lookAt = Number.POSITIVE_INFINITY
    for (const { usedAt } of this.#open.values()) this.#plan(now + Math.min(LOOK.mostMs, (now - usedAt) * LOOK.share))
  }
}
