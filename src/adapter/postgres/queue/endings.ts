/** Waits for the ends of messages, with one statement for all awaited messages of a queue. */

import { detached } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import { BACKGROUND_TIME } from '../../shared/time.ts'
import type { Wakeup } from '../../shared/wakeup.ts'
import type { Statement } from '../connection/database.ts'
import { numbersArray } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import type { Question } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'

const ENDED: Statement = { text: 'SELECT * FROM @.ended($1, $2)', isWrite: false, isPrepared: true }

type Waiter = PromiseWithResolvers<Uint8Array | null> & { readonly id: number }

export class Endings {
  readonly #parts: PostgresParts
  readonly #queues = new Map<string, { readonly waiters: Set<Waiter>; readonly wakeup: Wakeup }>()

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  /** Resolves when a message is dead or gone: with its result, unless it has none or a large one. */
  async wait(queue: string, id: number, signal: AbortSignal): Promise<Uint8Array | null> {
    const known = this.#queues.get(queue)
    const { waiters, wakeup } = known ?? {
      waiters: new Set(),
      wakeup: this.#parts.notifier.add(topicOf('room', queue)),
    }
    const waiter = { id, ...Promise.withResolvers<Uint8Array | null>() }
    waiters.add(waiter)
    wakeup.wake()
    if (known === undefined) void detached(BACKGROUND_TIME.scheduler, () => this.#look(queue, waiters, wakeup))
    try {
      return await orAborted(waiter.promise, signal)
    } finally {
      if (waiters.delete(waiter) && waiters.size === 0) wakeup.wake()
    }
  }

  async #look(queue: string, waiters: Set<Waiter>, wakeup: Wakeup): Promise<void> {
    const { database, notifier, poll } = this.#parts
    const { closing } = database.calls
    const questions = (): Question[] =>
      Array.from(waiters, ({ id }) => ({ kind: 'result', name: queue, numbers: [id] }))
    const end = poll.watch(
      questions,
      () => wakeup.nudge(),
      () => notifier.lookMs,
    )
    this.#queues.set(queue, { waiters, wakeup })
    while (waiters.size > 0 && !closing.aborted) {
      wakeup.clear()
      const asked = [...waiters]
      // After a failure, each caller asks by itself, and so learns the error.
      const ended = await database
        .attempt<{ at: number; value: Uint8Array | null }>(
          ENDED,
          [queue, numbersArray(asked.map(({ id }) => id))],
          closing,
        )
        .catch(() => asked.map((_, at) => ({ at, value: null })))
      for (const { at, value } of ended) {
        const waiter = asked[at]
        if (waiter !== undefined && waiters.delete(waiter)) waiter.resolve(value)
      }
      if (waiters.size > 0) await wakeup.rest(closing)
    }
    this.#queues.delete(queue)
    notifier.remove(topicOf('room', queue), wakeup)
    end()
  }
}
