/** Provides queues in PostgreSQL: each message is a row, which a consumer has under a lease. */

import { performance } from 'node:perf_hooks'
import { type Pauses, pauseLength, withJitter } from '../../../base/backoff.ts'
import { parseHeaders } from '../../../base/binary/headers.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { Once } from '../../../call/once.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { isRetryable } from '../../../call/retry.ts'
import type {
  CallOptions,
  ConsumeOptions,
  Delivery,
  Fence,
  NamedQueue,
  OutgoingMessage,
  Queues,
  Sent,
} from '../../../contract/contract.ts'
import { sourceOf } from '../../../contract/convention/death-notice.ts'
import { messageId } from '../../../contract/convention/message.ts'
import { Consumers, type MessageFeed } from '../../shared/queue/consumers.ts'
import type { HeldMessage, MessageOutcome, Settler } from '../../shared/queue/delivery.ts'
import { REAL_TIME } from '../../shared/time.ts'
import { Wakeup } from '../../shared/wakeup.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesOf, newId, numbersArray, type StoredValues, textOf } from '../connection/encoding.ts'
import { causeOf } from '../connection/failure.ts'
import { topicOf } from '../connection/notifier.ts'
import { type Asker, type Question, ROUND_MS } from '../connection/poll.ts'
import { type CommitParts, commit } from '../write/committing.ts'
import { Sending } from '../write/sending.ts'
import { type Change, type Lease, Settling } from '../write/settling.ts'
import { FetchPolicy } from './fetch-policy.ts'
import { deferAttempts } from './suspects.ts'

/** The pauses of a consumer whose work seems due, but yields no message: a transaction may have locked its row. */
const FUTILE: Pauses = { firstMs: 1, longestMs: 1000 }
/** `take` puts off a locked row by this time. */
const SOON_MS: Millis = 100
/** The pause after a failed statement. */
const PAUSE_MS: Millis = 200
/** How long a consumer that ends tries to delete its row. */
const LEAVE_MS: Millis = 2000

/**
 * The statement that takes messages, and then tells when to ask again. Without messages, it returns a row without an id.
 * A consumer that asks again with the same token gets the same messages.
 */
const TAKE: Statement = {
  text: `SELECT taken.*, (SELECT @.next_take($1)) AS "nextMs" FROM (SELECT) one
    LEFT JOIN @.take($1, $2, $3, $4, $5) taken ON true WHERE @.check_marks('queue ' || $1, 'open')`,
  isWrite: false,
  isPrepared: true,
}
/** A cheaper statement for a consumer that works through a backlog. */
const TAKE_MORE: Statement = {
  text: 'SELECT *, 0 AS "nextMs" FROM @.take_more($1, $2, $3, $4)',
  isWrite: false,
  isPrepared: true,
}
const GIVE_BACK: Statement = { text: 'SELECT @.give_back($1, $2)', isWrite: false }
/** Frees the messages that the database shows under these tokens, unless the consumer has them. */
const GIVE_BACK_OTHERS: Statement = {
  text: `SELECT @.free($1, ARRAY(SELECT id FROM @.messages WHERE queue = $1 AND state = 'held' AND token BETWEEN $2 AND $3
    AND (id, token) NOT IN (SELECT * FROM unnest($4::bigint[], $5::bigint[])) FOR UPDATE SKIP LOCKED))`,
  isWrite: false,
}
/** Returns no row, and holds nothing, if the consumer has lost the message. */
const HOLD: Statement = {
  text: `SELECT set_config('synchronous_commit', 'off', true), @.slow_down($1, $2, $3)
    FROM @.messages WHERE queue = $1 AND id = $4 AND token = $5`,
  isWrite: false,
}
const ATTEND: Statement = { text: 'SELECT @.attend($1, $2, $3, $4, $5) AS id', isWrite: false }
const LEAVE: Statement = { text: 'DELETE FROM @.consumers WHERE id = $1', isWrite: false }

interface TakenRow {
  readonly id: bigint
  /** The key of the message; null if the message has none. */
  readonly key: Uint8Array | null
  readonly payload: Uint8Array
  /** An object as JSON. */
  readonly headers: string
  /** Negative after a loss. */
  readonly attempt: number
  readonly sentAt: bigint
  /** Null for no limit. */
  readonly leaseMs: bigint | null
  readonly attemptMs: bigint | null
}

type TakeRow = (TakenRow | { readonly id: null }) & { readonly nextMs: Millis | null }

interface PostgresMessage extends HeldMessage {
  readonly lease: Lease
  /** Tells the handler that it has lost the message. */
  revoke: ((reason: Error) => void) | undefined
}

