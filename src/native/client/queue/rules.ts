/** The rules of queues: this driver sends them to the cluster, or reads them from it. */

import { required } from '../../../base/assert.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, NamedQueue, QueueRules } from '../../../contract/contract.ts'
import { placeFrom } from '../../../contract/convention/spread.ts'
import {
  decodeSettingsAnswer,
  encodeConfigure,
  encodeQueueQuery,
  QUEUE_COMMAND,
  QUEUE_QUERY,
  QUEUE_SETTINGS,
} from '../../format/command/queue.ts'
import { ASK, commandVerb } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import { ENDLESS, type Router } from '../route/router.ts'
import { ATTEMPT, isUnanswered, RuleBook, type RuleKind, waitFor } from '../route/rule-book.ts'

/** A queue whose rules all shards have. */
export interface RuledQueue extends NamedQueue {
  readonly rules: QueueRules
}

/** The rules of a queue that this process uses without a definition, as they were read from the cluster. */
interface Learnt {
  /** The queue with these rules; undefined until the cluster has answered. */
  queue: RuledQueue | undefined
  /** When the cluster answered. */
  at: Millis
  done: Promise<void>
  /** The error of the last attempt to read the rules. */
  failure: unknown
  /** The number of calls that wait for the rules. */
  waiting: number
}

const KIND: Omit<RuleKind<QueueRules>, 'read'> = {
  noun: 'queue',
  configure: commandVerb(QUEUE_COMMAND.configure),
  confirm: commandVerb(QUEUE_COMMAND.confirm),
  fields: QUEUE_SETTINGS,
  encode: encodeConfigure,
}
/** How long rules that were read are used, before they are read again because others may have changed them. */
const LEARNT_MS: Millis = 5000
/** The longest time that a call waits to learn whether other definitions limit the queue to one shard. */
const LEARN_MS: Millis = 1000
/** The most queues for which the driver remembers rules that the cluster has told. */
const LEARNT_LIMIT = 1000

function hasRules(queue: NamedQueue): queue is RuledQueue {
  return queue.rules !== undefined
}

export class QueueRuleBook {
  readonly #router: Router
  readonly #book: RuleBook<QueueRules>
  readonly #learnt = new Map<string, Learnt>()
  /** The queues that are limited to one shard, with the time at which that was read. */
  readonly #singles = new Map<string, Millis>()
  /**
   * The queues that have turned out to have one shard, while messages are under way to all shards. These messages come
   * back, and are sent again. Later ones wait for that.
   */
  readonly #redirects = new Map<string, Promise<void>>()

  constructor(router: Router) {
    this.#router = router
    this.#book = new RuleBook(router, { ...KIND, read: (shard, name) => this.#read(shard, name) })
  }

  /** Returns the queue with its rules, if a call can rely on them at once. */
  known(queue: NamedQueue): RuledQueue | undefined {
    return this.#redirects.size > 0 && this.#redirects.has(queue.name) ? undefined : this.#stored(queue)
  }

