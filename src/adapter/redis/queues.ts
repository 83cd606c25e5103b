/** Provides the facet of queues in Redis. */

import { createHash } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import { encodeHeaders } from '../../base/binary/headers.ts'
import { RecentNames } from '../../base/collection/recent-names.ts'
import { TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type {
  CallOptions,
  ConsumeOptions,
  Delivery,
  NamedQueue,
  OutgoingMessage,
  Queues,
  Sent,
} from '../../contract/contract.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { Consumers } from '../shared/queue/consumers.ts'
import { REAL_TIME } from '../shared/time.ts'
import { warnOfChanges } from '../shared/warning.ts'
import { RedisConsumer } from './consumer.ts'
import type { Argument } from './link.ts'
import { packBody } from './packing.ts'
import type { RedisParts } from './parts.ts'
import { type QueueScripts, queueRulesText } from './queue-calls.ts'
import { numberOf, type Reply, textOf } from './reply.ts'

/** How often a sender looks whether a full queue has room. */
const ROOM_MS: Millis = 100
/** A sender that waits for room makes its last attempt at least so long before a long timeout. */
const LAST_ATTEMPT_MS: Millis = 1000

export class RedisQueues implements Queues {
  readonly #parts: RedisParts
  readonly #scripts: QueueScripts
  readonly #consumers = new Consumers()
  /** The queues that this program has added to the list of all queues. */
  readonly #listed = new RecentNames<true>()
  readonly #known = new KnownRules()

  constructor(parts: RedisParts, scripts: QueueScripts) {
    this.#parts = parts
    this.#scripts = scripts
  }

  async send(queue: NamedQueue, message: OutgoingMessage, options: CallOptions): Promise<Sent> {
    this.#parts.settings.refuseLoss()
    const given = argumentsOf(message)
    const { timeout = DEFAULT_TIMEOUT_MS } = options
    const end = performance.now() + timeout
    const isKnown = !this.#isNew(queue) && this.#listed.get(queue.name) !== undefined
    const reply = isKnown ? await this.#scripts.send(queue, given, options) : []
    if (textOf(reply[0]) !== '' && numberOf(reply[2]) !== 1) return this.#sentOf(reply)
    const left = { ...options, timeout: Math.max(0, end - performance.now()) }
    return this.#parts.link.calls.run(left, async (signal) => {
      if (!isKnown) await this.#learn(queue, signal)
      const lastAttemptAt = end - Math.min(LAST_ATTEMPT_MS, timeout / 3)
      return this.#sendSlowly(queue, given, reply, { signal, lastAttemptAt })
    })
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivery> {
    return this.#consumers.consume(queue.name, options, async (feed) => {
      if (this.#isNew(queue)) await this.#learn(queue, feed.signal)
      await new RedisConsumer(this.#scripts, queue, options.consumer).run(feed, this.#parts.notifier)
    })
  }

  close(): Promise<void> {
    return this.#consumers.close()
  }

  /**
   * Sends the first message of a queue, or waits until a full queue has room.
   *
   * @param first the reply of Redis to the first attempt; empty if there was none
   */
  async #sendSlowly(
    queue: NamedQueue,
    given: readonly Argument[],
    first: readonly Reply[],
    { signal, lastAttemptAt }: { readonly signal: AbortSignal; readonly lastAttemptAt: Millis },
  ): Promise<Sent> {
    const call = { signal, timeout: Number.POSITIVE_INFINITY }
    for (let reply = first; ; reply = await this.#scripts.send(queue, given, call)) {
      if (textOf(reply[0]) !== '') {
        if (numberOf(reply[2]) === 1 || this.#listed.get(queue.name) === undefined) await this.#list(queue.name, signal)
        return this.#sentOf(reply)
      }
      if (reply.length === 0) continue
      if (queue.rules?.overflow !== 'block') {
        throw new TroupeError('FULL', `queue '${queue.name}' is full: send more slowly, or add workers`)
      }
      // Begin no attempt shortly before the timeout: its outcome would be unknown, although the queue was only full.
      do await pause(REAL_TIME, ROOM_MS, signal)
      while (performance.now() > lastAttemptAt)
    }
  }

  #sentOf([id, isDuplicate]: readonly Reply[]): Sent {
    return { id: textOf(id), isDuplicate: numberOf(isDuplicate) === 1, receipt: this.#parts.receipt() }
  }

  #isNew({ name, rules }: NamedQueue): boolean {
    return rules !== undefined && this.#known.isNew(name, rules)
  }

  /** Warns if this program is about to replace the rules that another definition has set. */
  async #learn({ name, rules }: NamedQueue, signal: AbortSignal): Promise<void> {
    const key = `${this.#parts.names.queue(name)}:meta`
    const reply = await this.#parts.link.command(key, (client) => client.hget(key, 'rules'), signal)
    const before = reply === null ? undefined : JSON.parse(textOf(reply))
    if (rules !== undefined) warnOfChanges(`queue '${name}'`, before, JSON.parse(queueRulesText(rules)))
  }

  async #list(queue: string, signal: AbortSignal): Promise<void> {
    await this.#parts.link.command(
      this.#parts.names.queues,
      (client) => client.sadd(this.#parts.names.queues, queue),
      signal,
    )
    this.#listed.set(queue, true)
  }
}

/** Returns the arguments of the script `send` for a message. */
function argumentsOf({ key, headers, payload, delay, ttl, priority, deduplication }: OutgoingMessage): Argument[] {
  const isPlain = delay === 0 && ttl === Number.POSITIVE_INFINITY && priority === 0 && deduplication === undefined
  if (isPlain && key === '') return [packBody(encodeHeaders(headers), payload)]
  const content = [laneOf(key), key, encodeHeaders(headers), payload]
  if (isPlain) return content
  return [
    ...content,
    Math.max(0, Math.ceil(typeof delay === 'number' ? delay : delay.at - Date.now())),
    ttl === Number.POSITIVE_INFINITY ? '' : Math.ceil(ttl),
    priority,
    deduplication?.id ?? '',
    deduplication?.mode ?? '',
    deduplication?.window ?? 0,
    deduplication?.maxDelay ?? '',
  ]
}

/**
 * Returns the name of the lane in which the messages of a key wait. The name has a fixed length, so that no lane begins
 * with another one.
 */
function laneOf(key: string): string {
  return key === '' ? '' : `k${createHash('sha1').update(key).digest('hex')}`
}
