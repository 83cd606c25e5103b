/** Takes messages of a queue for one consumer, whenever it has room. */

import { randomUUID } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { TurnoverMap } from '../../base/collection/turnover.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, NamedQueue, QueueRules } from '../../contract/contract.ts'
import { staleDelivery } from '../../contract/errors.ts'
import { orAborted } from '../shared/calls.ts'
import type { MessageFeed } from '../shared/queue/consumers.ts'
import { type Holder, RedisMessage, type Settlement } from './held-message.ts'
import type { Reply } from './link.ts'
import type { Bells } from './notifier.ts'
import type { Programs } from './programs.ts'
import { listOf, numberOf, textOf } from './reply.ts'

/** How often a consumer looks for messages while none comes, because a notification of Redis can get lost. */
const LOOK_MS: Millis = 1000
const MOST_TAKEN = 128

interface Taken {
  readonly count: number
  /** Whether the queue had fewer messages than were asked for. */
  readonly isLast: boolean
  /** The time until the next timer of the queue; negative if there is none. */
  readonly nextMs: Millis
}

export class Consumption implements Holder {
  rules: Pick<QueueRules, 'leaseMs' | 'attemptMs'>
  readonly #programs: Programs
  readonly #queue: NamedQueue
  readonly #name: string
  readonly #id: string = randomUUID()
  /** The functions that revoke the messages of this consumer, by the names of the deliveries. */
  readonly #held = new TurnoverMap<string, (reason: Error) => void>()
  #wake = (): void => undefined
  #room: Promise<number> | undefined
  /** How many messages the requests that are under way may bring. */
  #asked = 0

  /** @param name of the consumer, for people */
  constructor(programs: Programs, queue: NamedQueue, name: string) {
    this.#programs = programs
    this.#queue = queue
    this.#name = name
    this.rules = programs.defaults
  }

  async run(feed: MessageFeed, bells: Bells): Promise<void> {
    const leave = await bells.listen(this.#programs.bellOf(this.#queue.name), (news) => this.#hear(news))
    try {
      for (;;) {
        await this.#whenRoom(feed)
        const rung = new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        const { count, isLast, nextMs } = await this.#take(feed)
        if (isLast) await waitFor(rung, nextMs, feed.signal)
        // With two requests under way, Redis takes messages while the application handles others.
        else if (count === MOST_TAKEN) await this.#drain(feed)
      }
    } finally {
      await leave()
      const left = this.#programs.run('leave', { name: this.#queue.name }, [this.#id], { timeout: LOOK_MS })
      await left.catch(() => undefined)
    }
  }

  async settle({ id, token, delivery }: RedisMessage, settlement: Settlement, options: CallOptions): Promise<void> {
    const change = settlement[0]
    const isAcknowledgement = change === undefined
    const isRepeatable = isAcknowledgement || change === 'extend'
    const given = [id, token, ...settlement]
    const { reply, isUnclear } = await this.#programs.settle(this.#queue.name, given, isRepeatable, options)
    // Accept that the message is gone if the call was repeated: an acknowledgement whose answer was lost finds no
    // message the next time.
    if (reply !== 1 && !(reply === 2 && isUnclear && isAcknowledgement)) throw staleDelivery(id)
    if (change !== 'extend' && change !== 'progress') this.forget(delivery)
  }

  forget(delivery: string): void {
    this.#held.delete(delivery)
  }

  /**
   * Handles a notification: Redis says `w` when there may be messages, and `x` with the name of a delivery that it has
   * revoked.
   */
  #hear(news: string): void {
    if (news === 'w') {
      this.#wake()
      return
    }
    const reason = 'the message was removed, replaced, moved or has expired: stop working on it'
    this.#held.get(news.slice(1))?.(new TroupeError('LEASE_LOST', reason))
    this.forget(news.slice(1))
  }

  /**
   * Resolves when the consumer has room, and at the latest after `LOOK_MS`: the timers of a queue run only when a program
   * asks, and one of them may end a lease of this consumer.
   */
  async #whenRoom(feed: MessageFeed): Promise<void> {
    this.#room ??= feed.whenRoom()
    if ((await Promise.race([this.#room, sleep(LOOK_MS, 0, { ref: false })])) === 0) return
    this.#room = undefined
    // Wait for the other settlements of this turn of the event loop, because they make room, too.
    await new Promise((resolve) => setImmediate(resolve))
  }

  /** Takes messages in two loops, until the queue has no more or one of them fails. */
  async #drain(feed: MessageFeed): Promise<void> {
    let isOver = false
    const loop = async (): Promise<void> => {
      try {
        do await this.#whenRoom(feed)
        while (!isOver && !(await this.#take(feed)).isLast)
      } finally {
        isOver = true
      }
    }
    for (const end of await Promise.allSettled([loop(), loop()])) if (end.status === 'rejected') throw end.reason
  }

  async #take(feed: MessageFeed): Promise<Taken> {
    const takenAt = performance.now()
    const count = Math.max(0, Math.min(feed.room - this.#asked, MOST_TAKEN))
    const call = { timeout: Number.POSITIVE_INFINITY, signal: feed.signal }
    this.#asked += count
    const [next, rules, ...messages] = listOf(
      await this.#programs.run('take', this.#queue, [this.#id, this.#name, count], call),
    )
    this.#asked -= count
    const text = textOf(rules)
    if (text !== '') this.rules = JSON.parse(text)
    const found = this.#messagesOf(messages)
    for (const message of found) this.#held.set(message.delivery, feed.deliver(message, takenAt))
    return { count: found.length, isLast: found.length < count, nextMs: Number(textOf(next)) }
  }

  #messagesOf(reply: readonly Reply[]): RedisMessage[] {
    const [token, ids, attempts] = [textOf(reply[0]), textOf(reply[1]).split(' '), listOf(reply[3])]
    return listOf(reply[2]).map((body, at) => {
      const taken = { id: ids[at] ?? '', token, attempt: numberOf(attempts[at] ?? 0) + 1, body: body as Buffer }
      return new RedisMessage(taken, this)
    })
  }
}

/**
 * Resolves when the bell rings, when the next timer of the queue is due, or when it is time to look again.
 *
 * @param due milliseconds until then; negative if the queue has no timer
 */
export async function waitFor(rung: Promise<void>, due: Millis, signal: AbortSignal): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, due < 0 ? LOOK_MS : Math.min(due + 1, LOOK_MS))
  })
  try {
    await orAborted(Promise.race([rung, late]), signal)
  } finally {
    clearTimeout(timer)
  }
}
