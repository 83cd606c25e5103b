/**
 * Provides locks, semaphores and elections in PostgreSQL, with a row for each call that holds a lock or waits for it.
 */

import { performance } from 'node:perf_hooks'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { EndableIterator } from '../../call/endable-iterator.ts'
import type { AcquireOptions, CallOptions, Elections, Hold, LockStatus, Locks } from '../../contract/contract.ts'
import { otherPermits } from '../../contract/errors.ts'
import { Patience } from '../shared/denial.ts'
import type { Bell } from './bell.ts'
import type { Database, Statement } from './database.ts'
import { newId } from './id.ts'
import type { LeaseKeeper } from './lease-renewer.ts'
import { bytesOf, textOf, topicOf } from './names.ts'
import type { Wakeups } from './notifier.ts'

/** The statement that acquires a lock. It has the same effect if it is repeated. */
const ACQUIRE: Statement = { text: 'SELECT * FROM @.acquire($1, $2, $3, $4, $5, $6, $7, $8)', isWrite: false }
const VERIFY: Statement = {
  text: 'SELECT EXISTS (SELECT FROM @.holds WHERE name = $1 AND token = $2 AND expires_at > @.clock()) AS "isHeld"',
  isWrite: false,
}
const STATUS: Statement = {
  text: `SELECT name, token, value, permits::float8 AS permits FROM @.holds
    WHERE name IS NOT NULL AND ($1::bytea IS NULL OR name = $1) AND expires_at > @.clock() ORDER BY name, place`,
  isWrite: false,
}

interface Candidate {
  readonly name: Uint8Array
  /** The fencing token; null while the candidate waits for the lock. */
  readonly token: bigint | null
  readonly value: Uint8Array
  readonly permits: number
}

export class PostgresLocks implements Locks, Elections {
  readonly #database: Database
  readonly #wakeups: Wakeups
  readonly #keeper: LeaseKeeper

  constructor(database: Database, wakeups: Wakeups, keeper: LeaseKeeper) {
    this.#database = database
    this.#wakeups = wakeups
    this.#keeper = keeper
  }

  async acquire(name: string, options: AcquireOptions): Promise<Hold> {
    const holder = newId()
    const topic = topicOf('lock', name)
    const late = `'${name}' was not free before the timeout passed: try again, or allow more time`
    try {
      return await this.#database.call(
        options,
        (signal) => this.#wakeups.during(topic, (bell) => this.#acquire(name, holder, options, { bell, signal })),
        late,
      )
    } catch (error) {
      // End the request at the server: its place in the line, or a lock whose answer was lost, would block others until
      // it expires. A request that was refused has ended there already.
      if (!isTroupeError(error, 'LOCKED', 'CONFLICT')) void this.#end(name, holder).catch(() => {})
      throw error
    }
  }

  async verify(name: string, token: bigint, options: CallOptions): Promise<boolean> {
    const [row] = await this.#database.call(options, (signal) =>
      this.#database.run<{ isHeld: boolean }>(VERIFY, [bytesOf(name), token], signal),
    )
    return row?.isHeld === true
  }

  async locks(options: CallOptions): Promise<readonly LockStatus[]> {
    const candidates = await this.#database.call(options, (signal) =>
      this.#database.run<Candidate>(STATUS, [null], signal),
    )
    const byName = new Map<string, Candidate[]>()
    for (const candidate of candidates) {
      const name = textOf(candidate.name)
      const known = byName.get(name)
      if (known === undefined) byName.set(name, [candidate])
      else known.push(candidate)
    }
    return Array.from(byName, ([name, all]) => statusOf(name, all))
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus> {
    return {
      [Symbol.asyncIterator]: () =>
        new EndableIterator(this.#database.calls, signal, (end) => this.#observe(name, end)),
    }
  }

  async *#observe(name: string, signal: AbortSignal): AsyncGenerator<LockStatus, void> {
    const topic = topicOf('lock', name)
    const bell = this.#wakeups.add(topic)
    const patience = new Patience(`the observer of '${name}'`)
    try {
      for (let last = ''; ; ) {
        const candidates = await patience.read(
          () => this.#database.run<Candidate>(STATUS, [bytesOf(name)], signal),
          signal,
        )
        const state = candidates.map(({ token }) => token ?? 'waits').join()
        if (last !== `=${state}`) yield statusOf(name, candidates)
        last = `=${state}`
        await bell.wait(signal)
        signal.throwIfAborted()
      }
    } finally {
      this.#wakeups.remove(topic, bell)
    }
  }

  async #acquire(
    name: string,
    holder: bigint,
    { permits, of, value, ttl, lockDelay, wait }: AcquireOptions,
    { bell, signal }: { readonly bell: Bell; readonly signal: AbortSignal },
  ): Promise<Hold> {
    const values = [holder, bytesOf(name), permits, of, value, Math.ceil(ttl), Math.ceil(lockDelay), wait]
    const patience = new Patience(`the request for '${name}'`)
    let sentAt: Millis = 0
    const ask = (): Promise<{ token: bigint | null; other: bigint | null }[]> => {
      sentAt = performance.now()
      return this.#database.run(ACQUIRE, values, signal)
    }
    for (;;) {
      const [row] = await patience.read(ask, signal)
      const { token = null, other = null } = row ?? {}
      if (other !== null) throw otherPermits(name, Number(other))
      if (token !== null) {
        const release: Hold['release'] = ({ to, ...call }) => this.#end(name, holder, call, to)
        return { name, token, lost: this.#keeper.keep(holder, ttl, sentAt), release }
      }
      if (!wait) throw new TroupeError('LOCKED', `the lock '${name}' is held: try again later, or wait for it`)
      // Ask again after a while, which also renews the place in the line.
      await bell.wait(signal, ttl / 3)
      signal.throwIfAborted()
    }
  }

  async #end(name: string, holder: bigint, options?: CallOptions, successor?: Uint8Array): Promise<void> {
    await this.#keeper.end(holder, options, successor)
    this.#wakeups.ring(topicOf('lock', name))
  }
}

function statusOf(name: string, candidates: readonly Candidate[]): LockStatus {
  const holders = candidates.flatMap(({ token, value, permits }) => (token === null ? [] : { token, value, permits }))
  return { name, holders, waiting: candidates.length - holders.length }
}
