/** Tells which transaction of the application a call belongs to. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { checkFunction } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { outsideOnly } from '../../../contract/errors.ts'
import type { Database, Statement, Values } from '../connection/database.ts'
import { newId } from '../connection/encoding.ts'
import type { PostgresNotifier } from '../connection/notifier.ts'
import { CommitWatch } from './commit-watch.ts'
import { borrow, innermost } from './libraries.ts'
import { type Line, type OwnParts, OwnTransaction } from './own-transaction.ts'

/** The transactions by address and schema, so that all drivers for the same tables join them. */
const CURRENT = new AsyncLocalStorage<ReadonlyMap<string, OwnTransaction>>()

export class OwnTransactions {
  readonly #tables: string
  readonly #lines = new WeakMap<object, Line>()
  readonly #parts: OwnParts

  constructor(database: Database, notifier: PostgresNotifier, url: string) {
    this.#tables = `${database.schema} ${url}`
    this.#parts = { database, commits: new CommitWatch(database, notifier), overdue: new WeakSet() }
  }

  /** The transaction in whose `within` the present call was begun. It may have ended since. */
  get current(): OwnTransaction | undefined {
    return CURRENT.getStore()?.get(this.#tables)
  }

  async run<Result>(given: object, call: () => Result | PromiseLike<Result>): Promise<Result> {
    checkFunction('call', call)
    const transaction = new OwnTransaction(this.#lineOf(await innermost(given)), this.#parts)
    const all = new Map(CURRENT.getStore()).set(this.#tables, transaction)
    return transaction.during(() => CURRENT.run(all, async () => call()))
  }

  /** Runs a statement in the present transaction, if there is one. After its end, a read runs by itself. */
  query<Row extends object>(options: CallOptions, statement: Statement, values: Values): Promise<Row[]> {
    const { current } = this
    if (current === undefined || (current.isOver && !statement.isWrite))
      return this.#parts.database.query(options, statement, values)
    return current.run(options, (ask) => ask(statement, values))
  }

  /** Refuses a call that would otherwise take effect outside of the transaction. */
  refuse(what: string): void {
    if (this.current !== undefined) throw outsideOnly(what)
  }

  #lineOf(client: object): Line {
    return this.#lines.getOrInsertComputed(client, () => ({
      connection: borrow(client),
      tag: `/* troupe ${newId().toString(36)} */`,
      last: Promise.resolve(),
    }))
  }
}
