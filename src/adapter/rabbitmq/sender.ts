/** Sends messages to queues or partitions of RabbitMQ, and creates those that are missing. */

import { setTimeout as sleep } from 'node:timers/promises'
import { isTroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { Backlog } from '../shared/backlog.ts'
import { type Calls, orAborted } from '../shared/calls.ts'
import type { Link } from './link.ts'
import type { Places } from './places.ts'
import type { Address, Letter, Publisher } from './publisher.ts'

/**
 * How long to wait before a deleted queue is created again. RabbitMQ tells its consumers of the deletion only if the
 * queue is not created again within about 30 ms.
 */
const DELETION_MS: Millis = 100
/** The pause after a connection has ended while it created a place. */
const PAUSE_MS: Millis = 100

export interface PostParts {
  readonly link: Link
  readonly publisher: Pick<Publisher, 'send'>
  readonly backlog: Backlog
  readonly calls: Calls
}

export class Post<Place> {
  readonly #parts: PostParts
  readonly #places: Places<Place>

  constructor(parts: PostParts, places: Places<Place>) {
    this.#parts = parts
    this.#places = places
  }

  addressOf(place: Place): Address {
    return this.#places.addressOf(place)
  }

  /**
   * Sends a message. Resolves when a majority of the nodes has the message. Its envelope must have the address of the
   * place.
   */
  send(place: Place, letter: Letter, options: CallOptions): Promise<void> {
    if (!this.#places.isReady(place)) return this.#createAndSend(place, letter, options)
    const { publisher, backlog } = this.#parts
    return publisher.send(letter, options, async (left) => {
      this.#places.forget()
      await backlog.during(letter.body, () => sleep(DELETION_MS))
      await this.#createAndSend(place, letter, { ...options, timeout: Math.max(0, left - DELETION_MS) })
    })
  }

  async #createAndSend(place: Place, letter: Letter, options: CallOptions): Promise<void> {
    const { backlog, calls } = this.#parts
    const { timeout = DEFAULT_TIMEOUT_MS } = options
    const { routingKey } = letter.envelope
    const end = performance.now() + timeout
    const create = (signal: AbortSignal): Promise<void> => orAborted(this.#create(place, signal), signal)
    const late = `RabbitMQ did not create '${routingKey}' in time: check that it runs`
    await backlog.during(letter.body, () => calls.run(options, create, late))
    await this.send(place, letter, { ...options, timeout: Math.max(0, end - performance.now()) })
  }

  /** Creates a place, also through outages: nothing has been sent yet, and a repetition does no harm. */
  async #create(place: Place, signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        await this.#places.create(await this.#parts.link.lasting(signal), place)
        return
      } catch (error) {
        if (signal.aborted || isTroupeError(error)) throw error
      }
      await sleep(PAUSE_MS, undefined, { signal }).catch(() => undefined)
    }
  }
}
