/** Provides leases in PostgreSQL. Renews the locks and leases of this process, and tells their owners of a loss. */

import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import type { Millis } from '../../../base/time.ts'
import { HeldLease } from '../../../call/held-lease.ts'
import { orAborted } from '../../../call/pause.ts'
import type { AcquireOptions, CallOptions, Hold, LeaseHold, Leases } from '../../../contract/contract.ts'
import type { SharedRenewals } from '../../../platform/renewer/shared-renewals.ts'
import { leaseEnded } from '../../shared/errors.ts'
import type { Database, Statement } from '../connection/database.ts'
import { newId, numbersArray } from '../connection/encoding.ts'
import { type Asker, type Inquiry, type PostgresPoll, ROUND_MS } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'
import type { PostgresRenewer } from '../part/renewer.ts'
import { RENEWAL } from '../schema/poll.ts'
import type { PostgresWrites } from '../write/writes.ts'
import { LockLatency } from './latency.ts'

/** How often the driver looks at each lease. The shortest lease has 1000 ms. */
const CHECK_MS: Millis = 150
/** The parts of its `ttl` after which a lease joins the poll, and after which it gets a statement of its own. */
const DUE = 0.24
const LATE = 0.45
/** The pace of the locks that the program carries. */
const CARRIED = -1
/** How long the driver tries to end a lost or unneeded lease. If that fails, the lease expires. */
const RELEASE: CallOptions = { timeout: 2000 }

/** The statement that renews leases. It has the same effect if it is repeated. */
const RENEW: Statement = { text: 'SELECT @.renew($1) AS holder', isWrite: false, isUrgent: true }
const END: Statement = { text: 'SELECT @.release($1, $2)', isWrite: false }
const CREATE: Statement = {
  text: 'INSERT INTO @.holds (holder, ttl, expires_at) VALUES ($1, $2, @.clock() + $2) ON CONFLICT (holder) DO NOTHING',
  isWrite: false,
}

/** The statement that has granted or renewed a lease: when it was sent, and for how long it has asked. */
interface Grant {
  readonly sentAt: Millis
  readonly term: Millis
}

/** A lock or lease that this process renews. */
class RenewedLease extends HeldLease {
  /**
   * Leases with a similar `ttl` have the same pace, and share their renewals. A lock that the renewer extends is
   * `CARRIED`: its terms grow while the server is slow, because losing it makes the server slower still.
   */
  readonly pace: number
  /** Where the last poll has left the row; empty if that is unknown. */
  address = ''

  /** @param shared undefined if the renewer does not extend this lease */
  constructor(ttl: Millis, { sentAt, term }: Grant, shared: SharedRenewals | undefined) {
    super(performance, { ttl, margin: CHECK_MS, sentAt, endsAt: sentAt + term })
    this.pace = shared === undefined ? Math.floor(Math.log2(ttl)) : CARRIED
    this.renewals = shared
  }
}

type Entries = readonly (readonly [holder: bigint, kept: RenewedLease])[]

