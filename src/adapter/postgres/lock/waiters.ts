/** Watches the locks for which this process waits, with one statement for all of them. */

import { detached, type Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { type PostgresNotifier, topicOf } from '../connection/notifier.ts'
import type { PostgresPoll, Question } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'

const KEEP_WAITING: Statement = { text: 'SELECT @.keep_waiting($1) AS holder', isWrite: false, isUnlogged: true }
const NEXT_HOLDERS: Statement = {
  text: 'SELECT @.next_holder(name) AS holder FROM unnest($1::bytea[]) name',
  isWrite: false,
  isUnlogged: true,
  isPrepared: true,
}

/** A call that has a place in the line of a lock. */
export interface Waiter {
  readonly holder: bigint
  readonly name: string
  readonly ttl: Millis
}

export class LockWaiters {
  readonly #database: Database
  readonly #notifier: PostgresNotifier
  readonly #poll: PostgresPoll
  /** The waiting calls by their holders, each with the function that ends its wait. */
  readonly #waiting = new Map<bigint, Waiter & { readonly end: () => void }>()
  /** The number of waiting calls for each lock. */
  readonly #names = new Map<string, number>()
  #wakeup: Wakeup | undefined
  #isLooking = false
  /** Whether the poll has found work for some call. A notification concerns only the first one of a line. */
  #isAnyDue = false
  /** The shortest `ttl` of a waiting call, as of the last poll. */
  #shortest: Millis = Number.POSITIVE_INFINITY
  #endPoll: (() => void) | undefined

  constructor({ database, notifier, poll }: PostgresParts) {
    this.#poll = poll
    this.#database = database
    this.#notifier = notifier
  }

  /** Keeps the call's place in the line. Resolves when the call should ask for its lock again. */
  async wait(waiter: Waiter, signal: AbortSignal): Promise<void> {
    const { holder, name, ttl } = waiter
    const wakeup = this.#notifier.add(topicOf('lock', name), this.#wakeup)
    this.#wakeup = wakeup
    this.#names.set(name, (this.#names.get(name) ?? 0) + 1)
    const mayAsk = new Promise<void>((end) => void this.#waiting.set(holder, { ...waiter, end }))
    if (ttl < this.#shortest || this.#endPoll === undefined) this.#joinPoll(ttl, wakeup)
    // Look at once, because the lock may have become free since the call has asked.
    wakeup.wake()
    if (!this.#isLooking) void detached(BACKGROUND_TIME.scheduler, () => this.#look(wakeup))
    try {
      await orAborted(mayAsk, signal)
    } finally {
      this.#waiting.delete(holder)
      if (this.#waiting.size === 0) wakeup.wake()
      const others = (this.#names.get(name) ?? 1) - 1
      if (others > 0) this.#names.set(name, others)
      else if (this.#names.delete(name)) this.#notifier.remove(topicOf('lock', name), wakeup)
    }
  }

  #joinPoll(ttl: Millis, wakeup: Wakeup): void {
    const questions = (): readonly Question[] => {
      const all = [...this.#waiting.values()]
      this.#shortest = all.reduce((least, each) => Math.min(least, each.ttl), Number.POSITIVE_INFINITY)
      return [{ kind: 'silence' }, ...all.map(({ holder }): Question => ({ kind: 'place', numbers: [holder] }))]
    }
    const due = (): void => {
      this.#isAnyDue = true
      wakeup.nudge()
    }
    this.#shortest = ttl
    this.#endPoll?.()
    this.#endPoll = this.#poll.watch(questions, due, () => Math.min(this.#shortest / 3, this.#notifier.lookMs))
  }

  async #look(wakeup: Wakeup): Promise<void> {
    const { closing } = this.#database.calls
    this.#isLooking = true
    while (this.#waiting.size > 0 && !closing.aborted) {
      await wakeup.rest(closing)
      if (this.#waiting.size === 0) break
      // After a failure, each call asks by itself, and so learns the error.
      for (const holder of await this.#ready(closing).catch(() => [...this.#waiting.keys()])) {
        this.#waiting.get(holder)?.end()
        this.#waiting.delete(holder)
      }
    }
    this.#endPoll?.()
    this.#endPoll = undefined
    this.#isLooking = false
  }

  /** Returns the holders that should ask for their locks again. */
  async #ready(signal: AbortSignal): Promise<readonly bigint[]> {
    const ask = async (statement: Statement, array: Uint8Array): Promise<bigint[]> =>
      (await this.#database.attempt<{ holder: bigint }>(statement, [array], signal)).map(({ holder }) => holder)
    if (!this.#isAnyDue) return ask(NEXT_HOLDERS, bytesArray(Array.from(this.#names.keys(), bytesOf)))
    this.#isAnyDue = false
    const asked = [...this.#waiting.keys()]
    const blocked = new Set(await ask(KEEP_WAITING, numbersArray(asked)))
    return asked.filter((holder) => !blocked.has(holder))
  }
}
