/** Rings the bells of this process, which wake its loops, when something changes here or in another process. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from 'pg'
import type { Millis } from '../../base/time.ts'
import { orAborted } from '../shared/calls.ts'
import { Bell, type Patience } from './bell.ts'
import type { Database, PostgresClient, Statement } from './database.ts'
import { newId } from './id.ts'

const RECONNECT_MS: Millis = 500
const PING_MS: Millis = 10_000
/** The least time between two statements that notify other processes. */
const GAP_MS: Millis = 5
const LISTENING: Patience = { shortest: 1000, longest: 1000 }
const POLLING: Patience = { shortest: 10, longest: 250 }
const NOTIFY: Statement = { text: 'SELECT pg_notify($1, topic) FROM unnest($2::text[]) topic', isWrite: false }

/**
 * The statement that asks whether other processes listen. It compares the names of connections, which everybody may
 * see.
 */
const OTHERS: Statement = {
  text: `SELECT EXISTS (
    SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE $1 AND application_name <> $2
  ) AS "isThere"`,
  isWrite: false,
}

export class Wakeups {
  readonly #database: Database
  readonly #id = newId().toString(36)
  readonly #bells = new Map<string, Set<Bell>>()
  #unsent = new Set<string>()
  #isSending = false
  /** Whether other processes listen for notifications. */
  #hasOthers = true
  #isListening = false
  #hasBegun = false

  constructor(database: Database) {
    this.#database = database
  }

  /** Calls a loop, and gives it a bell that wakes the loop when the topic changes. */
  async during<Result>(topic: string, loop: (bell: Bell) => Promise<Result>): Promise<Result> {
    const bell = this.add(topic)
    try {
      return await loop(bell)
    } finally {
      this.remove(topic, bell)
    }
  }

  add(topic: string): Bell {
    if (!this.#hasBegun) void this.#listen()
    this.#hasBegun = true
    const bell = new Bell(() => (this.#isListening ? LISTENING : POLLING))
    this.#bells.set(topic, (this.#bells.get(topic) ?? new Set()).add(bell))
    return bell
  }

  remove(topic: string, bell: Bell): void {
    const bells = this.#bells.get(topic)
    bells?.delete(bell)
    if (bells?.size === 0) this.#bells.delete(topic)
  }

  /**
   * Asks again whether other processes listen. A process that begins to listen looks for changes by itself until it is
   * found.
   */
  async findOthers(): Promise<void> {
    const { schema, calls } = this.#database
    const names = [`${nameOf(schema, '')}%`, nameOf(schema, this.#id)]
    const [row] = await this.#database.attempt<{ isThere: boolean }>(OTHERS, names, calls.closing)
    this.#hasOthers = row?.isThere !== false
  }

  /** Rings the bells for a topic, here and in other processes. Call this after the change is committed. */
  ring(topic: string): void {
    this.#ringHere(topic)
    if (!this.#hasOthers) return
    this.#unsent.add(topic)
    if (!this.#isSending) void this.#notify()
  }

  /** Rings all bells, also here, when a transaction of the application commits. */
  async ringWithin(client: PostgresClient, topic: string): Promise<void> {
    await this.#database.runOn(client, NOTIFY, [this.#database.schema, [topic]])
  }

  #ringHere(topic: string): void {
    for (const bell of this.#bells.get(topic) ?? []) bell.ring()
  }

  /**
   * Notifies other processes by a statement of its own, apart from the change: PostgreSQL commits transactions that
   * notify one after the other.
   */
  async #notify(): Promise<void> {
    const { schema, calls } = this.#database
    this.#isSending = true
    while (this.#unsent.size > 0 && !calls.closing.aborted) {
      const topics = [...this.#unsent]
      this.#unsent = new Set()
      // Ignore a failure, because other processes find the change when they look again.
      await this.#database.attempt(NOTIFY, [schema, topics], calls.closing).catch(() => {})
      await sleep(GAP_MS, undefined, { signal: calls.closing }).catch(() => {})
    }
    this.#isSending = false
  }

  async #listen(): Promise<void> {
    const { closing } = this.#database.calls
    while (!closing.aborted) {
      const client = await this.#database.dial(nameOf(this.#database.schema, this.#id)).catch(() => undefined)
      try {
        if (client !== undefined && !(await this.#hear(client, closing))) return
      } catch {
        // Open another connection when this one is lost.
      } finally {
        this.#isListening = false
        client?.end().catch(() => {})
      }
      await sleep(RECONNECT_MS, undefined, { signal: closing }).catch(() => {})
    }
  }

  /**
   * Listens for notifications. Rejects when the connection is lost. Resolves with false if it leads to a pool, which
   * loses notifications.
   */
  async #hear(client: Client, closing: AbortSignal): Promise<boolean> {
    const { rows } = await orAborted(client.query<{ id: number }>('SELECT pg_backend_pid() AS id'), closing)
    if (rows[0]?.id !== (client as Client & { readonly processID?: number }).processID) return false
    client.on('notification', ({ payload = '' }) => this.#ringHere(payload))
    await orAborted(client.query(`LISTEN ${this.#database.schema}`), closing)
    this.#isListening = true
    for (const topic of this.#bells.keys()) this.#ringHere(topic)
    for (;;) {
      await sleep(PING_MS, undefined, { signal: closing })
      const late = sleep(PING_MS, undefined, { signal: closing }).then(() => Promise.reject(new Error('no answer')))
      late.catch(() => {})
      await Promise.race([client.query('SELECT 1'), late])
    }
  }
}

/** Returns the name of the connection on which a process listens. */
function nameOf(schema: string, id: string): string {
  return `troupe.${schema}.${id}`
}
