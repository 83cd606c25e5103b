/** Provides queues in PostgreSQL: each message is a row, which a consumer has under a lease. */

import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type {
  CallOptions,
  ConsumeOptions,
  Delivery,
  Fence,
  NamedQueue,
  OutgoingMessage,
  Queues,
  Sent,
} from '../../contract/contract.ts'
import { Consumers, type MessageFeed } from '../shared/queue/consumers.ts'
import { numbersArray } from './arrays.ts'
import { commit } from './committing.ts'
import type { Statement } from './database.ts'
import { HeldRow, type Holder, type TakenRow } from './held-message.ts'
import { newId } from './id.ts'
import { textOf, topicOf } from './names.ts'
import type { QueueParts } from './queue-parts.ts'
import { Sending } from './sending.ts'
import { Settling } from './settling.ts'

const MOST_TAKEN = 1000
/** How often a consumer tells the database that it is there, and asks whether its messages were taken from it. */
const ATTEND_MS: Millis = 1000
/** The pause after a failed statement. */
const PAUSE_MS: Millis = 200

/** The statement that takes messages. A consumer that asks again with the same token gets the same messages. */
const TAKE: Statement = { text: 'SELECT * FROM @.take($1, $2, $3, $4, $5)', isWrite: false }
const GIVE_BACK: Statement = { text: 'SELECT @.give_back($1, $2)', isWrite: false }
const PATIENCE: Statement = { text: 'SELECT @.patience($1) AS ms', isWrite: false }
const ATTEND: Statement = { text: 'SELECT @.attend($1, $2, $3, $4, $5) AS id', isWrite: false }
const LEAVE: Statement = { text: 'DELETE FROM @.consumers WHERE id = $1', isWrite: false }

/** A consumer of this process, with the messages that it has. */
interface Presence {
  readonly id: bigint
  readonly queue: NamedQueue
  readonly name: string
  readonly held: Map<bigint, HeldRow>
}

export class PostgresQueues implements Queues {
  readonly #parts: QueueParts
  readonly #sending: Sending
  readonly #settling: Settling
  readonly #consumers = new Consumers()
  readonly #feeding = new Set<Promise<unknown>>()

  constructor(parts: QueueParts) {
    this.#parts = parts
    this.#sending = new Sending(parts)
    this.#settling = new Settling(parts)
  }

  send(queue: NamedQueue, message: OutgoingMessage, options: CallOptions & { readonly fence?: Fence }): Promise<Sent> {
    return this.#sending.send(queue, message, options)
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery> {
    return {
      [Symbol.asyncIterator]: () => {
        let ended: Promise<unknown> = Promise.resolve()
        const consuming = this.#consumers.consume(options, (feed) => {
          const feeding = this.#feed(queue, options.consumer, feed)
          ended = feeding.catch(() => {}).finally(() => this.#feeding.delete(ended))
          this.#feeding.add(ended)
          return feeding
        })
        const deliveries = consuming[Symbol.asyncIterator]()
        return {
          next: () => deliveries.next(),
          // Ends the consumer. Afterwards the queue has no trace of it.
          return: async () => {
            await deliveries.return?.()
            await ended
            return { done: true, value: undefined }
          },
        }
      },
    }
  }

  /** Ends all consumers, and resolves when their messages are back in their queues. */
  async close(): Promise<void> {
    await this.#consumers.close()
    await Promise.all(this.#feeding)
  }

  async #feed(queue: NamedQueue, name: string, feed: MessageFeed): Promise<void> {
    const presence: Presence = { id: newId(), queue, name: name.replaceAll('\0', ''), held: new Map() }
    const { database } = this.#parts
    // A queue with a consumer cannot be deleted, so the consumer must be known before it gets a message.
    await this.#findLost(presence)
    const over = new AbortController()
    const attending = this.#attend(presence, over.signal)
    try {
      await this.#fetch(presence, feed)
    } finally {
      over.abort()
      await attending
      await database.call({ timeout: PAUSE_MS }, (signal) => database.run(LEAVE, [presence.id], signal)).catch(() => {})
    }
  }