export class PostgresQueues implements Queues {
  readonly #parts: CommitParts
  readonly #sending: Sending
  readonly #settling: Settling
  /** After the end of a consumer, its queue has no trace of it. */
  readonly #consumers = new Consumers({ awaitsFeeding: true })
  readonly #running = new Set<PostgresConsumer>()
  /** Tells the database that all consumers are there, with one row. */
  readonly #presence: Asker = {
    everyMs: () => ROUND_MS,
    inquire: () => {
      const all = [...this.#running]
      return {
        questions: all.map(({ id }) => ({ kind: 'consumer', numbers: [id, this.#parts.poll.program] })),
        answered: (answers) => {
          for (const [at, { checkIn }] of all.entries()) if (answers[at] === 0) checkIn.wake()
        },
      }
    },
  }

  constructor(parts: CommitParts) {
    this.#parts = parts
    this.#sending = new Sending(parts)
    this.#settling = new Settling(parts)
  }

  send(queue: NamedQueue, message: OutgoingMessage, options: CallOptions & { readonly fence?: Fence }): Promise<Sent> {
    return this.#sending.send(queue, message, options)
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery> {
    return this.#consumers.consume(queue.name, options, (feed) => {
      const consumer = new PostgresConsumer(this.#parts, this.#settling, queue, options)
      this.#running.add(consumer)
      this.#parts.poll.add(this.#presence)
      return consumer.run(feed).finally(() => this.#running.delete(consumer))
    })
  }

  /** Called when the database may have lost settlements. Their messages need not wait for the ends of their leases. */
  reviewDeliveries(): void {
    for (const consumer of this.#running) consumer.giveBackOthers().catch(() => {})
  }

  /** Ends all consumers, and resolves when their messages are back in their queues. */
  close(): Promise<void> {
    return this.#consumers.close()
  }
}

class PostgresConsumer implements Settler<PostgresMessage> {
  readonly supports = ['postpone', 'hold', 'progress', 'commit'] as const
  /** Negative if the consumer isolates suspects. */
  readonly id: bigint
  /** Lets the consumer write its row, and look for lost messages. */
  readonly checkIn = new Wakeup()
  readonly #parts: CommitParts
  readonly #settling: Settling
  readonly #queue: NamedQueue
  readonly #name: string
  readonly #begins: boolean
  readonly #held = new Map<bigint, PostgresMessage>()
  /** The messages whose last settlement is on its way. */
  readonly #ending = new Set<PostgresMessage>()
  /** The tokens of a consumer follow its id. This is that of the last take whose messages it has got. */
  #token: bigint
  readonly #fetchPolicy: FetchPolicy
  /** The messages of a batch share their statements. */
  readonly #holds = new Once<readonly object[]>()

  constructor(parts: CommitParts, settling: Settling, queue: NamedQueue, options: ConsumeOptions) {
    this.#parts = parts
    this.#settling = settling
    this.#queue = queue
    this.#name = options.consumer.replaceAll('\0', '')
    this.#begins = options.begins === true
    this.id = options.isolates === true ? newId() - 2n ** 63n : newId()
    this.#token = this.id
    this.#fetchPolicy = new FetchPolicy(options)
  }

  async run(feed: MessageFeed): Promise<void> {
    const { database, notifier } = this.#parts
    // A queue with a consumer cannot be deleted, so the consumer must be known before it gets a message.
    await this.#findLost()
    const over = new AbortController()
    const attending = this.#attend(over.signal)
    try {
      await notifier.during(topicOf('queue', this.#queue.name), (wakeup) => this.#fetch(wakeup, feed))
    } finally {
      over.abort()
      await attending
      await database.query({ timeout: LEAVE_MS }, LEAVE, [this.id]).catch(() => {})
    }
  }

  async settle(message: PostgresMessage, outcome: MessageOutcome, options: CallOptions): Promise<void> {
    const { lease } = message
    const queue = this.#queue.name
    // Until a settlement has failed, the consumer does not regard the message as its own.
    const isEnd = outcome.type !== 'extend' && outcome.type !== 'progress'
    if (isEnd) this.#held.delete(lease.id)
    if (isEnd) this.#ending.add(message)
    const isDone = outcome.type === 'acknowledge' || outcome.type === 'commit'
    if (isDone) this.#fetchPolicy.countAcknowledgement(1)
    else if (isEnd) this.#fetchPolicy.endBacklog()
    try {
      if (outcome.type === 'hold') await this.#hold(lease, outcome.scope === 'key' ? message.key : '', outcome.delay)
      if (outcome.type === 'acknowledge') await this.#settling.acknowledge(queue, lease, options)
      else if (outcome.type === 'commit') await commit(this.#parts, { queue, ...lease }, outcome.effects, options)
      else await this.#settling.change(queue, { ...lease, ...changeOf(outcome) }, options)
    } catch (error) {
      if (isEnd) this.#held.set(lease.id, message)
      throw error
    } finally {
      if (isEnd) this.#ending.delete(message)
      if (isDone) this.#fetchPolicy.countAcknowledgement(-1)
    }
  }

  async #hold({ id, token }: Lease, key: string, duration: Millis): Promise<void> {
    this.#parts.own.refuse('a failure or the return of a message')
    const values = [this.#queue.name, bytesOf(key), Math.ceil(duration), id, token]
    const ask = (): Promise<readonly object[]> => this.#parts.database.query({}, HOLD, values)
    // A shared statement may have named a lost message.
    if ((await this.#holds.refresh(`${duration} ${key}`, ask)).length === 0) await ask()
  }

  isWithin(): boolean {
    return this.#parts.own.current !== undefined
  }

  expired({ lease }: PostgresMessage): void {
    this.#held.delete(lease.id)
  }

  async giveBackOthers(): Promise<void> {
    const { name } = this.#queue
    const own = columnsOf([...this.#held.values(), ...this.#ending])
    await this.#parts.database.query({}, GIVE_BACK_OTHERS, [name, this.id, this.#token, ...own])
    this.#parts.notifier.notify(topicOf('queue', name))
  }

  async #fetch(wakeup: Wakeup, feed: MessageFeed): Promise<void> {
    const { notifier, defined } = this.#parts
    const { signal } = feed
    for (let futile = 0; !signal.aborted;) {
      const room = await this.#fetchPolicy.wanted(feed)
      // Stop here if the consumer has ended: its end makes room, too.
      if (signal.aborted) return
      if (room === 0) continue
      try {
        await defined.define(this.#queue)
        // The statement finds the changes of all earlier notifications.
        wakeup.clear()
        const { hasTaken, nextMs } = await this.#take(room, feed).finally(() => this.#token++)
        if (!hasTaken && nextMs <= SOON_MS) {
          if ((await wakeup.rest(signal, Math.max(nextMs, pauseLength(FUTILE, futile++)))) || nextMs === -Infinity)
            futile = 0
          continue
        }
        futile = 0
        if (nextMs > 0) await notifier.until(wakeup, [{ kind: 'queue', name: this.#queue.name }], signal, nextMs)
      } catch (error) {
        if (!mayPass(error)) throw error
        await pauseUnlessAborted(REAL_TIME, withJitter(PAUSE_MS, REAL_TIME.random), signal)
      }
    }
  }

  /** Takes messages, and tells in how many milliseconds there may be more. */
  async #take(room: number, feed: MessageFeed): Promise<{ hasTaken: boolean; nextMs: Millis }> {
    const { database, notifier } = this.#parts
    const { name: queue, rules } = this.#queue
    const token = this.#token + 1n
    const takenAt = performance.now()
    const isAhead = room > feed.room
    const answer = await this.#ask(room, token, feed.signal)
    const rows = answer.filter((row) => row.id !== null)
    const outlook = { hasTaken: rows.length > 0, nextMs: answer[0]?.nextMs ?? Number.POSITIVE_INFINITY }
    const repeated = rows
      .filter(({ attempt }) => attempt < 0 || (this.#begins && token > 0n && attempt > 1))
      .map(({ id }) => id)
    const suspects = repeated.length === 0 ? undefined : await deferAttempts(database, queue, repeated, token)
    // After an outage, a lease that counts from the first attempt would end before its handler has had a chance.
    const isStale =
      performance.now() - takenAt > Math.max(ROUND_MS, Number(rows[0]?.leaseMs ?? Number.POSITIVE_INFINITY) / 2)
    if (isStale || (isAhead && !(await this.#fetchPolicy.fits(rows.length, feed))) || feed.signal.aborted) {
      if (rows.length === 0) return outlook
      await database.attempt(GIVE_BACK, [queue, token], database.calls.closing)
      notifier.notify(topicOf('queue', queue))
      return outlook
    }
    // In an ordered queue, a second message of a key means that the first one was taken from the consumer.
    const keys = new Set(rules?.order === 'none' ? [] : rows.flatMap(({ key }) => (key === null ? [] : textOf(key))))
    const hasLost = keys.size > 0 && [...this.#held.values()].some(({ key }) => keys.has(key))
    if (hasLost) await this.#findLost()
    for (const row of rows) {
      const message = messageOf(row, token, database.values, this.#queue.name)
      Object.assign(message, suspects?.get(row.id))
      this.#held.set(row.id, message)
      message.revoke = feed.deliver(message, this, takenAt)
    }
    return outlook
  }

  /**
   * Asks for messages until the server answers. The end of the consumer aborts no attempt, and allows one more: otherwise
   * nobody would know which messages the statement has taken.
   */
  async #ask(room: number, token: bigint, signal: AbortSignal): Promise<TakeRow[]> {
    const { database } = this.#parts
    for (let isAgain = false; ; isAgain = true) {
      try {
        const values = [this.#queue.name, room, token, this.#name]
        if (!isAgain && this.#fetchPolicy.hasBacklog) {
          const more = await database.attempt<TakeRow>(TAKE_MORE, values, database.calls.closing)
          if (more.length < room) this.#fetchPolicy.endBacklog()
          return more.length > 0 ? more : [{ id: null, nextMs: 0 }]
        }
        const rows = await database.attempt<TakeRow>(TAKE, [...values, isAgain], database.calls.closing)
        const isPlain =
          rows.length === room && rows.every((row) => row.id !== null && row.key === null && row.nextMs === 0)
        if (isPlain) this.#fetchPolicy.noteBacklog()
        return rows
      } catch (error) {
        if (signal.aborted || !mayPass(error)) throw error
        await pauseUnlessAborted(REAL_TIME, withJitter(PAUSE_MS, REAL_TIME.random), signal)
      }
    }
  }

  async #attend(signal: AbortSignal): Promise<void> {
    const { notifier, poll } = this.#parts
    const { name } = this.#queue
    const wakeup = notifier.add(topicOf('consumers', name), this.checkIn)
    const questionOf = ({ lease }: PostgresMessage): Question => ({
      kind: 'delivery',
      name,
      numbers: [lease.id, lease.token],
    })
    while (!signal.aborted) {
      const end = poll.watch(
        () => Array.from(this.#held.values(), questionOf),
        () => wakeup.wake(),
        () => notifier.lookMs,
      )
      await wakeup.rest(signal)
      end()
      if (!signal.aborted) await this.#findLost()
    }
    notifier.remove(topicOf('consumers', name), wakeup)
  }

  /** Tells the database that the consumer is there, and revokes the messages that others have taken from it. */
  async #findLost(): Promise<void> {
    const { database } = this.#parts
    const asked = [...this.#held.values()]
    const values = [this.#queue.name, this.id, this.#name, ...columnsOf(asked)]
    // Ignore a failure, because the next round finds the same messages.
    const lost = await database.attempt<{ id: bigint }>(ATTEND, values, database.calls.closing).catch(() => [])
    for (const { id } of lost) {
      const message = this.#held.get(id)
      // The answer says nothing about a message that was settled or taken again since the question.
      if (message === undefined || !asked.includes(message)) continue
      this.#held.delete(id)
      const reason = `the lease of message ${message.id} is over, because the message was removed, replaced, moved or has expired: stop handling it`
      message.revoke?.(new TroupeError('LEASE_LOST', reason))
    }
  }
}

/** Somebody may repair what the server complains about, such as a trigger. `RecurringErrors` reports it meanwhile. */
function mayPass(error: unknown): boolean {
  return isRetryable(error) || (isTroupeError(error, 'INTERNAL') && causeOf(error).code !== undefined)
}

function columnsOf(messages: readonly PostgresMessage[]): Values {
  return (['id', 'token'] as const).map((column) => numbersArray(messages.map(({ lease }) => lease[column])))
}

function messageOf(row: TakenRow, token: bigint, values: StoredValues, queue: string): PostgresMessage {
  // The notice of a large dead letter has no payload, which JSON would turn into a value.
  const isLeftOut = row.payload.length === 0 && sourceOf(queue) !== queue
  return {
    id: messageId(0, Number(row.id)),
    key: row.key === null ? '' : textOf(row.key),
    payload: isLeftOut ? row.payload : values.fromStored(row.payload),
    headers: parseHeaders(row.headers),
    attempt: Math.abs(row.attempt),
    losses: row.attempt < 0 ? 1 : 0,
    sentAt: Number(row.sentAt),
    leaseMs: row.leaseMs === null ? Number.POSITIVE_INFINITY : Number(row.leaseMs),
    attemptMs: row.attemptMs === null ? undefined : Number(row.attemptMs),
    lease: { id: row.id, token },
    begin: undefined,
    revoke: undefined,
  }
}

function changeOf(outcome: Exclude<MessageOutcome, { type: 'acknowledge' | 'commit' }>): Omit<Change, keyof Lease> {
  if (outcome.type === 'release') return { kind: 'release', delay: 0, error: undefined }
  if (outcome.type === 'reject') return { kind: outcome.reason, delay: 0, error: outcome.error }
  if (outcome.type === 'extend') return { kind: 'extend', delay: outcome.lease, error: undefined }
  if (outcome.type === 'progress') return { kind: 'progress', delay: 0, error: outcome.value }
  if (outcome.type === 'hold') return { kind: 'postpone', delay: 0, error: outcome.error }
  return { kind: outcome.type, delay: outcome.delay, error: outcome.error }
}
