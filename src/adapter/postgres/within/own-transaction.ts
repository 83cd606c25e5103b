/** Runs the statements of one `within` on the application's connection, one at a time and only in its transaction. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { BATCH_RULES } from '../connection/batches.ts'
import { type Database, inSchema, type Statement, type Values } from '../connection/database.ts'
import { causeOf, failureOf } from '../connection/failure.ts'
import type { CommitWatch } from './commit-watch.ts'
import type { Borrowed } from './libraries.ts'

/** How long a transaction waits for the driver's own connections. A pooler may have none left until it ends. */
const DEFINE_MS: Millis = 1000
const LATE = 'a call in your transaction did not end within its `timeout`: roll the transaction back, and try again'
const NOTHING: Statement = { text: 'SELECT', isWrite: false }
const CANCEL: Statement = {
  text: "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE state = 'active' AND starts_with(query, $1)",
  isWrite: false,
}

/** The calls that use one connection, which may belong to several calls of `within`. */
export interface Line {
  readonly connection: Borrowed
  /** The comment by which the server's list of activities shows their statements. */
  readonly tag: string
  last: Promise<unknown>
}

export interface OwnParts {
  readonly database: Database
  readonly commits: CommitWatch
  /** The definitions of rules for which a transaction has waited in vain. */
  readonly overdue: WeakSet<Promise<unknown>>
}

/** An expression of SQL that returns rows as a text of JSON. The server plans it faster than a statement. */
export interface RowsAsJson {
  readonly json: string
}

/** Runs a statement. Its rows pass through JSON, so they have numbers instead of bigints, and no bytes. */
export type Ask = <Row>(statement: Statement | RowsAsJson, values: Values) => Promise<Row[]>

/** The state of a call. An `AbortSignal` would cost as much as the rest of it. */
interface Call {
  givenUp?: { readonly reason: unknown }
  /** Whether a statement is on its way. Only its answer tells the outcome then. */
  isAsking: boolean
  cancelling?: Promise<unknown>
}

interface Shared<Item> {
  /** Consecutive items with the same target share a statement. Undefined for an item that needs its own. */
  readonly target: object | undefined
  readonly item: Item
  readonly bytes: number
}

interface Batch {
  readonly target: object | undefined
  readonly options: CallOptions
  readonly items: unknown[]
  readonly answers: Promise<readonly unknown[]>
  bytes: number
}

export class OwnTransaction {
  readonly #connection: Borrowed
  readonly #database: Database
  readonly #commits: CommitWatch
  readonly #overdue: OwnParts['overdue']
  readonly #line: Line
  /** The id of the transaction in PostgreSQL, once a statement has run in it. */
  #id: string | undefined
  #ends: number | undefined
  #isOver = false
  #last: Promise<unknown> | undefined
  /** The last call, while further items can join it. */
  #batch: Batch | undefined

  constructor(line: Line, { database, commits, overdue }: OwnParts) {
    this.#line = line
    this.#connection = line.connection
    this.#database = database
    this.#commits = commits
    this.#overdue = overdue
  }

  get isOver(): boolean {
    return this.#isOver || this.#hasEnded
  }

