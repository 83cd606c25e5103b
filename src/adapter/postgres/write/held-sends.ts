/** Keeps the sends that wait for a deduplication id, so that others go on. Each key and each id keeps its order. */

import { type BatchedCall, Batcher } from '../../../call/batch.ts'
import type { OutgoingMessage } from '../../../contract/contract.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import { BATCH_RULES, type StatementRules, sendCalls } from '../connection/batches.ts'
import type { PostgresParts } from '../part/parts.ts'

/** Each call keeps its own timeout and signal. */
const NO_TIME_LIMIT = { timeout: Number.POSITIVE_INFINITY } as const

export interface HoldableSend {
  readonly message: OutgoingMessage
  /** Whether the message's id has failed its last statement. */
  isBusy?: boolean
}

export class HeldSends<Send extends HoldableSend, Answer> {
  readonly #parts: PostgresParts
  readonly #rules: StatementRules<Send, Answer>
  readonly #lines: Batcher<BatchedCall<Send, Answer>, void>
  /** For each key and id with a call that waits here: its line, and the last such call. */
  readonly #last = new Map<string, { readonly line: string; readonly call: unknown }>()

  constructor(parts: PostgresParts, rules: StatementRules<Send, Answer>) {
    this.#parts = parts
    this.#rules = rules
    this.#lines = new Batcher(BACKGROUND_TIME, {
      ...BATCH_RULES,
      concurrency: 1,
      bytesOf: ({ bytes }) => bytes,
      uniqueOf: ({ item }) => rules.uniqueOf?.(item),
      admit: () => {},
      send: async (batch) => {
        const calls = batch.openCalls().map(({ item }) => item)
        await this.#send(batch.name.slice(0, batch.name.indexOf('\0')), calls)
        for (const each of batch.openCalls()) each.resolve()
      },
    })
  }

  /** Takes a call over if its id is busy, or if an earlier call with its key or id waits here. */
  takeOver(queue: string, call: BatchedCall<Send, Answer>): boolean {
    const { message, isBusy = false } = call.item
    if (!isBusy && this.#last.size === 0) return false
    const names = message.key === '' ? [] : [`${queue}\0key ${message.key}`]
    if (message.deduplication !== undefined) names.push(`${queue}\0id ${message.deduplication.id}`)
    const line = names.flatMap((name) => this.#last.get(name)?.line ?? [])[0] ?? (isBusy ? names[0] : undefined)
    if (line === undefined) return false
    for (const name of names) this.#last.set(name, { line, call })
    void this.#lines
      .add(line, call, NO_TIME_LIMIT)
      .catch((error: unknown) => call.reject(error))
      .then(() => names.map((name) => this.#last.get(name)?.call === call && this.#last.delete(name)))
    return true
  }

  async #send(queue: string, calls: readonly BatchedCall<Send, Answer>[]): Promise<void> {
    const { busy, database } = this.#parts
    const whenFree = async (): Promise<void> => {
      for (const { item, answer } of calls.filter((call) => call.item.isBusy === true)) {
        const over = new AbortController()
        answer.catch(() => over.abort())
        // After a failure of the question, the statement itself tells the cause.
        await busy
          .whenFree([{ queue, id: item.message.deduplication?.id }], { ...NO_TIME_LIMIT, signal: over.signal })
          .catch(() => {})
        item.isBusy = false
      }
    }
    await whenFree()
    await sendCalls({ ...this.#rules, whenFree }, queue, calls, database.calls.closing)
  }
}
