/** Sends statements to PostgreSQL over a pool of connections. */

import { performance } from 'node:perf_hooks'
import type { Client, Pool, PoolClient } from 'pg'
import { isTroupeError, type TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted } from '../../call/pause.ts'
import { isRetryable, type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions, Receipt } from '../../contract/contract.ts'
import { Calls } from '../shared/calls.ts'
import { REAL_TIME } from '../shared/time.ts'
import { type StoredValues, TYPES } from './encoding.ts'
import { failureOf, heldKeys, LATE, late, unconfirmed } from './failure.ts'
import { confirmed, isCancelledWait } from './schema/confirmation.ts'
import type { Servers } from './servers.ts'

export interface Statement {
  /** The SQL of the statement, in which `@.` stands for the driver's schema. */
  readonly text: string
  /** Whether the statement changes something that a second run would change again. */
  readonly isWrite: boolean
  /** Whether a failover may undo the statement, as with unlogged tables, so that it need not wait for a standby. */
  readonly isUnlogged?: boolean
}

export type Values = readonly (string | number | bigint | boolean | Uint8Array | readonly string[] | null)[]

/** The part of a connection of `pg` that the driver needs. */
export interface PostgresClient {
  query(statement: object): Promise<{ readonly rows: readonly unknown[] }>
}

interface DatabaseOptions {
  readonly schema: string
  readonly connections: number
  readonly values: StoredValues
  readonly durability: Receipt['durability']
}

/** How long a statement may take until its connection is closed. */
const ANSWER_MS: Millis = 10_000
/** A statement that has met a turn needs neither a new connection nor a plain repetition: its caller joins the line. */
const isTransient = (error: unknown): boolean => isRetryable(error) && heldKeys(error) === undefined
const RETRY: RetryPolicy = { firstMs: 20, longestMs: 1000, isTransient }

/**
 * Replaces `@.` by a schema. The name gets quotes, because it may be a key word such as `user`. At the beginning of a
 * string it needs none, and names a channel or a lock.
 */
export function inSchema(schema: string, text: string): string {
  return text.replaceAll("'@.", `'${schema}.`).replaceAll('@.', `"${schema}".`)
}

export class Database {
  readonly schema: string
  readonly calls: Calls = new Calls(LATE)
  readonly values: StoredValues
  /** The receipt of each write and each linearizable read. */
  readonly receipt: Receipt
  readonly #servers: Servers
  readonly #connections: number
  readonly #texts = new Map<string, string>()
  /** Connections whose statement has committed without the confirmation of the standby. */
  readonly #unconfirmed = new WeakSet<PoolClient>()
  #isConfirming = false
  #opening: Promise<Pool> | undefined
  #pool: Pool | undefined

