/** Sends the messages of one outbox on to their engine, and removes each when that engine has it. */

import { required } from '../../base/assert.ts'
import { type Pauses, pauseLength, withJitter } from '../../base/backoff.ts'
import { setNewest } from '../../base/collection/set-newest.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { isOutage, retryDelay } from '../../call/retry.ts'
import type { Delivery, NamedQueue } from '../../contract/contract.ts'
import { NAMESPACE_MARK } from '../../contract/convention/namespace.ts'
import { outboxOf, RELAY_TIMEOUT_MS, unpack } from '../../contract/convention/outbox.ts'
import type { Outboxes } from '../../contract/middleware/outboxes.ts'
import { redactFailure } from '../../telemetry/log/redact.ts'
import { waitAtMost } from '../data/waiting.ts'
import { encodeFailure } from '../message/failure-record.ts'
import type { TroupeParts } from './parts.ts'

/** The most messages that a program relays at once. They have different keys, or none, and share batches. */
const CREDIT = 256
/** The pause before a message goes back to the outbox while its engine is away. */
const OUTAGE_MS: Millis = 500
/** The pauses between the attempts of a message that its engine refuses. */
const REFUSED: Pauses = { firstMs: 500, longestMs: 15_000 }
/** How long a problem counts after the next attempt should have ended. Another program may have made that attempt. */
const LINGER_MS: Millis = 2000
const MOST_PROBLEMS = 100
const WARNING_MS: Millis = 60_000
const DRAIN_POLL_MS: Millis = 50
/** Stands for all messages among the problems. */
const ALL = ''

type RelayPorts = Pick<TroupeParts, 'clock' | 'scheduler' | 'random' | 'log' | 'namespace'>

export class Relay {
  readonly #outboxes: Outboxes
  readonly #target: string
  readonly #ports: RelayPorts
  readonly #queue: NamedQueue
  readonly #draining = new AbortController()
  readonly #ending = new AbortController()
  readonly #running = new Set<Promise<void>>()
  /** The latest failures, by the ids of refused messages. */
  readonly #problems = new Map<string, { readonly error: TroupeError; readonly until: Millis }>()
  #warnsAt: Millis = Number.NEGATIVE_INFINITY

  /** @param target the name of the engine to which the outbox leads */
  constructor(outboxes: Outboxes, target: string, ports: RelayPorts) {
    const { namespace = '' } = ports
    this.#outboxes = outboxes
    this.#target = target
    this.#ports = ports
    this.#queue = outboxOf(target, namespace === '' || namespace === '*' ? '' : namespace + NAMESPACE_MARK)
    void this.#run()
  }

  /** The reason why messages stay in the outbox; undefined if this program knows none. */
  get problem(): TroupeError | undefined {
    const now = this.#ports.clock.now()
    return [...this.#problems.values()].find(({ until }) => now < until)?.error
  }

  /** Whether the latest attempts have failed because an engine is away. */
  get #isDown(): boolean {
    return this.#ports.clock.now() < (this.#problems.get(ALL)?.until ?? Number.NEGATIVE_INFINITY)
  }

