/** Sends messages to queues or partitions of RabbitMQ, and creates those that are missing. */

import { performance } from 'node:perf_hooks'
import type { Channel } from 'rabbitmq-client'
import { isTroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { orAborted, pause } from '../../call/pause.ts'
import { type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { Backlog } from '../shared/backlog.ts'
import type { Calls } from '../shared/calls.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { RabbitmqLink, RabbitmqSession } from './link.ts'
import type { Address, Letter, RabbitmqPublisher } from './publisher.ts'
import { requestError } from './refusal.ts'

/**
 * How long to wait before a deleted queue is created again. RabbitMQ tells its consumers of the deletion only if the
 * queue is not created again within about 30 ms.
 */
const DELETION_MS: Millis = 100
/** A refusal ends a creation. Any other error means that the connection has ended. */
const RETRY: RetryPolicy = { firstMs: 100, longestMs: 100, isTransient: (error) => !isTroupeError(error) }

/** Finds the address of queues or partitions, and creates those that are missing. */
export interface Topology<Target> {
  addressOf(target: Target): Address
  /** Whether this process has declared the queue or stream. */
  isReady(target: Target): boolean
  create(session: RabbitmqSession, target: Target): Promise<void>
  /** Called when something turns out to be gone. Then everything is created anew when it is needed. */
  forget(): void
}

/** Runs requests in a channel of their own, because RabbitMQ closes the channel of a refused request. */
export async function inChannel(
  session: RabbitmqSession,
  what: string,
  run: (channel: Channel) => Promise<void>,
): Promise<true> {
  const channel = await session.channel()
  try {
    await run(channel)
    return true
  } catch (error) {
    throw requestError(error, what) ?? error
  } finally {
    void channel.close()
  }
}

export interface SenderParts {
  readonly link: RabbitmqLink
  readonly publisher: Pick<RabbitmqPublisher, 'send'>
  readonly backlog: Backlog
  readonly calls: Calls
}

export class Sender<Target> {
  readonly #parts: SenderParts
  readonly #topology: Topology<Target>

  constructor(parts: SenderParts, topology: Topology<Target>) {
    this.#parts = parts
    this.#topology = topology
  }

  addressOf(target: Target): Address {
    return this.#topology.addressOf(target)
  }

  /**
   * Sends a message. Resolves when a majority of the nodes has the message. Its envelope must have the address of the
   * target.
   */
  send(target: Target, letter: Letter, options: CallOptions): Promise<void> {
    if (!this.#topology.isReady(target)) return this.#createAndSend(target, letter, options)
    const { publisher, backlog } = this.#parts
    return publisher.send(letter, options, async (left) => {
      this.#topology.forget()
      await backlog.during(letter.body, () => pause(REAL_TIME, DELETION_MS))
      await this.#createAndSend(target, letter, { ...options, timeout: Math.max(0, left - DELETION_MS) })
    })
  }

  async #createAndSend(target: Target, letter: Letter, options: CallOptions): Promise<void> {
    const { backlog, calls } = this.#parts
    const { timeout = DEFAULT_TIMEOUT_MS } = options
    const { routingKey } = letter.envelope
    const end = performance.now() + timeout
    const create = (signal: AbortSignal): Promise<void> => orAborted(this.#create(target, signal), signal)
    const late = `RabbitMQ did not create '${routingKey}' in time: check that it runs`
    await backlog.during(letter.body, () => calls.run(options, create, late))
    await this.send(target, letter, { ...options, timeout: Math.max(0, end - performance.now()) })
  }

  /** Creates a queue or stream, also through outages: nothing has been sent yet, and a repetition does no harm. */
  #create(target: Target, signal: AbortSignal): Promise<void> {
    return retry(REAL_TIME, RETRY, signal, async () =>
      this.#topology.create(await this.#parts.link.lasting(signal), target),
    )
  }
}
