/** Tells whether a write took effect whose answer was lost. Its statement stores its own id together with its changes. */

import { createHash } from 'node:crypto'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions, OperationOutcome } from '../../../contract/contract.ts'
import type { Database, Statement } from '../connection/database.ts'
import { newId } from '../connection/encoding.ts'

const OUTCOME: Statement = { text: 'SELECT @.outcome($1, $2, $3) AS outcome', isWrite: false }
const OPERATION_ID = /^postgres-([\da-f]{8})-(\d{1,15})-(\d{1,19})-(\d{1,4})$/
const ID_LIMIT = 2n ** 62n

/** The id of one attempt of a statement: when it was sent, and a random number. */
export type StatementId = readonly [sentAt: number, id: bigint]

/** A call whose outcome PostgreSQL records. */
export interface Recorded {
  /** The statement of the call's last attempt, and the position of the call in it, from 1 on. */
  sent: readonly [statement: StatementId, at: number] | undefined
}

export class PostgresOutcomes {
  readonly #database: Database
  /** Stands for the tables. Other tables have no row of an operation either, and must not call it `'not-committed'`. */
  readonly #origin: string

  constructor(database: Database, url: string) {
    this.#database = database
    const address = url.replace(/\/\/.*@/, '//').replace(/[?&]password=[^&]*/, '')
    this.#origin = createHash('sha256').update(`${address} ${database.schema}`).digest('hex').slice(0, 8)
  }

  /** Returns an id for the statement that carries these calls next. */
  begin(calls: readonly Recorded[]): StatementId {
    const statement = [Date.now(), newId()] as const
    for (const [at, call] of calls.entries()) call.sent = [statement, at + 1]
    return statement
  }

  /** Returns the error of a call. If its outcome is unknown, the error has an id that `outcome` knows. */
  errorOf(error: unknown, { sent }: Recorded): unknown {
    if (sent === undefined || !isTroupeError(error, 'OUTCOME_UNKNOWN')) return error
    return new TroupeError(
      'OUTCOME_UNKNOWN',
      'PostgreSQL did not answer a write: it may have happened, or may still happen. Ask `troupe.outcome(error.details.operationId)`.',
      { cause: error.cause, details: { operationId: ['postgres', this.#origin, ...sent.flat()].join('-') } },
    )
  }

  outcome(operationId: string, options: CallOptions): Promise<OperationOutcome> {
    return this.#database.calls.run(options, async (signal) => {
      const [, origin, sentAt = '', id = '', at = ''] = OPERATION_ID.exec(operationId) ?? []
      if (origin !== this.#origin || BigInt(id) >= ID_LIMIT) return 'unknown'
      const [row] = await this.#database.run<{ outcome: OperationOutcome }>(OUTCOME, [sentAt, id, at], signal)
      return row?.outcome ?? 'unknown'
    })
  }
}