  async #fetch(presence: Presence, feed: MessageFeed): Promise<void> {
    const { database, defined, wakeups } = this.#parts
    const { queue } = presence
    const topic = topicOf('queue', queue.name)
    const bell = wakeups.add(topic)
    try {
      while (!feed.signal.aborted) {
        const room = await feed.whenRoom()
        // Stop here if the consumer has ended: its end makes room, too.
        if (feed.signal.aborted) return
        try {
          await defined.define(queue)
          if ((await this.#take(presence, Math.min(room, MOST_TAKEN), feed)) > 0) continue
          const [{ ms } = { ms: null }] = await database.run<{ ms: bigint | null }>(PATIENCE, [queue.name], feed.signal)
          await bell.wait(feed.signal, ms === null ? undefined : Math.max(1, Number(ms)))
        } catch (error) {
          if (!isPassing(error)) throw error
          await sleep(PAUSE_MS, undefined, { signal: feed.signal }).catch(() => {})
        }
      }
    } finally {
      wakeups.remove(topic, bell)
    }
  }

  /** Takes messages for a consumer, and returns their number. */
  async #take(presence: Presence, room: number, feed: MessageFeed): Promise<number> {
    const { queue, name, held } = presence
    const { database, wakeups } = this.#parts
    const token = newId()
    const takenAt = performance.now()
    // Let the statement end even if the consumer has: nobody would know which messages an aborted statement has taken.
    const rows = await this.#insist((asksAgain) => {
      const values = [queue.name, room, token, name, asksAgain]
      return database.attempt<TakenRow>(TAKE, values, database.calls.closing)
    }, feed.signal)
    if (feed.signal.aborted) {
      if (rows.length === 0) return 0
      await database.attempt(GIVE_BACK, [queue.name, token], database.calls.closing)
      wakeups.ring(topicOf('queue', queue.name))
      return 0
    }
    const holder: Holder = {
      queue: queue.name,
      token,
      held,
      settling: this.#settling,
      values: database.values,
      commit: (effects, lease, call) => commit(this.#parts, { queue: queue.name, ...lease }, effects, call),
    }
    // In an ordered queue, a second message of a key means that the first one was taken from the consumer.
    const keys = new Set(Array.from(held.values(), ({ key }) => key))
    const hasLost = queue.rules?.order !== 'none' && rows.some(({ key }) => key !== null && keys.has(textOf(key)))
    if (hasLost) await this.#findLost(presence)
    for (const row of rows) {
      const message = new HeldRow(row, holder)
      message.revoke = feed.deliver(message, takenAt)
    }
    return rows.length
  }

  async #insist<Result>(ask: (isAgain: boolean) => Promise<Result>, signal: AbortSignal): Promise<Result> {
    for (let isAgain = false; ; isAgain = true) {
      try {
        return await ask(isAgain)
      } catch (error) {
        if (signal.aborted || !isPassing(error)) throw error
        await sleep(PAUSE_MS, undefined, { signal }).catch(() => {})
      }
    }
  }

  async #attend(presence: Presence, signal: AbortSignal): Promise<void> {
    await this.#parts.wakeups.during(topicOf('consumers', presence.queue.name), async (bell) => {
      while (!signal.aborted) {
        await bell.wait(signal, ATTEND_MS)
        if (!signal.aborted) await this.#findLost(presence)
      }
    })
  }

  /** Tells the database that the consumer is there, and revokes the messages that others have taken from it. */
  async #findLost({ id, queue, name, held }: Presence): Promise<void> {
    const { database } = this.#parts
    const present = [...held.values()]
    const numbers = numbersArray(present.map((message) => message.number))
    const values = [queue.name, id, name, numbers, numbersArray(present.map(({ token }) => token))]
    // Ignore a failure, because the next round finds the same messages.
    const lost = await database.attempt<{ id: bigint }>(ATTEND, values, database.calls.closing).catch(() => [])
    for (const { id: number } of lost) held.get(number)?.lose(present)
  }
}

/** Whether a consumer tries again after this error, because the server will be back or ready. */
function isPassing(error: unknown): boolean {
  return isTroupeError(error) && error.retryable
}
