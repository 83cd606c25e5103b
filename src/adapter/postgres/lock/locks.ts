/**
 * Provides locks, semaphores and elections in PostgreSQL, with a row for each call that holds a lock or waits for it.
 */

import { performance } from 'node:perf_hooks'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { endableStream } from '../../../call/endable-iterator.ts'
import { orAborted } from '../../../call/pause.ts'
import type { AcquireOptions, CallOptions, Elections, Hold, LockStatus, Locks } from '../../../contract/contract.ts'
import { waitersOf } from '../../../contract/convention/lock.ts'
import { otherPermits } from '../../../contract/errors.ts'
import { denialRetry } from '../../shared/warning.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesOf, newId, textOf } from '../connection/encoding.ts'
import { type PostgresNotifier, topicOf } from '../connection/notifier.ts'
import type { Question } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'
import type { PostgresRenewer } from '../part/renewer.ts'
import { SUM_LIMIT } from '../schema/poll.ts'
import type { PostgresLeases } from './leases.ts'
import { LockWaiters } from './waiters.ts'

/** The least `ttl` of a lock with a `pauseLimit`. Its program then renews it twice a second. */
const CARRIED_TTL_MS: Millis = 1500

/** The statement that acquires a lock. It has the same effect if it is repeated. */
const ACQUIRE: Statement = {
  text: `SELECT *, CASE WHEN token IS NULL AND NOT $8 THEN @.end_programs(@.clock()) END AS "mayBeFree"
    FROM @.acquire($1, $2, $3, $4, $5, $6, $7, $8)`,
  isWrite: false,
}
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
  readonly #notifier: PostgresNotifier
  readonly #renewer: PostgresRenewer
  readonly #leases: PostgresLeases
  readonly #waiters: LockWaiters

  constructor(parts: PostgresParts, leases: PostgresLeases) {
    const { database, notifier, renewer } = parts
    this.#database = database
    this.#notifier = notifier
    this.#renewer = renewer
    this.#leases = leases
    this.#waiters = new LockWaiters(parts)
  }

  async acquire(name: string, given: AcquireOptions): Promise<Hold> {
    const options = given.pauseLimit === undefined ? given : { ...given, ttl: Math.max(given.ttl, CARRIED_TTL_MS) }
    const holder = newId()
    const late = `'${name}' was not free before the timeout passed: try again, or allow more time`
    const { requests } = this.#leases
    try {
      return await this.#database.calls.run(options, (signal) => this.#acquire(name, holder, options, signal), late)
    } catch (error) {
      // End the request at the server: its place in the line, or a lock whose answer was lost, would block others until
      // it expires. A request that was refused has ended there already.
      if (requests.has(holder) && !isTroupeError(error, 'LOCKED', 'CONFLICT')) this.#end(name, holder).catch(() => {})
      this.#leases.forget(holder)
      throw error
    } finally {
      requests.delete(holder)
    }
  }

  async verify(name: string, token: bigint, options: CallOptions): Promise<boolean> {
    const [row] = await this.#database.query<{ isHeld: boolean }>(options, VERIFY, [bytesOf(name), token])
    return row?.isHeld === true
  }

  async locks(options: CallOptions): Promise<readonly LockStatus[]> {
    const candidates = await this.#database.query<Candidate>(options, STATUS, [null])
    const byName = Map.groupBy(candidates, ({ name }) => textOf(name))
    return Array.from(byName, ([name, all]) => ({
      ...statusOf(name, all),
      ...waitersOf(all.filter(({ token }) => token === null)),
    }))
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus> {
    return endableStream(this.#database.calls, signal, (end) => this.#observe(name, end))
  }

  async *#observe(name: string, signal: AbortSignal): AsyncGenerator<LockStatus, void> {
    const topic = topicOf('lock', name)
    const wakeup = this.#notifier.add(topic)
    const denials = denialRetry(`the observer of '${name}'`)
    try {
      for (let last = ''; ;) {
        const candidates = await denials.poll(
          () => this.#database.run<Candidate>(STATUS, [bytesOf(name)], signal),
          signal,
        )
        const state = candidates.map(({ token }) => token ?? 'waits').join()
        if (last !== `=${state}`) yield statusOf(name, candidates)
        last = `=${state}`
        await this.#notifier.until(wakeup, [questionOf(name, candidates)], signal)
        signal.throwIfAborted()
      }
    } finally {
      this.#notifier.remove(topic, wakeup)
    }
  }

  async #acquire(name: string, holder: bigint, options: AcquireOptions, signal: AbortSignal): Promise<Hold> {
    const { permits, of, value, ttl, lockDelay, wait } = options
    if (options.pauseLimit !== undefined) await orAborted(this.#renewer.ready(), signal)
    const { latency, requests } = this.#leases
    requests.add(holder)
    const termNow = (): Millis => (options.pauseLimit === undefined ? Math.ceil(ttl) : latency.termOf(ttl))
    const denials = denialRetry(`the request for '${name}'`)
    let [sentAt, term]: [Millis, Millis] = [0, 0]
    const ask = (): Promise<{ token: bigint | null; other: bigint | null; mayBeFree: boolean | null }[]> => {
      sentAt = performance.now()
      term = termNow()
      const values = [holder, bytesOf(name), permits, of, value, term, Math.ceil(lockDelay), wait]
      return this.#database.run(ACQUIRE, values, signal)
    }
    for (let hasWaited = false; ; hasWaited = true) {
      const [row] = await denials.poll(ask, signal)
      latency.note(sentAt)
      const { token = null, other = null } = row ?? {}
      if (other !== null) throw otherPermits(name, Number(other))
      // Ask for a longer term if the server is so slow that the lock might be lost before its first renewal.
      if (token !== null && termNow() > 2 * term) continue
      if (token !== null) {
        // The next call in the line may fit too.
        if (hasWaited && permits < of) this.#notifier.notify(topicOf('lock', name))
        const kept = this.#leases.keep(holder, options, { sentAt, term })
        return {
          name,
          token,
          get lost() {
            return kept.lost
          },
          release: ({ to, ...call }) => this.#end(name, holder, call, to),
        }
      }
      if (row?.mayBeFree === true) continue
      if (!wait) throw new TroupeError('LOCKED', `the lock '${name}' is held: try again later, or wait for it`)
      if (options.pauseLimit !== undefined) this.#leases.carryPlace(holder, ttl)
      await this.#waiters.wait({ holder, name, ttl }, signal)
    }
  }

  async #end(name: string, holder: bigint, options?: CallOptions, successor?: Uint8Array): Promise<void> {
    await this.#leases.end(holder, options, successor)
    this.#notifier.notify(topicOf('lock', name))
  }
}

function questionOf(name: string, candidates: readonly Candidate[]): Question {
  const tokens = candidates.flatMap(({ token }) => token ?? [])
  const sum = tokens.reduce((total, token) => total + token, 0n) % SUM_LIMIT
  return { kind: 'lock', name: Buffer.from(name).toString('hex'), numbers: [candidates.length, tokens.length, sum] }
}

function statusOf(name: string, candidates: readonly Candidate[]): LockStatus {
  const holders = candidates.flatMap(({ token, value, permits }) => (token === null ? [] : { token, value, permits }))
  holders.sort((one, other) => Number(one.token - other.token))
  return { name, holders, waiting: candidates.length - holders.length }
}