  #stored(queue: NamedQueue): RuledQueue | undefined {
    if (hasRules(queue)) return this.#book.has(queue.name, queue.rules) ? queue : undefined
    const learnt = this.#learnt.get(queue.name)
    return learnt !== undefined && learnt.waiting === 0 && this.#isFresh(learnt) ? learnt.queue : undefined
  }

  forget(name: string): void {
    this.#book.forget(name)
  }

  /** Sends the rules again to shards that have none, because another client may have deleted the queue. */
  renew(name: string): void {
    this.#book.renew(name)
  }

  /** Whether the queue is limited to one shard, although its definition here does not say so. */
  isSingle(name: string): boolean {
    if (this.#singles.size === 0) return false
    const since = this.#singles.get(name)
    if (since === undefined) return false
    if (this.#router.clock.now() - since >= LEARNT_MS) this.markSingle(name)
    return true
  }

  /** Notes that the queue is limited to one shard, as a shard has said. This holds until the cluster says otherwise. */
  markSingle(name: string): void {
    this.#noteSingle(name)
    this.#learn(name, {}).catch(() => undefined)
  }

  #noteSingle(name: string): void {
    const { clock, scheduler } = this.#router
    const earlier = this.#singles.has(name) ? undefined : this.#router.afterMessages(name)
    this.#singles.set(name, clock.now())
    // The entry stays until the waiting calls were sent, so that no later call overtakes them.
    const done = earlier?.then(() => scheduler.defer(() => this.#redirects.delete(name)))
    if (done !== undefined) this.#redirects.set(name, done)
  }

  /**
   * Returns the queue with its rules, as `prepare` does. It also checks whether other definitions limit the queue to
   * one shard, as of some seconds ago.
   */
  async current(queue: NamedQueue, options: CallOptions): Promise<RuledQueue> {
    const ruled = await this.prepare(queue, options)
    if (hasRules(queue)) this.#book.remind(queue.name)
    return this.placed(ruled, options)
  }

  /** Checks, like `current`, whether a queue that `prepare` has returned is limited to one shard. */
  async placed(ruled: RuledQueue, options: CallOptions): Promise<RuledQueue> {
    if (ruled.rules.single) return ruled
    const learnt = await this.#learn(ruled.name, { ...options, timeout: LEARN_MS }).catch(() => undefined)
    return learnt?.rules.single === true ? { name: ruled.name, rules: { ...ruled.rules, single: true } } : ruled
  }

  /** Makes sure that all shards know the queue's rules. Reads them if the definition has none. */
  async prepare(queue: NamedQueue, options: CallOptions): Promise<RuledQueue> {
    const ruled = this.#stored(queue) ?? (await this.#obtain(queue, options))
    const done = this.#redirects.get(queue.name)
    if (done !== undefined) await waitFor({ done, failure: undefined }, this.#router, options)
    return ruled
  }

  async #obtain(queue: NamedQueue, options: CallOptions): Promise<RuledQueue> {
    if (!hasRules(queue)) return this.#learn(queue.name, options)
    const { name, rules } = queue
    await this.#book.publish(name, rules, options)
    // Forget the rules that were read earlier, because they may be outdated now.
    this.#learnt.delete(name)
    return { name, rules }
  }

  /**
   * Reads the rules of a queue. Calls for one queue share the request, but each waits only as long as its own timeout.
   */
  async #learn(name: string, options: CallOptions): Promise<RuledQueue> {
    const present = this.#learnt.get(name)
    const learnt = present !== undefined && this.#isFresh(present) ? present : this.#ask(name)
    if (learnt.queue !== undefined && learnt.waiting === 0) return learnt.queue
    learnt.waiting++
    try {
      await waitFor(learnt, this.#router, options)
    } finally {
      // Count this call as waiting until it was sent, so that no later call overtakes it.
      this.#router.scheduler.defer(() => {
        learnt.waiting--
      })
    }
    return required(learnt.queue, 'the rules that were asked for')
  }

  #isFresh({ at }: Learnt): boolean {
    return this.#router.clock.now() - at < LEARNT_MS
  }

  #ask(name: string): Learnt {
    const learnt: Learnt = { queue: undefined, at: Infinity, waiting: 0, failure: undefined, done: Promise.resolve() }
    learnt.done = this.#fetch(name, learnt)
    learnt.done.catch(() => {
      if (this.#learnt.get(name) === learnt) this.#learnt.delete(name)
    })
    this.#learnt.delete(name)
    this.#learnt.set(name, learnt)
    const [oldest] = this.#learnt.keys()
    if (this.#learnt.size > LEARNT_LIMIT && oldest !== undefined) {
      this.#learnt.delete(oldest)
      this.#singles.delete(oldest)
    }
    return learnt
  }

  async #read(shard: number, name: string): Promise<QueueRules> {
    const value = this.#router.bodies.write((writer) => encodeQueueQuery(writer, QUEUE_QUERY.settings, name))
    return decodeSettingsAnswer(await this.#router.submit(new Operation(ASK, { shard, value }), ATTEMPT))
  }

  async #fetch(name: string, learnt: Learnt): Promise<void> {
    const { length } = await this.#router.whenReady(ENDLESS)
    while (learnt.queue === undefined) {
      const shard = placeFrom(this.#router.shardOf(name, ''), length, (each) => this.#router.isDown(each))
      try {
        learnt.queue = { name, rules: await this.#read(shard, name) }
      } catch (error) {
        if (learnt.waiting === 0 || !isUnanswered(error)) throw error
        learnt.failure = error
      }
    }
    learnt.at = this.#router.clock.now()
    if (learnt.queue.rules.single) this.#noteSingle(name)
    else this.#singles.delete(name)
  }
}
