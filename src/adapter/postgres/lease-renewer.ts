/** Renews the locks and leases of this process, and tells their owners when one is lost. */

import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { numbersArray } from './arrays.ts'
import type { Database, Statement } from './database.ts'
import { newId } from './id.ts'

/** How often the keeper looks at each lease. The shortest lease has 1000 ms. */
const CHECK_MS: Millis = 150
/** How long the keeper tries to end a lost or unneeded lease. If that fails, the lease expires. */
const RELEASE: CallOptions = { timeout: 2000 }

/** The statement that renews leases. It has the same effect if it is repeated. */
const RENEW: Statement = { text: 'SELECT @.renew($1) AS holder', isWrite: false }
const END: Statement = { text: 'SELECT @.release($1, $2)', isWrite: false }
const CREATE: Statement = {
  text: 'INSERT INTO @.holds (holder, ttl, expires_at) VALUES ($1, $2, @.clock() + $2) ON CONFLICT (holder) DO NOTHING',
  isWrite: false,
}

class Kept {
  readonly ttl: Millis
  readonly #lost = new AbortController()
  /** When the last successful renewal was sent: at the server, the `ttl` began later. */
  renewedAt: Millis

  constructor(ttl: Millis, renewedAt: Millis) {
    this.ttl = ttl
    this.renewedAt = renewedAt
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  lose(why: string): void {
    this.#lost.abort(new TroupeError('LEASE_LOST', `the lease ${why}: stop the work that relies on it`))
  }
}

export class LeaseKeeper {
  readonly #database: Database
  readonly #kept = new Map<bigint, Kept>()
  #timer: NodeJS.Timeout | undefined
  #isRenewing = false

  constructor(database: Database) {
    this.#database = database
  }

  /**
   * Renews a lease from now on. The returned signal aborts with `LEASE_LOST` before the lease can have ended at the
   * server.
   *
   * @param sentAt when the lease was requested
   */
  keep(holder: bigint, ttl: Millis, sentAt: Millis): AbortSignal {
    const kept = new Kept(ttl, sentAt)
    this.#kept.set(holder, kept)
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS)
    return kept.lost
  }

  async createLease(ttl: Millis, signal: AbortSignal): Promise<{ readonly id: bigint; readonly lost: AbortSignal }> {
    const id = newId()
    const sentAt = performance.now()
    await this.#database.run(CREATE, [id, Math.ceil(ttl)], signal)
    return { id, lost: this.keep(id, ttl, sentAt) }
  }

  /** Ends a lock, a place in the line or a lease, even if it has ended already. */
  async end(holder: bigint, options: CallOptions = RELEASE, successor?: Uint8Array): Promise<void> {
    this.#forget(holder)
    await this.#database.call(options, (signal) => this.#database.run(END, [holder, successor ?? null], signal))
  }

  async close(): Promise<void> {
    const all = [...this.#kept]
    for (const [, kept] of all) kept.lose('has ended, because this Troupe was closed')
    await Promise.allSettled(all.map(([holder]) => this.end(holder)))
  }

  #forget(holder: bigint): void {
    this.#kept.delete(holder)
    if (this.#kept.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  #check(): void {
    const now = performance.now()
    for (const [holder, kept] of this.#kept) {
      if (now + CHECK_MS < kept.renewedAt + kept.ttl) continue
      kept.lose('could not be renewed within its `ttl`')
      void this.end(holder).catch(() => {})
    }
    const due = [...this.#kept].filter(([, { ttl, renewedAt }]) => now >= renewedAt + ttl / 3)
    if (due.length > 0 && !this.#isRenewing) void this.#renew(due, now)
  }

  async #renew(due: readonly (readonly [bigint, Kept])[], sentAt: Millis): Promise<void> {
    this.#isRenewing = true
    const timeout = Math.min(...due.map(([, { ttl }]) => ttl)) / 3
    try {
      const holders = numbersArray(due.map(([holder]) => holder))
      const rows = await this.#database.call({ timeout }, (signal) =>
        this.#database.run<{ holder: bigint }>(RENEW, [holders], signal),
      )
      const renewed = new Set(rows.map(({ holder }) => holder))
      for (const [holder, kept] of due) {
        if (renewed.has(holder)) kept.renewedAt = sentAt
        else if (this.#kept.get(holder) === kept) {
          this.#forget(holder)
          kept.lose('has ended in PostgreSQL')
        }
      }
    } catch {
      // Go on after a failure: the next check tries again, or gives the lease up.
    } finally {
      this.#isRenewing = false
    }
  }
}
