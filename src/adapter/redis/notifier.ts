/**
 * Listens to the notifications of Redis, on a connection of its own. A lost notification does no harm, because
 * consumers also look for messages by themselves.
 */

import type { Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import { BACKGROUND_TIME } from '../shared/time.ts'
import type { Client } from './connect.ts'
import type { RedisLink } from './link.ts'

type Listener = (news: string) => void

const PING_MS: Millis = 2000
const RETRY_DELAY_MS: Millis = 500

export class RedisNotifier {
  readonly #link: RedisLink
  readonly #listeners = new Map<string, Set<Listener>>()
  #client: Client | undefined
  #isRunning = false
  #isClosed = false

  constructor(link: RedisLink) {
    this.#link = link
  }

  /**
   * Adds a listener. Resolves when the listener hears everything, or when that has failed. Call the returned function
   * to leave.
   */
  async listen(channel: string, listener: Listener): Promise<() => Promise<void>> {
    const listeners = this.#listeners.get(channel) ?? new Set()
    this.#listeners.set(channel, listeners.add(listener))
    if (!this.#isRunning) {
      this.#isRunning = true
      const ready = this.#connect(false)
      void ready.then(() => this.#keep())
      await ready
    } else if (listeners.size === 1) await this.#client?.subscribe(channel).catch(() => undefined)
    return async () => {
      listeners.delete(listener)
      if (listeners.size > 0) return
      this.#listeners.delete(channel)
      await this.#client?.unsubscribe(channel).catch(() => undefined)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#client?.disconnect()
  }

  /** Opens the connection, and opens another one when it breaks. */
  async #keep(): Promise<void> {
    while (!this.#isClosed) {
      const isAlive = await this.#client?.ping().then(
        () => true,
        () => false,
      )
      if (isAlive !== true && !this.#isClosed) await this.#connect(true)
      await pause(BACKGROUND_TIME, isAlive === true ? PING_MS : RETRY_DELAY_MS)
    }
  }

  async #connect(hasFailed: boolean): Promise<void> {
    this.#client?.disconnect()
    this.#client = undefined
    try {
      const client = await this.#link.servers.connect(hasFailed)
      if (this.#isClosed) return client.disconnect()
      client.on('message', (channel: string, news: string) => {
        for (const listener of this.#listeners.get(channel) ?? []) listener(news)
      })
      const channels = [...this.#listeners.keys()]
      if (channels.length > 0) await client.subscribe(...channels)
      this.#client = client
      // Call all listeners, because something may have happened while nobody listened.
      for (const listeners of this.#listeners.values()) for (const listener of listeners) listener('w')
    } catch {
      // Ignore the failure, because the next round tries again.
    }
  }
}