export class PostgresLeases implements Leases {
  readonly latency: LockLatency = new LockLatency()
  /** The requests for locks that are under way. Each may have a row already. */
  readonly requests: Set<bigint> = new Set()
  readonly #releases = new Set<Promise<unknown>>()
  readonly #database: Database
  readonly #writes: PostgresWrites
  readonly #renewer: PostgresRenewer
  readonly #kept = new Map<bigint, RenewedLease>()
  readonly #poll: PostgresPoll
  /** The places in lines that the program carries, each with its `ttl`. */
  readonly #places = new Map<bigint, Millis>()
  readonly #askers: Readonly<Record<'carried' | 'others', Asker>> = {
    carried: { everyMs: () => this.#shortest(true) / 3, inquire: (sentAt) => this.#carry(sentAt) },
    others: {
      everyMs: () => Math.min(ROUND_MS, this.#shortest(false) / 3),
      inquire: (sentAt) => this.#renewDue(sentAt),
    },
  }
  #timer: NodeJS.Timeout | undefined
  /** The paces whose renewal is under way. */
  readonly #renewing = new Set<number>()

  constructor({ database, renewer, poll }: PostgresParts, writes: PostgresWrites) {
    this.#poll = poll
    this.#database = database
    this.#writes = writes
    this.#renewer = renewer
  }

  async lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    const id = newId()
    const sentAt = performance.now()
    await this.#database.query(options, CREATE, [id, Math.ceil(options.ttl)])
    const kept = this.keep(id, { ttl: options.ttl }, { sentAt, term: options.ttl })
    let isOver = false
    return {
      get lost() {
        return kept.lost
      },
      set: async (map, key, value, call) => {
        call.signal?.throwIfAborted()
        kept.lost.throwIfAborted()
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
   * Renews a lease from now on. Its signal aborts with `LEASE_LOST` before the lease can have ended at the
   * server.
   */
  keep(
    holder: bigint,
    { ttl, pauseLimit }: Pick<AcquireOptions, 'ttl' | 'pauseLimit'>,
    grant: Grant,
  ): Pick<Hold, 'lost'> {
    const delegation =
      pauseLimit === undefined
        ? undefined
        : ({ table: 'holds', id: holder, program: this.#poll.program, ttl, pauseLimit } as const)
    const kept = new RenewedLease(ttl, grant, delegation && this.#renewer.take(delegation, grant.sentAt))
    this.#kept.set(holder, kept)
    this.#places.delete(holder)
    this.#poll.add(this.#askers[delegation === undefined ? 'others' : 'carried'], ttl / 3)
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS)
    return kept
  }

  /** Renews a place in a line together with the carried locks, until it is kept, ended or forgotten. */
  carryPlace(holder: bigint, ttl: Millis): void {
    this.#places.set(holder, ttl)
    this.#poll.add(this.#askers.carried, ttl / 3)
  }

  /** Ends a lock, a place in the line or a lease, even if it has ended already. */
  async end(holder: bigint, options: CallOptions = RELEASE, successor?: Uint8Array): Promise<void> {
    this.forget(holder)
    const release = this.#database.query(options, END, [holder, successor ?? null])
    this.#releases.add(release)
    await release.finally(() => this.#releases.delete(release))
  }

  async close(): Promise<void> {
    const all = [...this.#kept]
    for (const [, kept] of all) kept.lose('has ended, because this Troupe was closed')
    const releases = this.#database.calls.run(RELEASE, (signal) =>
      orAborted(Promise.allSettled(this.#releases), signal),
    )
    const holders = [...all.map(([holder]) => holder), ...this.requests]
    await Promise.allSettled([releases, ...holders.map((holder) => this.end(holder))])
  }

  /** Stops renewing a lock, a place or a lease. */
  forget(holder: bigint): void {
    this.#places.delete(holder)
    this.#kept.get(holder)?.end()
    this.#kept.delete(holder)
    if (this.#kept.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  #check(): void {
    const now = performance.now()
    for (const [holder, { lost }] of this.#kept) if (lost.aborted) void this.end(holder).catch(() => {})
    const late = [...this.#kept].filter(([, { renewedAt, ttl }]) => now >= renewedAt + ttl * LATE)
    for (const [, { pace }] of late) {
      if (this.#renewing.has(pace)) continue
      this.#renewing.add(pace)
      const renewal =
        pace === CARRIED
          ? this.#poll.ask([this.#carry(now)], this.latency.termOf(this.#shortest(true)) / 2)
          : this.#renewLate(
              late.filter(([, kept]) => kept.pace === pace),
              now,
            )
      void renewal.then(() => this.#renewing.delete(pace))
    }
  }

  #all(isCarried: boolean): Entries {
    return [...this.#kept].filter(([, { pace }]) => (pace === CARRIED) === isCarried)
  }

  #ttls(isCarried: boolean): readonly Millis[] {
    return [
      ...new Set([...this.#all(isCarried).map(([, { ttl }]) => ttl), ...(isCarried ? this.#places.values() : [])]),
    ]
  }

  #shortest(isCarried: boolean): Millis {
    return Math.min(...this.#ttls(isCarried))
  }

  /** Renews all carried locks and places with one row. They share the term of the longest `ttl`. */
  #carry(sentAt: Millis): Inquiry {
    const held = this.#all(true)
    const term = this.latency.termOf(Math.max(...this.#ttls(true)))
    const holders = [...held.map(([holder]) => holder), ...this.#places.keys()]
    return {
      questions: holders.map((holder) => ({ kind: 'carried', numbers: [holder, this.#poll.program, term] })),
      isDurable: held.length > 0,
      answered: (answers) => this.#note(held, answers, sentAt, term),
      failed: () => this.latency.note(sentAt),
    }
  }

  /** Renews all leases of a pace if one of them is due, so that from then on they are due together. */
  #renewDue(sentAt: Millis): Inquiry {
    const all = this.#all(false)
    const paces = new Set(all.flatMap(([, { pace, renewedAt, ttl }]) => (sentAt >= renewedAt + ttl * DUE ? pace : [])))
    const due = all.filter(([, { pace }]) => paces.has(pace))
    return {
      questions: due.map(([holder, { address }]) => ({ kind: 'lease', name: address, numbers: [holder] })),
      isDurable: due.length > 0,
      answered: (answers, notes) => {
        for (const [at, [, kept]] of due.entries()) kept.address = notes[at] ?? ''
        this.#note(due, answers, sentAt)
      },
    }
  }

  /** Renews leases that the poll has missed. Unlike the poll, it waits for their rows. */
  async #renewLate(late: Entries, sentAt: Millis): Promise<void> {
    const timeout = late.reduce((least, [, { ttl }]) => Math.min(least, ttl / 3), Number.POSITIVE_INFINITY)
    const holders = late.map(([holder]) => holder)
    try {
      const rows = await this.#database.query<{ holder: bigint }>({ timeout }, RENEW, [numbersArray(holders)])
      const renewed = new Set(rows.map(({ holder }) => holder))
      this.#note(
        late,
        holders.map((holder) => (renewed.has(holder) ? RENEWAL.done : RENEWAL.gone)),
        sentAt,
      )
    } catch {
      // Go on after a failure: the next check tries again, or gives the lease up.
    }
  }

  #note(asked: Entries, answers: readonly number[], sentAt: Millis, term?: Millis): void {
    this.latency.note(sentAt)
    for (const [at, [holder, kept]] of asked.entries()) {
      if (answers[at] === RENEWAL.done) kept.renewed(Math.max(kept.renewedAt, sentAt), sentAt + (term ?? kept.ttl))
      else if (answers[at] === RENEWAL.gone && this.#kept.get(holder) === kept) {
        kept.lose('has ended in PostgreSQL')
        this.forget(holder)
      }
    }
  }
}
