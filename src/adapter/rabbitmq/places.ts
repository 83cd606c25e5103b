/** Creates places for messages, such as queues, at their first use, and again if they are gone. */

import type { Channel } from 'rabbitmq-client'
import { RecentNames } from '../../base/collection/recent-names.ts'
import type { Session } from './link.ts'
import type { Address } from './publisher.ts'
import { requestError } from './refusal.ts'

/** Finds the address of queues or partitions, and creates those that are missing. */
export interface Places<Place> {
  addressOf(place: Place): Address
  /** Whether this process has created the place. */
  isReady(place: Place): boolean
  create(session: Session, place: Place): Promise<void>
  /** Called when something turns out to be gone. Then everything is created anew when it is needed. */
  forget(): void
}

/** Remembers what this process has created. */
export class Creations {
  readonly #ready = new RecentNames<true>()
  readonly #pending = new Map<string, Promise<void>>()

  has(name: string): boolean {
    return this.#ready.get(name) === true
  }

  forget(): void {
    this.#ready.clear()
  }

  /** Creates something unless this process has done it before. Several callers wait for one creation. */
  once(name: string, create: () => Promise<void>): Promise<void> {
    if (this.has(name)) return Promise.resolve()
    const pending = this.#pending.get(name)
    if (pending !== undefined) return pending
    const creating = create()
      .then(() => this.#ready.set(name, true))
      .finally(() => this.#pending.delete(name))
    this.#pending.set(name, creating)
    return creating
  }
}

/** Runs requests in a channel of their own, because RabbitMQ closes the channel of a refused request. */
export async function inChannel(
  session: Session,
  what: string,
  run: (channel: Channel) => Promise<void>,
): Promise<void> {
  const channel = await session.channel()
  try {
    await run(channel)
  } catch (error) {
    throw requestError(error, what) ?? error
  } finally {
    void channel.close()
  }
}
