/** Keeps the writes that wait for a transaction's turn, so that those of other keys go on. Each key keeps its order. */

import { type BatchedCall, Batcher } from '../../../call/batch.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import { BATCH_RULES, type StatementRules, sendCalls } from '../connection/batches.ts'
import type { Ticket } from '../part/line.ts'
import type { PostgresParts } from '../part/parts.ts'

/** How many statements of one map wait independently of each other. */
const CONCURRENT_WAITS = 16
/** Each call keeps its own timeout and signal. */
const NO_TIME_LIMIT = { timeout: Number.POSITIVE_INFINITY } as const

export interface Holdable {
  readonly key: string
  /** Whether a turn on its key has failed the write's statement. */
  isHeld: boolean
  ticket: Ticket | undefined
}

export class HeldWrites<Write extends Holdable, Answer> {
  readonly #parts: PostgresParts
  readonly #rules: StatementRules<Write, Answer>
  readonly #batches: Batcher<BatchedCall<Write, Answer>, void>
  /** The last call that waits here, by map and key. */
  readonly #last = new Map<string, BatchedCall<Write, Answer>>()

  constructor(parts: PostgresParts, rules: StatementRules<Write, Answer>) {
    this.#parts = parts
    this.#rules = rules
    this.#batches = new Batcher(BACKGROUND_TIME, {
      ...BATCH_RULES,
      concurrency: CONCURRENT_WAITS,
      bytesOf: ({ bytes }) => bytes,
      uniqueOf: ({ item }) => rules.uniqueOf?.(item),
      groupOf: ({ item }) => item.key,
      admit: () => {},
      send: async (batch) => {
        const calls = batch.openCalls().map(({ item }) => item)
        await this.#send(batch.name, calls)
        for (const each of batch.openCalls()) each.resolve()
      },
    })
  }

  /** Takes a call over if a turn holds its key, or if an earlier write of its key waits here. */
  takeOver(map: string, call: BatchedCall<Write, Answer>): boolean {
    const { key, isHeld } = call.item
    if (!isHeld && this.#last.size === 0) return false
    const name = `${map}\0${key}`
    if (!isHeld && !this.#last.has(name)) return false
    this.#last.set(name, call)
    void this.#batches
      .add(map, call, NO_TIME_LIMIT)
      .catch((error: unknown) => call.reject(error))
      .then(() => this.#last.get(name) === call && this.#last.delete(name))
    return true
  }

  async #send(map: string, calls: readonly BatchedCall<Write, Answer>[]): Promise<void> {
    const { line, database } = this.#parts
    const over = new AbortController()
    void Promise.allSettled(calls.map(({ answer }) => answer)).then(() => over.abort())
    const places = [...new Set(calls.map(({ item }) => item.key))].map((key) => ({ map, key }))
    let ticket: Ticket | undefined
    const afterTurns = async (): Promise<void> => {
      ticket?.release()
      ticket = await line.afterTurns(places, { ...NO_TIME_LIMIT, signal: over.signal })
      for (const { item } of calls) item.ticket = ticket
    }
    try {
      if (calls.some(({ item }) => item.isHeld)) await afterTurns()
      await sendCalls({ ...this.#rules, whenFree: afterTurns }, map, calls, database.calls.closing)
    } finally {
      ticket?.release()
    }
  }
}
