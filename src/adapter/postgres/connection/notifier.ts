/** Wakes the loops of this process when something changes here or in another process. */

import type { Client } from 'pg'
import { type Pauses, withJitter } from '../../../base/backoff.ts'
import type { Millis } from '../../../base/time.ts'
import { orAborted, pause, pauseUnlessAborted } from '../../../call/pause.ts'
import { REAL_TIME } from '../../shared/time.ts'
import { Wakeup } from '../../shared/wakeup.ts'
import type { Database, Statement } from './database.ts'
import { newId } from './encoding.ts'
import { type PostgresPoll, type Question, ROUND_MS } from './poll.ts'

/** The longest topic of a notification, which may have 8000 bytes in all. */
const TOPIC_LENGTH = 1000
const RECONNECT_MS: Millis = 500
const PING_MS: Millis = 10_000
/** How long a connection waits for the notification by which it is tested. */
const PROBE_MS: Millis = 2000
/** The least time between two statements that notify other processes. */
const GAP_MS: Millis = 5
/** How often a listening program looks for changes that send no notification, such as the commits of applications. */
const LOOK_MS: Millis = 500
const LISTENING: Pauses = { firstMs: 1000, longestMs: 1000 }
const POLLING: Pauses = { firstMs: 10, longestMs: 250 }
const NOTIFY: Statement = { text: 'SELECT pg_notify($1, topic) FROM unnest($2::text[]) topic', isWrite: false }

export class PostgresNotifier {
  readonly #database: Database
  readonly #poll: PostgresPoll
  readonly #id = newId().toString(36)
  readonly #wakeups = new Map<string, Set<Wakeup>>()
  readonly #followers = new Map<string, (() => void) | undefined>()
  #unsent = new Set<string>()
  #isSending = false
  /** Whether other processes listen for notifications. */
  #hasOthers = true
  #isListening = false
  #hasBegun = false
  #hasHeard = false

  constructor(database: Database, poll: PostgresPoll) {
    this.#poll = poll
    this.#database = database
  }

  /** The name of the connection on which this process listens; undefined while it polls. */
  get listener(): string | undefined {
    return this.#isListening ? nameOf(this.#database.schema, this.#id) : undefined
  }

  /** Runs a loop that is woken whenever the topic changes. */
  async during<Result>(topic: string, loop: (wakeup: Wakeup) => Promise<Result>): Promise<Result> {
    const wakeup = this.add(topic)
    try {
      return await loop(wakeup)
    } finally {
      this.remove(topic, wakeup)
    }
  }

