/** Watches the locks for which this process waits, with one statement for all of them. */

import { detached, type Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import type { Database, Statement } from '../connection/database.ts'
import { numbersArray } from '../connection/encoding.ts'
import type { PostgresNotifier } from '../connection/notifier.ts'
import type { PostgresPoll, Question } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'

const KEEP_WAITING: Statement = { text: 'SELECT @.keep_waiting($1) AS holder', isWrite: false, isUnlogged: true }

/** A call that has a place in the line of a lock. */
export interface Waiter {
  readonly holder: bigint
  /** The topic of the lock's notifications. */
  readonly topic: string
  readonly ttl: Millis
}

export class LockWaiters {
  readonly #database: Database
  readonly #notifier: PostgresNotifier
  readonly #poll: PostgresPoll
  /** The waiting calls, each with the function that ends its wait. */
  readonly #waiting = new Map<Waiter, () => void>()
  /** The number of waiting calls for each topic. */
  readonly #topics = new Map<string, number>()
  #wakeup: Wakeup | undefined
  #isLooking = false

  constructor({ database, notifier, poll }: PostgresParts) {
    this.#poll = poll
    this.#database = database
    this.#notifier = notifier
  }

  /** Keeps the call's place in the line. Resolves when the call should ask for its lock again. */
  async wait(waiter: Waiter, signal: AbortSignal): Promise<void> {
    const { topic } = waiter
    const wakeup = this.#notifier.add(topic, this.#wakeup)
    this.#wakeup = wakeup
    this.#topics.set(topic, (this.#topics.get(topic) ?? 0) + 1)
    const mayAsk = new Promise<void>((resolve) => void this.#waiting.set(waiter, resolve))
    // Look at once, because the lock may have become free since the call has asked.
    wakeup.wake()
    if (!this.#isLooking) void detached(BACKGROUND_TIME.scheduler, () => this.#look(wakeup))
    try {
      await orAborted(mayAsk, signal)
    } finally {
      this.#waiting.delete(waiter)
      if (this.#waiting.size === 0) wakeup.wake()
      const others = (this.#topics.get(topic) ?? 1) - 1
      if (others > 0) this.#topics.set(topic, others)
      else if (this.#topics.delete(topic)) this.#notifier.remove(topic, wakeup)
    }
  }

  #questions(): readonly Question[] {
    const places = Array.from(this.#waiting.keys(), ({ holder }): Question => ({ kind: 'place', numbers: [holder] }))
    return [{ kind: 'silence' }, ...places]
  }

  async #look(wakeup: Wakeup): Promise<void> {
    const { closing } = this.#database.calls
    this.#isLooking = true
    while (this.#waiting.size > 0 && !closing.aborted) {
      let shortest = Number.POSITIVE_INFINITY
      for (const { ttl } of this.#waiting.keys()) shortest = Math.min(shortest, ttl)
      const end = this.#poll.watch(
        () => this.#questions(),
        () => wakeup.nudge(),
        () => Math.min(shortest / 3, this.#notifier.lookMs),
      )
      await wakeup.rest(closing)
      end()
      const asked = [...this.#waiting]
      if (asked.length === 0) break
      const holders = numbersArray(asked.map(([{ holder }]) => holder))
      // After a failure, each call asks by itself, and so learns the error.
      const rows = await this.#database.attempt<{ holder: bigint }>(KEEP_WAITING, [holders], closing).catch(() => [])
      const blocked = new Set(rows.map(({ holder }) => holder))
      for (const [waiter, end] of asked) if (!blocked.has(waiter.holder) && this.#waiting.delete(waiter)) end()
    }
    this.#isLooking = false
  }
}
