/** Sends statements to PostgreSQL over a pool of connections. */

import { performance } from 'node:perf_hooks'
import type { Client } from 'pg'
import { required } from '../../../base/assert.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { isRetryable, type RetryPolicy, retry } from '../../../call/retry.ts'
import type { CallOptions, Receipt } from '../../../contract/contract.ts'
import { Calls } from '../../shared/calls.ts'
import { watchingLosses } from '../../shared/doubt.ts'
import { FreezeWatch } from '../../shared/freeze-watch.ts'
import { REAL_TIME } from '../../shared/time.ts'
import type { OwnClient } from './client.ts'
import { confirmed } from './confirmation.ts'
import { type StoredValues, TYPES } from './encoding.ts'
import {
  causeOf,
  failureOf,
  isCancelled,
  isHeldUp,
  isLoss,
  isRefusal,
  LATE,
  late,
  needsNewConnection,
  overdue,
  unconfirmed,
} from './failure.ts'
import { Pool } from './pool.ts'
import { LASTING_MS, RecurringErrors } from './recurring-errors.ts'
import type { Servers } from './servers.ts'

export interface Statement {
  /** The SQL of the statement, in which `@.` stands for the driver's schema. */
  readonly text: string
  /** Whether the statement changes something that a second run would change again. */
  readonly isWrite: boolean
  /** Whether direct connections keep the statement's plan. Set it for frequent statements that only call functions. */
  readonly isPrepared?: boolean
  /** Whether a failover may undo the statement, as with unlogged tables, so that it need not wait for a standby. */
  readonly isUnlogged?: boolean
  /** Whether the statement gets the next free connection or the spare one, because leases depend on it. */
  readonly isUrgent?: boolean
  /** How long the statement may take until it is cancelled; default 10 s. */
  readonly answerMs?: Millis
  /** Whether nobody needs to hear that the statement fails again and again. */
  readonly isOptional?: boolean
}

export type Values = readonly (string | number | bigint | boolean | Uint8Array | readonly string[] | null)[]

interface DatabaseOptions {
  readonly schema: string
  readonly connections: number
  readonly values: StoredValues
  readonly durability: Receipt['durability']
}

const TIME: Statement = { text: 'SELECT @.clock()::float8 AS time', isWrite: false, isUnlogged: true }
const ANSWER_MS: Millis = 10_000
/** A statement that is held up is not simply repeated: its caller waits without a connection. */
const isTransient = (error: unknown): boolean => isRetryable(error) && !isHeldUp(error)
const RETRY: RetryPolicy = { firstMs: 20, longestMs: 1000, isTransient }

/**
 * Replaces `@.` by a schema. The name gets quotes, because it may be a key word such as `user`. At the beginning of a
 * string it needs none, and names a channel or a lock.
 */
export function inSchema(schema: string, text: string): string {
  return text.replaceAll("'@.", `'${schema}.`).replaceAll('@.', `"${schema}".`)
}

const CONNECTING = 'connecting'

/** A statement may fail for one queue or map, whose name is its first value, and succeed for others. */
function workOf({ text }: Statement, [first]: Values): string {
  return typeof first === 'string' ? `${first} ${text}` : text
}

export class Database {
  readonly schema: string
  readonly calls: Calls = new Calls(LATE)
  readonly recurringErrors: RecurringErrors = new RecurringErrors(REAL_TIME.clock)
  readonly values: StoredValues
  /** The receipt of each write and each linearizable read. */
  readonly receipt: Receipt
  readonly #servers: Servers
  readonly #pool: Pool
  readonly #texts = new Map<string, { readonly name: string; readonly text: string }>()
  /** For each statement that is under way, the function that gives it up. */
  readonly #running = new Set<() => void>()
  #isConfirming = false