  /** @param shared the wakeup of a loop that waits for several topics */
  add(topic: string, shared?: Wakeup): Wakeup {
    if (!this.#hasBegun) void this.#listen()
    this.#hasBegun = true
    const wakeup = shared ?? new Wakeup(() => (this.#isListening ? LISTENING : POLLING))
    this.#wakeups.set(topic, (this.#wakeups.get(topic) ?? new Set()).add(wakeup))
    return wakeup
  }

  remove(topic: string, wakeup: Wakeup): void {
    const wakeups = this.#wakeups.get(topic)
    wakeups?.delete(wakeup)
    if (wakeups?.size === 0) this.#wakeups.delete(topic)
  }

  /**
   * Waits until the loop is woken, the poll finds work for one of its questions, the signal aborts, or `most`
   * milliseconds have passed.
   */
  async until(wakeup: Wakeup, questions: readonly Question[], signal: AbortSignal, most?: Millis): Promise<void> {
    const end = this.#poll.watch(
      () => questions,
      () => wakeup.nudge(),
      () => this.lookMs,
    )
    await wakeup.rest(signal, most)
    end()
  }

  /** How often the poll looks for the work of a waiting loop. */
  get lookMs(): Millis {
    return this.#isListening ? LOOK_MS : POLLING.longestMs
  }

  /** Keeps asking whether other processes listen. A process that begins to listen relies on its poll until it is found. */
  followOthers(): void {
    const questions: Question[] = [{ kind: 'listeners', name: nameOf(this.#database.schema, this.#id) }]
    const answered = ([answer]: readonly number[]): void => {
      this.#hasOthers = answer === 0
    }
    this.#poll.add({ everyMs: () => ROUND_MS, inquire: () => ({ questions, answered }) })
  }

  /** Sets the function that is called whenever this process itself notifies a topic. */
  follow(topic: string, follower: (() => void) | undefined): void {
    this.#followers.set(topic, follower)
  }

  /** Wakes the loops of a topic, here and in other processes. Call this after the change is committed. */
  notify(topic: string): void {
    this.#notifyHere(topic)
    this.#followers.get(topic)?.()
    if (!this.#hasOthers) return
    this.#unsent.add(topic)
    if (!this.#isSending) void this.#sendUnsent()
  }

  #notifyHere(topic: string): void {
    for (const wakeup of this.#wakeups.get(topic) ?? []) wakeup.wake()
  }

  /**
   * Notifies other processes by a statement of its own, apart from the change: PostgreSQL commits transactions that
   * notify one after the other.
   */
  async #sendUnsent(): Promise<void> {
    const { schema, calls } = this.#database
    this.#isSending = true
    while (this.#unsent.size > 0 && !calls.closing.aborted) {
      const topics = [...this.#unsent]
      this.#unsent = new Set()
      // Ignore a failure, because other processes find the change when they look again.
      await this.#database.attempt(NOTIFY, [schema, topics], calls.closing).catch(() => {})
      await pauseUnlessAborted(REAL_TIME, GAP_MS, calls.closing)
    }
    this.#isSending = false
  }

  async #listen(): Promise<void> {
    const { closing } = this.#database.calls
    while (!closing.aborted) {
      const client = await this.#database.dial().catch(() => undefined)
      try {
        if (client !== undefined && !(await this.#hear(client, closing))) return
      } catch {
        // Open another connection when this one is lost.
      } finally {
        this.#isListening = false
        client?.end().catch(() => {})
      }
      await pauseUnlessAborted(REAL_TIME, withJitter(RECONNECT_MS, REAL_TIME.random), closing)
    }
  }

  /**
   * Listens for notifications. Rejects when the connection is lost. Resolves with false if no connection has ever
   * got one, as behind a pooler that lends a session only for a transaction.
   */
  async #hear(client: Client, closing: AbortSignal): Promise<boolean> {
    const { schema, calls } = this.#database
    if (!(await this.#isReached(client, closing))) return this.#hasHeard
    this.#hasHeard = true
    client.on('notification', ({ payload = '' }) => this.#notifyHere(payload))
    await orAborted(client.query(`LISTEN "${schema}"; SET application_name = '${nameOf(schema, this.#id)}'`), closing)
    this.#isListening = true
    for (const topic of this.#wakeups.keys()) this.#notifyHere(topic)
    const lost = new AbortController()
    client.once('end', () => lost.abort())
    for (;;) {
      await calls.run({ signal: lost.signal, timeout: Number.POSITIVE_INFINITY }, (signal) =>
        pause(REAL_TIME, PING_MS, signal),
      )
      await calls.run({ timeout: PING_MS }, (signal) => orAborted(client.query('SELECT 1'), signal))
    }
  }

  /** Sends a notification from another connection. Its channel is used only once, because a pooler may keep the session. */
  async #isReached(client: Client, closing: AbortSignal): Promise<boolean> {
    const channel = `troupe_${newId().toString(36)}`
    const arrival = new Wakeup()
    client.once('notification', () => arrival.wake())
    await orAborted(client.query(`LISTEN ${channel}`), closing)
    await this.#database.attempt(NOTIFY, [channel, ['']], closing)
    // After a blocked event loop, a timer comes before the input that has waited.
    const isReached = (await arrival.rest(closing, PROBE_MS)) || (await arrival.rest(closing, GAP_MS))
    await orAborted(client.query(`UNLISTEN ${channel}`), closing)
    return isReached
  }
}

/** Returns the name of the connection on which a process listens. */
function nameOf(schema: string, id: string): string {
  return `troupe.${schema}.${id}`
}

/** Returns the topic of notifications about the map, lock or queue with this name. */
export function topicOf(
  kind: 'map' | 'lock' | 'queue' | 'topic' | 'consumers' | 'room' | 'peer',
  name: string,
): string {
  return `${kind} ${name.replaceAll('\0', '')}`.slice(0, TOPIC_LENGTH)
}

/** The topic of notifications for subscriptions to patterns, which cannot know the names of their topics. */
export const ANY_TOPIC: string = topicOf('topic', '>')

/** Returns the topics of the notifications about new records of a topic. */
export function noticesOf(topic: string): readonly string[] {
  return [topicOf('topic', topic), ANY_TOPIC]
}
