/**
 * Lets calls wait for deduplication ids and messages that an open transaction holds. They poll together, so they hold no
 * connection and no lock meanwhile.
 */

import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions, OutgoingMessage } from '../../../contract/contract.ts'
import { countdown } from '../../shared/calls.ts'
import { REAL_TIME } from '../../shared/time.ts'
import { PostgresBatches } from '../connection/batches.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { busyRows } from '../connection/failure.ts'

const ASK: Statement = { text: "SELECT unnest(@.busy_rows($1, $2, $3, '1ms')) AS at", isWrite: false, isUnlogged: true }
const PAUSES: Pauses = { firstMs: 10, longestMs: 250 }
const LATE =
  'an open transaction used the same deduplication id until the `timeout` of this call: end it sooner, or allow more time'

/** A deduplication id, or else the number of a message. */
export interface QueueRow {
  readonly queue: string
  readonly id?: string | undefined
  readonly number?: bigint
}

export function rowsOf(queues: readonly string[], messages: readonly OutgoingMessage[]): QueueRow[] {
  return queues.map((queue, at) => ({ queue, id: messages[at]?.deduplication?.id }))
}

/**
 * Returns the condition that locks the ids of a statement's messages, or fails it. It runs once, and before `next`.
 *
 * @param queues the number of the parameter with the queues, which those of `columnsOf` follow
 */
export function claimsIds(queues: number, next: string): string {
  return `CASE WHEN (SELECT @.claim_rows($${queues}, $${queues + 8}, NULL)) THEN ${next} END`
}

export class BusyRows {
  readonly #database: Database
  readonly #questions: PostgresBatches<QueueRow, boolean>

  constructor(database: Database) {
    this.#database = database
    this.#questions = new PostgresBatches(database.calls, {
      send: async (_, rows, signal) => {
        const ids = bytesArray(rows.map(({ id }) => (id === undefined ? undefined : bytesOf(id))))
        const values = [rows.map(({ queue }) => queue), ids, numbersArray(rows.map(({ number }) => number))]
        const busy = new Set((await database.attempt<{ at: number }>(ASK, values, signal)).map(({ at }) => at - 1))
        return rows.map((_row, at) => busy.has(at))
      },
      isWrite: false,
    })
  }

  /** Resolves when each of the rows has been free. */
  whenFree(rows: readonly QueueRow[], options: CallOptions): Promise<void> {
    const wait = async (row: QueueRow, signal: AbortSignal): Promise<void> => {
      let round = 0
      do await pause(REAL_TIME, pauseLength(PAUSES, round++), signal)
      while (await this.#questions.add('', row, { signal, timeout: Number.POSITIVE_INFINITY }))
    }
    const all = async (signal: AbortSignal): Promise<void> => {
      await Promise.all(rows.map((row) => wait(row, signal)))
    }
    return this.#database.calls.run(options, all, LATE)
  }

  /** Makes a call, and again whenever one of its rows was busy. */
  async pass<Result>(
    rows: readonly QueueRow[],
    options: CallOptions,
    call: (left: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    const left = countdown(options)
    for (; ; await this.whenFree(rows, left())) {
      try {
        return await call(left())
      } catch (error) {
        if (busyRows(error) === undefined) throw error
      }
    }
  }
}