  get #hasEnded(): boolean {
    return this.#ends !== undefined && this.#ends !== this.#connection.ends
  }

  /** Calls the function of `within`. Settles when no statement uses the connection any more. */
  async during<Result>(call: () => Promise<Result>): Promise<Result> {
    const { isTransaction = false } = this.#connection
    if (!isTransaction && this.#connection.isOpen?.() !== true) await this.run({}, (ask) => this.#identify(ask))
    this.#ends = this.#connection.ends
    const result = call()
    // Only the id tells a later call that the connection has gone on to another transaction.
    const identified = isTransaction && this.run({ timeout: Number.POSITIVE_INFINITY }, (ask) => this.#identify(ask))
    if (identified) identified.catch(ignore)
    try {
      const value = await result
      this.#isOver = true
      await identified
      return value
    } finally {
      this.#isOver = true
      await this.#last
    }
  }

  /** Gives a call the connection, after all earlier calls. */
  run<Result>(options: CallOptions, use: (ask: Ask) => Promise<Result>): Promise<Result> {
    if (this.#isOver) return Promise.reject(ended())
    const call: Call = { isAsking: false }
    let result: Promise<Result>
    const begin = (): Promise<Result> => {
      result = this.#line.last.then(() => use((statement, values) => this.#ask(statement, values, call)))
      this.#last = result.then(ignore, ignore)
      this.#line.last = this.#last
      this.#batch = undefined
      return result
    }
    const giveUp = (reason: unknown): void => {
      call.givenUp = { reason }
      if (call.isAsking) call.cancelling = this.#database.query({}, CANCEL, [this.#line.tag]).catch(ignore)
    }
    return this.#database.calls
      .wait(options, begin, LATE, giveUp)
      .catch((error: unknown) => (call.cancelling === undefined ? Promise.reject(error) : result))
  }

  /** Like `run`, for an item of a statement that answers with a row for each. */
  async share<Item, Answer>(
    { target, item, bytes }: Shared<Item>,
    options: CallOptions,
    send: (items: readonly Item[], ask: Ask) => Promise<readonly Answer[]>,
  ): Promise<Answer | undefined> {
    if (this.#isOver) throw ended()
    if (this.#batch === undefined || this.#last !== this.#line.last || !takes(this.#batch, target, options)) {
      const items: Item[] = []
      const close = (): void => {
        if (this.#batch?.items === items) this.#batch = undefined
      }
      const answers = this.run(options, (ask) => {
        close()
        return send(items, ask)
      })
      answers.catch(close)
      this.#batch = { target, options, items, answers, bytes: 0 }
    }
    this.#batch.bytes += bytes
    const at = this.#batch.items.push(item) - 1
    return (await this.#batch.answers)[at] as Answer | undefined
  }

  /** Waits a short time for the rules of a queue or topic, which the driver sets outside of the transaction. */
  async awaitRules(defining: Promise<unknown> | undefined, ask: Ask): Promise<void> {
    if (defining === undefined || this.#overdue.has(defining)) return
    defining.catch(ignore)
    if (this.#connection.ends === undefined) await this.#identify(ask)
    await this.#database.calls
      .wait(
        { timeout: DEFINE_MS },
        () => defining,
        LATE,
        () => this.#overdue.add(defining),
      )
      .catch((error: unknown) => (this.#overdue.has(defining) ? undefined : Promise.reject(error)))
  }

  /** Wakes the loops of these topics after the commit. */
  notify(topics: readonly string[]): void {
    if (this.#id !== undefined) this.#commits.add(this.#id, topics)
  }

  async #identify(ask: Ask): Promise<void> {
    if (this.#id === undefined) await ask(NOTHING, [])
  }

  /**
   * A statement runs only if its transaction has an id already, which proves that the transaction is longer than the
   * statement. Otherwise it gets an id, and runs in a second attempt if that finds the same one.
   */
  async #ask<Row>(asked: Statement | RowsAsJson, values: Values, call: Call): Promise<Row[]> {
    const json = 'json' in asked ? asked.json : `(SELECT coalesce(json_agg(r), '[]') FROM (${asked.text}) r)`
    for (let expected = this.#id; ;) {
      if (call.givenUp !== undefined) throw call.givenUp.reason
      if (this.#hasEnded) throw ended()
      const test = expected === undefined ? 'IS NOT NULL' : `= $${values.length + 1}`
      const isSure = expected === undefined && this.#connection.isOpen?.() === true
      const condition = isSure ? 'true' : `pg_current_xact_id_if_assigned()::text ${test}`
      const guarded = `${this.#line.tag} SELECT concat('=', CASE WHEN ${condition} THEN ${inSchema(this.#database.schema, json)}
        END, ' ', pg_current_xact_id()) AS answer`
      const answer = await this.#query(guarded, expected === undefined ? values : [...values, expected], call)
      const [, rows, id] = /^=(.*) (\d+)$/s.exec(answer) ?? unreadable()
      if (rows) {
        this.#id = id
        return JSON.parse(rows)
      }
      if (expected !== undefined) throw this.#id === undefined ? notBegun() : ended()
      expected = id
    }
  }

  async #query(text: string, values: Values, call: Call): Promise<string> {
    call.isAsking = true
    try {
      const rows = await this.#connection.query(text, values)
      return String(Object.values(Object(rows?.[0]))[0])
    } catch (error) {
      if (isTroupeError(error, 'CONFLICT')) throw error
      const failure = failureOf(error, { mayHaveHappened: true })
      const { code: sqlState } = causeOf(failure)
      if (call.givenUp !== undefined && sqlState === '57014') throw call.givenUp.reason
      const { code, message, details, cause } = failure
      throw new TroupeError(code, message, { cause, details: { ...details, ...(sqlState && { sqlState }) } })
    } finally {
      call.isAsking = false
      // A late cancellation must not hit the next statement.
      if (call.cancelling !== undefined) await call.cancelling
    }
  }
}

function takes(batch: Batch, target: object | undefined, { signal, timeout }: CallOptions): boolean {
  const hasRoom = batch.items.length < BATCH_RULES.mostCalls && batch.bytes < BATCH_RULES.mostBytes
  const isAlike = batch.target === target && batch.options.signal === signal && batch.options.timeout === timeout
  return target !== undefined && hasRoom && isAlike
}

function ended(): TroupeError {
  return new TroupeError(
    'CONFLICT',
    'this call was begun in `within`, which has ended, or whose transaction has: await the call there before the commit, or begin it outside',
  )
}

function notBegun(): TroupeError {
  return new TroupeError('CONFLICT', 'the connection is in no transaction: begin a transaction before `within`')
}

function unreadable(): never {
  throw new TroupeError(
    'INVALID_ARGUMENT',
    'the transaction must resolve with the unchanged rows of a statement: roll it back',
  )
}

function ignore(): void {}