  constructor(servers: Servers, { schema, connections, values, durability }: DatabaseOptions) {
    this.schema = schema
    this.values = values
    this.receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability }
    this.#servers = servers
    this.#pool = new Pool(servers, connections, new FreezeWatch(this.calls.closing))
  }

  /** Runs a statement, and repeats it as long as it had no effect and may succeed. */
  run<Row extends object>(statement: Statement, values: Values, signal: AbortSignal): Promise<Row[]> {
    let next = statement
    const attempt = (): Promise<Row[]> =>
      this.attempt<Row>(next, values, signal).catch((error: unknown) => {
        // Without more time, a long statement would never end.
        if (isCancelled(causeOf(error))) next = { ...next, answerMs: 2 * (next.answerMs ?? ANSWER_MS) }
        throw error
      })
    const hasNoAnswer = (error: TroupeError): boolean => isTroupeError(error, 'UNREACHABLE', 'TIMEOUT')
    return retry(REAL_TIME, RETRY, signal, watchingLosses(attempt, hasNoAnswer))
  }

  /** Like `run`, for a call that consists of one statement. */
  query<Row extends object>(options: CallOptions, statement: Statement, values: Values): Promise<Row[]> {
    return this.calls.run(options, (signal) => this.run<Row>(statement, values, signal))
  }

  /** Like `query`, for a statement that always returns a row. */
  async one<Row extends object>(options: CallOptions, statement: Statement, values: Values = []): Promise<Row> {
    return required((await this.query<Row>(options, statement, values))[0], 'a row')
  }

  async time(options: CallOptions): Promise<WallMillis> {
    return (await this.one<{ time: WallMillis }>(options, TIME)).time
  }

  /** Like `query`, for a call whose attempts consist of several statements that only read. */
  persist<Result>(options: CallOptions, attempt: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(options, (signal) => retry(REAL_TIME, RETRY, signal, () => attempt(signal)))
  }

  /** Runs a statement once. */
  async attempt<Row extends object>(statement: Statement, values: Values, signal: AbortSignal): Promise<Row[]> {
    let sentAt: Millis | undefined
    try {
      const client = await this.#pool.lend(signal, statement.isUrgent)
      if (signal.aborted) this.#pool.release(client)
      signal.throwIfAborted()
      sentAt = performance.now()
      const rows = await this.#ask<Row>(client, statement, values, signal)
      this.#noteAnswer(statement, values)
      return rows
    } catch (error) {
      const isSlow = sentAt !== undefined && isTroupeError(error, 'TIMEOUT') && performance.now() - sentAt > LASTING_MS
      if (isRefusal(error)) this.#noteAnswer(statement, values)
      else if (statement.isOptional !== true && (isSlow || !signal.aborted))
        this.#noteFailure(sentAt === undefined ? CONNECTING : workOf(statement, values), error)
      const mayHaveHappened = sentAt !== undefined && statement.isWrite
      if (signal.aborted && error === signal.reason && !mayHaveHappened) throw error
      throw failureOf(error === signal.reason ? late() : error, { mayHaveHappened })
    }
  }

  /** Opens a connection that the caller ends. It emits `end` when it is lost. */
  async dial(name = 'troupe'): Promise<Client> {
    const client = await this.#servers.dial(name).catch((error: unknown) => {
      this.#noteFailure(name, error)
      throw error
    })
    this.recurringErrors.succeeded(name)
    return client
  }

  /** Makes each further statement wait until the synchronous standby has all that the statement has seen. */
  confirmFromNowOn(): void {
    if (!this.#isConfirming) this.#texts.clear()
    this.#isConfirming = true
  }

  async close(): Promise<void> {
    this.calls.close()
    for (const giveUp of this.#running) giveUp()
    await this.#pool.close()
  }

  #noteAnswer(statement: Statement, values: Values): void {
    if (this.recurringErrors.isEmpty) return
    this.recurringErrors.succeeded(CONNECTING)
    this.recurringErrors.succeeded(workOf(statement, values))
  }

  #noteFailure(work: string, error: unknown): void {
    if (this.calls.closing.aborted) return
    // Any answer shows that a lost connection is back.
    this.recurringErrors.failed(isLoss(error) ? CONNECTING : work, failureOf(error, { mayHaveHappened: false }))
  }

  #queryOf(
    { text, isUnlogged = false, isPrepared = false }: Statement,
    values: Values,
    { backend, tag }: OwnClient,
  ): object {
    let full = this.#texts.get(text)
    if (full === undefined) {
      const name = `troupe ${this.#isConfirming} ${this.#texts.size}`
      full = { name, text: inSchema(this.schema, this.#isConfirming && !isUnlogged ? confirmed(text) : text) }
      this.#texts.set(text, full)
    }
    const name = isPrepared && backend !== undefined ? full.name : undefined
    return { name, text: tag + full.text, values, types: TYPES }
  }

  /**
   * Runs a statement on a connection of the pool. The statement is cancelled when its time or that of its call is over,
   * and when the driver closes. It goes on if its caller has only left.
   */
  #ask<Row>(client: OwnClient, statement: Statement, values: Values, signal: AbortSignal): Promise<Row[]> {
    return new Promise((resolve, reject) => {
      const answer = client.query(this.#queryOf(statement, values, client) as { text: string })
      const giveBack = (how: 'release' | 'discard' | 'abandon'): void => {
        if (!this.#running.delete(giveUp)) return
        timer.cancel()
        this.#pool[how](client, answer)
      }
      const giveUp = (): void => giveBack('abandon')
      const aborted = (): void => {
        if (isTroupeError(signal.reason, 'TIMEOUT', 'CLOSED')) giveUp()
        reject(signal.reason)
      }
      // The caller waits for the cancellation, which tells whether a write has happened.
      const timer = atDeadline(REAL_TIME, performance.now() + (statement.answerMs ?? ANSWER_MS), giveUp)
      this.#running.add(giveUp)
      signal.addEventListener('abort', aborted, { once: true })
      answer.then(
        ({ rows }) => {
          signal.removeEventListener('abort', aborted)
          giveBack(client.isUnconfirmed ? 'discard' : 'release')
          if (client.isUnconfirmed) reject(unconfirmed())
          else resolve(rows as Row[])
        },
        (error: unknown) => {
          signal.removeEventListener('abort', aborted)
          reject(this.#running.has(giveUp) ? error : overdue(error))
          giveBack(needsNewConnection(error) ? 'discard' : 'release')
        },
      )
    })
  }
}
