/** Sends statements to PostgreSQL over a pool of connections. */

import { performance } from 'node:perf_hooks'
import type { Client, ClientConfig, Pool, PoolClient } from 'pg'
import { isTroupeError, type TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted } from '../../call/pause.ts'
import { isRetryable, type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions, Receipt } from '../../contract/contract.ts'
import { missingClient } from '../../contract/errors.ts'
import { Calls } from '../shared/calls.ts'
import { REAL_TIME } from '../shared/time.ts'
import { type StoredValues, TYPES } from './encoding.ts'
import { failureOf, LATE, late } from './failure.ts'

export interface Statement {
  /** The SQL of the statement, in which `@.` stands for the driver's schema. */
  readonly text: string
  /** Whether the statement changes something that a second run would change again. */
  readonly isWrite: boolean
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
}

const CONNECT_MS: Millis = 5000
/** How long a statement may take until its connection is closed. */
const ANSWER_MS: Millis = 10_000
const RETRY: RetryPolicy = { firstMs: 20, longestMs: 1000, isTransient: isRetryable }

export const RECEIPT: Receipt = { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'disk' }

export class Database {
  readonly schema: string
  readonly calls: Calls = new Calls(LATE)
  readonly values: StoredValues
  readonly #config: ClientConfig
  readonly #connections: number
  readonly #texts = new Map<string, string>()
  #pool: Promise<Pool> | undefined

  constructor(config: ClientConfig, { schema, connections, values }: DatabaseOptions) {
    this.schema = schema
    this.values = values
    this.#config = { keepAlive: true, connectionTimeoutMillis: CONNECT_MS, ...config }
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
    const { rows } = await client.query(this.#queryOf(statement, values)).catch((error: unknown) => {
      throw failureOf(error, { mayHaveHappened: true })
    })
    return rows as Row[]
  }

  /** Opens a connection that the caller ends. It emits `end` when it is lost. */
  async dial(name = 'troupe'): Promise<Client> {
    const { Client: PgClient } = await loadClient(this.#config.password)
    const client = new PgClient({ ...this.#config, application_name: name })
    client.on('error', () => {})
    await client.connect()
    return client
  }

  async close(): Promise<void> {
    this.calls.close()
    const pool = await this.#pool?.catch(() => undefined)
    if (pool?.ending === false) await pool.end()
  }

  #queryOf({ text }: Statement, values: Values): object {
    let full = this.#texts.get(text)
    if (full === undefined) {
      full = text.replaceAll('@.', `${this.schema}.`)
      this.#texts.set(text, full)
    }
    return { text: full, values, types: TYPES }
  }

  async #connect(signal: AbortSignal): Promise<PoolClient> {
    this.#pool ??= this.#open()
    const connecting = (await this.#pool).connect()
    try {
      return await orAborted(connecting, signal)
    } catch (error) {
      connecting.then(
        (client) => client.release(),
        () => {},
      )
      throw error
    }
  }

  async #open(): Promise<Pool> {
    const { Client: PgClient, Pool: PgPool } = await loadClient(this.#config.password).catch((error: unknown) => {
      this.#pool = undefined
      throw error
    })
    const pool = new PgPool({ ...this.#config, max: this.#connections, Client: PgClient })
    // Listen for errors: without listeners, a broken connection would end the process. The connection's statement
    // rejects in any case.
    pool.on('error', () => {})
    pool.on('connect', (client) => client.on('error', () => {}))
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
          end(false)
          resolve(rows as Row[])
        },
        (error: unknown) => {
          end(failureOf(error, { mayHaveHappened: false }).retryable)
          reject(error)
        },
      )
    })
  }
}

interface ClientPackage {
  readonly Client: new (config?: ClientConfig) => Client
  readonly Pool: typeof Pool
}

/** The callback of `pg` for the end of an attempt to connect. */
type Connected = ((error: Error) => void) | ((error: null, client: Client) => void)

/**
 * Loads the client.
 *
 * @param password takes the place of the one in the address, to which `pg` itself gives priority
 */
async function loadClient(password: ClientConfig['password']): Promise<ClientPackage> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw missingClient('PostgreSQL', 'pg@8', cause)
  })
  const OwnClient = class extends pg.Client {
    constructor(config?: ClientConfig) {
      super(config)
      if (password !== undefined) Object.assign(this, { password })
      // Without a listener, an error after a failed attempt to connect would end the process.
      this.on('error', () => {})
    }

    override connect(): Promise<Client>
    override connect(callback: Connected): void
    override connect(callback?: Connected): Promise<Client> | undefined {
      const connecting = super.connect().catch((error: unknown) => {
        // Close the connection, which would otherwise stay open after a refused login and keep the process alive.
        this.end().catch(() => {})
        throw error
      })
      if (callback === undefined) return connecting
      const tell = callback as (error: unknown, client?: Client) => void
      connecting.then((client) => tell(null, client), tell)
      return undefined
    }
  }
  return { Client: OwnClient, Pool: pg.Pool }
}
