/** The queue or topic that a conformance case has for itself, and the helpers that such cases share. */

import type { Millis } from '../../base/time.ts'
import type {
  Delivery,
  Effect,
  NamedQueue,
  NamedTopic,
  OutgoingMessage,
  Published,
  QueueRules,
  RecordBatch,
  SubscribeOptions,
  TopicRules,
} from '../../contract/contract.ts'
import { requireFacet } from '../../contract/middleware/complete.ts'
import { DEFAULT_QUEUE_RULES } from '../../contract/model/rules.ts'
import {
  bytes,
  type Case,
  type CaseContext,
  ConformanceError,
  casesIn,
  check,
  checkEqual,
  limitOf,
  type Runs,
} from './case.ts'

/** The lease of messages in these cases. It is short, because a suite on the real clock waits until leases expire. */
export const LEASE_MS: Millis = 1000

const NO_LIMIT = Number.POSITIVE_INFINITY

const QUEUE_RULES: QueueRules = { ...DEFAULT_QUEUE_RULES, maxAttempts: 3, deadKeepMs: 86_400_000, single: true }

export const MESSAGE: OutgoingMessage = {
  key: '',
  payload: bytes('payload'),
  headers: {},
  delay: 0,
  ttl: NO_LIMIT,
  priority: 0,
  deduplication: undefined,
}

class Scene implements CaseContext {
  readonly driver: CaseContext['driver']
  readonly name: string
  readonly connect: CaseContext['connect']
  readonly sleep: CaseContext['sleep']
  readonly slack: CaseContext['slack']
  readonly needs: CaseContext['needs']

  constructor(context: CaseContext) {
    this.driver = context.driver
    this.name = context.name
    this.connect = context.connect
    this.sleep = context.sleep
    this.slack = context.slack
    this.needs = context.needs
  }
}

/** A case's own queue: sends texts to it and receives them. */
export class QueueScene extends Scene {
  readonly queue: NamedQueue

  constructor(context: CaseContext, rules: Partial<QueueRules> = {}) {
    super(context)
    this.queue = { name: context.name, rules: { ...QUEUE_RULES, ...rules } }
  }

  async send(text: string, message: Partial<OutgoingMessage> = {}): Promise<string> {
    return (await this.driver.queues.send(this.queue, { ...MESSAGE, payload: bytes(text), ...message }, {})).id
  }

  consume(credit = 1, consumer = 'consumer'): AsyncIterator<Delivery> {
    return this.driver.queues.consume(this.queue, { consumer, credit })[Symbol.asyncIterator]()
  }

  /** Returns the next `count` messages of a consumer. Rejects when a message takes longer than `timeout`. */
  async take(consumer: AsyncIterator<Delivery>, count: number, timeout: Millis = 5000): Promise<Delivery[]> {
    const taken: Delivery[] = []
    while (taken.length < count) {
      const next = await Promise.race([consumer.next(), this.sleep(limitOf(this, timeout))])
      if (next === undefined) throw new ConformanceError(`wanted ${count} messages, found ${texts(taken).join(' ')}`)
      check(next.done !== true, 'a consumer must not end before its `return` is called')
      taken.push(next.value)
    }
    return taken
  }

  /** Checks that `drain` finds exactly these texts. */
  async checkDrained(wanted: readonly string[], what: string, timeout: Millis = 300): Promise<void> {
    checkEqual(await this.drain(timeout, wanted.length), wanted, what)
  }

  /**
   * Receives and acknowledges messages until none comes for `timeout`. Returns their texts.
   *
   * @param expected how many messages must come; a slow machine gets more time for them
   */
  async drain(timeout: Millis = 300, expected = 0): Promise<string[]> {
    const consumer = this.consume()
    const drained: string[] = []
    for (;;) {
      const wait = drained.length < expected ? limitOf(this, timeout) : timeout
      const next = await Promise.race([consumer.next(), this.sleep(wait)])
      if (next === undefined || next.done === true) break
      drained.push(...texts([next.value]))
      await next.value.acknowledge({})
    }
    await consumer.return?.()
    return drained
  }
}

export function queueCases(runs: Runs<QueueScene>): readonly Case[] {
  return casesIn((context) => new QueueScene(context), runs)
}

/** Commits the effects of a transaction. An engine without the facet `transactions` need not be able to. */
export function commit({ driver, needs }: CaseContext, message: Delivery, effects: readonly Effect[]): Promise<void> {
  needs('queues.effects')
  if (message.commit === undefined) requireFacet(driver, 'transactions')
  check(message.commit !== undefined, 'an engine with `transactions` or `flows` must have `commit` of deliveries')
  return message.commit(effects, {})
}

export function texts(delivered: readonly { readonly payload: Uint8Array }[]): string[] {
  return delivered.map(({ payload }) => new TextDecoder().decode(payload))
}

/** Returns the first item. Throws when there is none. */
export function only<Item>(items: readonly Item[]): Item {
  const [item] = items
  if (item === undefined) throw new ConformanceError('wanted an item, found none')
  return item
}

/** Waits up to 5 s, and longer with `slack`, until `holds` returns true. */
export async function eventually(
  context: Pick<CaseContext, 'sleep' | 'slack'>,
  what: string,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  const limit = limitOf(context, 5000)
  for (let waited = 0; waited < limit; waited += 50) {
    if (await holds()) return
    await context.sleep(50)
  }
  throw new ConformanceError(`not true after ${limit / 1000} s: ${what}`)
}

const TOPIC_RULES: TopicRules = {
  partitions: 1,
  keepMs: NO_LIMIT,
  keepBytes: NO_LIMIT,
  keepCount: NO_LIMIT,
  compact: false,
}

/** A case's own topic: publishes texts to it and reads them. */
export class TopicScene extends Scene {
  readonly topic: NamedTopic

  constructor(context: CaseContext, rules: Partial<TopicRules> = {}) {
    super(context)
    this.topic = { name: context.name, rules: { ...TOPIC_RULES, ...rules } }
  }

  publish(text: string, key = ''): Promise<Published> {
    return this.driver.topics.publish(this.topic, { key, payload: bytes(text), headers: { h: '1' } }, {})
  }

  async publishAll(...all: string[]): Promise<void> {
    for (const text of all) await this.publish(text, 'k')
  }

  subscribe(options: Partial<SubscribeOptions> = {}): AsyncIterator<RecordBatch> {
    return this.driver.topics.subscribe(this.topic, { batch: 100, ...options })[Symbol.asyncIterator]()
  }

  next(batches: AsyncIterator<RecordBatch>): Promise<RecordBatch> {
    return this.arrival(batches.next())
  }

  /** Waits for a batch that was requested earlier. The time limit begins now. */
  async arrival(requested: Promise<IteratorResult<RecordBatch>>): Promise<RecordBatch> {
    const next = await Promise.race([requested, this.sleep(limitOf(this, 5000))])
    if (next === undefined || next.done === true) throw new ConformanceError('wanted a batch, found none')
    return next.value
  }

  /** Reads batches until at least `count` records have come. Returns their texts. */
  async read(batches: AsyncIterator<RecordBatch>, count: number): Promise<string[]> {
    const read: string[] = []
    while (read.length < count) read.push(...texts((await this.next(batches)).records))
    return read
  }
}

export function topicCases(runs: Runs<TopicScene>): readonly Case[] {
  return casesIn((context) => new TopicScene(context), runs)
}
