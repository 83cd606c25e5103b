/** Provides leases in PostgreSQL. Renews the locks and leases of this process, and tells their owners of a loss. */

import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, LeaseHold, Leases } from '../../contract/contract.ts'
import { leaseEnded } from '../shared/errors.ts'
import type { Database, Statement } from './database.ts'
import { newId, numbersArray } from './encoding.ts'
import type { PostgresWrites } from './writes.ts'

/** How often the driver looks at each lease. The shortest lease has 1000 ms. */
const CHECK_MS: Millis = 150
/** How long the driver tries to end a lost or unneeded lease. If that fails, the lease expires. */
const RELEASE: CallOptions = { timeout: 2000 }

/** The statement that renews leases. It has the same effect if it is repeated. */
const RENEW: Statement = { text: 'SELECT @.renew($1) AS holder', isWrite: false }
const END: Statement = { text: 'SELECT @.release($1, $2)', isWrite: false }
const CREATE: Statement = {
  text: 'INSERT INTO @.holds (holder, ttl, expires_at) VALUES ($1, $2, @.clock() + $2) ON CONFLICT (holder) DO NOTHING',
  isWrite: false,
}

interface Kept {
  readonly ttl: Millis
  readonly lost: AbortController
  /** When the last successful renewal was sent: at the server, the `ttl` began later. */
  renewedAt: Millis
}

export class PostgresLeases implements Leases {
  readonly #database: Database
  readonly #writes: PostgresWrites
  readonly #kept = new Map<bigint, Kept>()
  #timer: NodeJS.Timeout | undefined
  #isRenewing = false

  constructor(database: Database, writes: PostgresWrites) {
    this.#database = database
    this.#writes = writes
  }

  async lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    const { id, lost } = await this.#database.calls.run(options, (signal) => this.#create(options.ttl, signal))
    let isOver = false
    return {
      lost,
      set: async (map, key, value, call) => {
        call.signal?.throwIfAborted()
        lost.throwIfAborted()
        if (isOver) throw leaseEnded()
        await this.#writes.run(map, { kind: 'write', key, value, lease: id }, call)
      },
      end: (call) => {
        isOver = true
        return this.end(id, call)
      },
    }
  }

  /**
   * Renews a lease from now on. The returned signal aborts with `LEASE_LOST` before the lease can have ended at the
   * server.
   *
   * @param sentAt when the lease was requested
   */
  keep(holder: bigint, ttl: Millis, sentAt: Millis): AbortSignal {
    const kept = { ttl, lost: new AbortController(), renewedAt: sentAt }
    this.#kept.set(holder, kept)
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS)
    return kept.lost.signal
  }

  async #create(ttl: Millis, signal: AbortSignal): Promise<{ readonly id: bigint; readonly lost: AbortSignal }> {
    const id = newId()
    const sentAt = performance.now()
    await this.#database.run(CREATE, [id, Math.ceil(ttl)], signal)
    return { id, lost: this.keep(id, ttl, sentAt) }
  }

  /** Ends a lock, a place in the line or a lease, even if it has ended already. */
  async end(holder: bigint, options: CallOptions = RELEASE, successor?: Uint8Array): Promise<void> {
    this.#forget(holder)
    await this.#database.query(options, END, [holder, successor ?? null])
  }

  async close(): Promise<void> {
    const all = [...this.#kept]
    for (const [, kept] of all) lose(kept, 'has ended, because this Troupe was closed')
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
      lose(kept, 'could not be renewed within its `ttl`')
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
      const rows = await this.#database.query<{ holder: bigint }>({ timeout }, RENEW, [holders])
      const renewed = new Set(rows.map(({ holder }) => holder))
      for (const [holder, kept] of due) {
        if (renewed.has(holder)) kept.renewedAt = sentAt
        else if (this.#kept.get(holder) === kept) {
          this.#forget(holder)
          lose(kept, 'has ended in PostgreSQL')
        }
      }
    } catch {
      // Go on after a failure: the next check tries again, or gives the lease up.
    } finally {
      this.#isRenewing = false
    }
  }
}

function lose({ lost }: Kept, why: string): void {
  lost.abort(new TroupeError('LEASE_LOST', `the lease ${why}: stop the work that relies on it`))
}