  constructor(servers: Servers, { schema, connections, values, durability }: DatabaseOptions) {
    this.schema = schema
    this.values = values
    this.receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability }
    this.#servers = servers
    this.#connections = connections
  }

  /** Runs a statement, and repeats it as long as it had no effect and may succeed. */
  run<Row extends object>(statement: Statement, values: Values, signal: AbortSignal): Promise<Row[]> {
    return retry(REAL_TIME, RETRY, signal, () => this.attempt<Row>(statement, values, signal))
  }

  /** Like `run`, for a call that consists of one statement. */
  query<Row extends object>(options: CallOptions, statement: Statement, values: Values): Promise<Row[]> {
    return this.calls.run(options, (signal) => this.run<Row>(statement, values, signal))
  }

  /** Like `query`, for a call whose attempts consist of several statements that only read. */
  persist<Result>(options: CallOptions, attempt: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(options, (signal) => retry(REAL_TIME, RETRY, signal, () => attempt(signal)))
  }

  /** Runs a statement once. */
  async attempt<Row extends object>(statement: Statement, values: Values, signal: AbortSignal): Promise<Row[]> {
    let mayHaveHappened = false
    try {
      const client = await this.#connect(signal)
      mayHaveHappened = statement.isWrite
      return await this.#ask<Row>(client, this.#queryOf(statement, values), signal)
    } catch (error) {
      if (signal.aborted && error === signal.reason && !mayHaveHappened) throw error
      throw failureOf(error === signal.reason ? late() : error, { mayHaveHappened })
    }
  }

  /** Runs a statement on a connection of the application, in its transaction. */
  async runOn<Row extends object>(client: PostgresClient, statement: Statement, values: Values): Promise<Row[]> {
    const { rows } = await client
      .query({ text: inSchema(this.schema, statement.text), values, types: TYPES })
      .catch((error: unknown) => {
        throw failureOf(error, { mayHaveHappened: true })
      })
    return rows as Row[]
  }

  /** Opens a connection that the caller ends. It emits `end` when it is lost. */
  dial(name = 'troupe'): Promise<Client> {
    return this.#servers.dial(name)
  }

  /** Makes each further statement wait until the synchronous standby has all that the statement has seen. */
  confirmFromNowOn(): void {
    this.#isConfirming = true
    this.#texts.clear()
  }

  async close(): Promise<void> {
    this.calls.close()
    if (this.#pool?.ending === false) await this.#pool.end()
  }

  #queryOf({ text, isUnlogged = false }: Statement, values: Values): object {
    let full = this.#texts.get(text)
    if (full === undefined) {
      full = inSchema(this.schema, this.#isConfirming && !isUnlogged ? confirmed(text) : text)
      this.#texts.set(text, full)
    }
    return { text: full, values, types: TYPES }
  }

  async #connect(signal: AbortSignal): Promise<PoolClient> {
    this.#opening ??= this.#open()
    const pool = this.#pool ?? (await orAborted(this.#opening, signal))
    for (;;) {
      const connecting = pool.connect()
      try {
        const client = await orAborted(connecting, signal)
        if (!this.#servers.isOutdated(client)) return client
        client.release(true)
      } catch (error) {
        connecting.then(
          (client) => client.release(),
          () => {},
        )
        throw error
      }
    }
  }

  async #open(): Promise<Pool> {
    const pool = await this.#servers.pool(this.#connections).catch((error: unknown) => {
      this.#opening = undefined
      throw error
    })
    this.calls.throwIfClosed()
    pool.on('connect', (client) =>
      client.on('notice', (notice) => {
        if (isCancelledWait(notice)) this.#unconfirmed.add(client)
      }),
    )
    this.#pool = pool
    return pool
  }

  /**
   * Runs a statement on a connection of the pool. The connection returns to the pool when the server has answered, even
   * if the caller has left. The connection is closed if the server is silent or cannot run other statements.
   */
  #ask<Row extends object>(client: PoolClient, query: object, signal: AbortSignal): Promise<Row[]> {
    return new Promise((resolve, reject) => {
      let isOver = false
      const end = (isBroken: boolean): void => {
        if (isOver) return
        isOver = true
        timer.cancel()
        signal.removeEventListener('abort', aborted)
        client.release(isBroken)
        if (isBroken && !this.calls.closing.aborted) this.#servers.doubt()
      }
      const giveUp = (error: TroupeError): void => {
        end(true)
        reject(error)
      }
      const aborted = (): void => {
        if (isTroupeError(signal.reason, 'TIMEOUT', 'CLOSED')) end(true)
        reject(signal.reason)
      }
      const timer = atDeadline(REAL_TIME, performance.now() + ANSWER_MS, () => giveUp(late()))
      signal.addEventListener('abort', aborted, { once: true })
      client.query(query as { text: string }).then(
        ({ rows }) => {
          const isUnconfirmed = this.#unconfirmed.has(client)
          end(isUnconfirmed)
          if (isUnconfirmed) reject(unconfirmed())
          else resolve(rows as Row[])
        },
        (error: unknown) => {
          end(isTransient(failureOf(error, { mayHaveHappened: false })))
          reject(error)
        },
      )
    })
  }
}