  /** Relays the messages that were committed until now, finishes those that it has, and ends. Never rejects. */
  async drain(timeout: Millis): Promise<void> {
    if (this.#ending.signal.aborted) return
    const finish = async (): Promise<void> => {
      if (this.#outboxes.isUsed) await this.#caughtUp().catch(() => undefined)
      this.#draining.abort()
      while (this.#running.size > 0 && !this.#isDown) await Promise.race(this.#running)
    }
    await waitAtMost(this.#ports, timeout, finish())
    this.#draining.abort()
    this.#ending.abort()
  }

  /** Resolves when the messages that were committed until now are in their engine, or cannot get there. */
  async catchUp(): Promise<void> {
    await this.#caughtUp()
    await Promise.all(this.#running)
  }

  /** Other programs may fill the outbox for ever, so only messages from before this call count. */
  async #caughtUp(): Promise<void> {
    const { clock } = this.#ports
    const { signal } = this.#ending
    const began = clock.now()
    // Look twice, because the last message may be on its way to this program.
    for (let clearLooks = 0; clearLooks < 2 && !signal.aborted && !this.#isDown;) {
      const stats = await this.#outboxes.host.queueAdmin?.stats(this.#queue.name, { signal })
      if (stats === undefined || stats.isPaused || stats.waiting + stats.leased === 0) return
      // Messages behind a refused one would wait in vain.
      if (stats.leased === 0 && this.problem !== undefined) return
      clearLooks = stats.waiting === 0 || stats.oldestWaitingMs < clock.now() - began ? clearLooks + 1 : 0
      await pauseUnlessAborted(this.#ports, DRAIN_POLL_MS, signal)
    }
  }

  /** Takes messages until the relay ends, through outages and denials of the engine that keeps the outbox. */
  async #run(): Promise<void> {
    const { signal } = this.#ending
    const options = { consumer: 'relay', credit: CREDIT, signal, draining: this.#draining.signal }
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        for await (const delivery of this.#outboxes.host.queues.consume(this.#queue, options)) {
          failures = 0
          const running: Promise<void> = this.#relay(delivery).finally(() => this.#running.delete(running))
          this.#running.add(running)
        }
      } catch (error) {
        if (signal.aborted || isTroupeError(error, 'CLOSED')) return
        this.#note(ALL, 'cannot be read', error, pauseLength(REFUSED, failures))
      }
      await pauseUnlessAborted(this.#ports, retryDelay(this.#ports, failures, REFUSED), signal)
    }
  }

  /** Makes one attempt. If a settlement fails, the message comes again when its lease is over. */
  async #relay(delivery: Delivery): Promise<void> {
    const began = this.#ports.clock.now()
    try {
      await this.#send(delivery)
    } catch (error) {
      if (this.#ending.signal.aborted) return
      return this.#putBack(delivery, error, this.#ports.clock.now() - began).catch(() => undefined)
    }
    this.#problems.delete(ALL)
    this.#problems.delete(delivery.id)
    await delivery.acknowledge({}).catch(() => undefined)
  }

  async #send(delivery: Delivery): Promise<void> {
    const effect = unpack(delivery, Math.max(0, this.#ports.clock.wallTime() - delivery.sentAt))
    const { queues, topics } = this.#outboxes.destinationOf(this.#target, effect)
    const options = { timeout: RELAY_TIMEOUT_MS }
    const sent =
      effect.type === 'send'
        ? queues?.send(effect.queue, effect.message, options)
        : topics?.publish(effect.topic, { key: effect.key, payload: effect.payload, headers: effect.headers }, options)
    await required(sent, 'the facet of a destination')
  }

  /**
   * During an outage, a message keeps its place for a while, so that the relay does not churn through the outbox. A
   * refused message makes room at once, and holds up only its key.
   */
  async #putBack(delivery: Delivery, error: unknown, tookMs: Millis): Promise<void> {
    if (isOutage(error) || isTroupeError(error, 'UNAUTHENTICATED', 'CLOSED')) {
      this.#note(ALL, `cannot send to '${this.#target}'`, error, tookMs + OUTAGE_MS)
      await pauseUnlessAborted(this.#ports, withJitter(OUTAGE_MS, this.#ports.random), this.#draining.signal)
      return delivery.release({})
    }
    const delay = pauseLength(REFUSED, delivery.attempt - 1)
    this.#note(delivery.id, `has the message ${delivery.id}, which '${this.#target}' refuses`, error, tookMs + delay)
    return delivery.retry(delay, encodeFailure(error), {})
  }

  /** @param againMs the time until the next attempt may fail */
  #note(id: string, what: string, cause: unknown, againMs: Millis): void {
    const { clock, log } = this.#ports
    const code = isTroupeError(cause) ? cause.code : 'INTERNAL'
    const message = `the outbox '${this.#queue.name}' ${what}. It keeps its messages, and tries again: ${log?.explain(cause) ?? redactFailure(cause)}`
    const problem = { error: new TroupeError(code, message, { cause }), until: clock.now() + againMs + LINGER_MS }
    setNewest(this.#problems, id, problem, MOST_PROBLEMS)
    if (clock.now() < this.#warnsAt) return
    this.#warnsAt = clock.now() + WARNING_MS
    log?.add({ level: 'warn', module: 'outbox', code, message })
  }
}
