/** Runs the scripts of queues in Redis. */

import type { CallOptions, NamedQueue, QueueRules } from '../../contract/contract.ts'
import { DEFAULT_QUEUE_RULES } from '../../contract/model/rules.ts'
import type { RedisBatches } from './batches.ts'
import type { Argument, Executed, RedisLink } from './link.ts'
import type { RedisKeys } from './names.ts'
import { type QueueScript, queueScripts } from './queue-script.ts'
import { listOf, type Reply } from './reply.ts'
import type { Script } from './script.ts'

/** Writes the rules of a queue that the scripts know. */
export const queueRulesText: (rules: QueueRules | undefined) => string = rulesWriter((rules: QueueRules) => {
  const { order, maxAttempts, leaseMs, limit, overflow, concurrency, rate, ratePeriodMs, deadKeepMs, attemptMs } = rules
  const limits = { limit, overflow, concurrency, rate, ratePeriodMs, deadKeepMs, attemptMs, omitted: rules.omitted }
  return { order, maxAttempts, leaseMs, ...limits }
})

export const QUEUE_SCRIPTS: Readonly<Record<QueueScript, Script>> = queueScripts(queueRulesText(DEFAULT_QUEUE_RULES))

export class QueueScripts {
  readonly #link: RedisLink
  readonly #names: RedisKeys
  readonly #batches: RedisBatches

  constructor(link: RedisLink, names: RedisKeys, batches: RedisBatches) {
    this.#link = link
    this.#names = names
    this.#batches = batches
  }

  /** Returns the channel on which Redis notifies the consumers of a queue. */
  channelOf(queue: string): string {
    return `${this.#names.queue(queue)}:bell`
  }

  /** Runs a script that does no harm if Redis executes it twice. */
  async run(
    name: Exclude<QueueScript, 'send' | 'settle'>,
    queue: NamedQueue,
    given: readonly Argument[],
    options: CallOptions,
  ): Promise<Reply> {
    const args = [queueRulesText(queue.rules), ...given]
    return await this.#link.calls.run(options, (signal) =>
      this.#link.script(QUEUE_SCRIPTS[name], this.#names.queue(queue.name), args, signal),
    )
  }

  async send(queue: NamedQueue, given: readonly Argument[], options: CallOptions): Promise<readonly Reply[]> {
    const [script, key, first] = [QUEUE_SCRIPTS.send, this.#names.queue(queue.name), queueRulesText(queue.rules)]
    const { reply } = await this.#batches.run({ script, key, first, isRepeatable: false }, given, options)
    return Buffer.isBuffer(reply) ? [reply] : listOf(reply)
  }

  settle(queue: string, given: readonly Argument[], isRepeatable: boolean, options: CallOptions): Promise<Executed> {
    const shared = { script: QUEUE_SCRIPTS.settle, key: this.#names.queue(queue), first: '', isRepeatable }
    return this.#batches.run(shared, given, options)
  }
}

/** Returns a function that writes rules as Redis keeps them: in JSON, without those that set no limit. */
export function rulesWriter<Rules extends object>(
  choose: (rules: Rules) => object,
): (rules: Rules | undefined) => string {
  const texts = new WeakMap<Rules, string>()
  return (rules) => {
    if (rules === undefined) return ''
    const known = texts.get(rules)
    if (known !== undefined) return known
    const finite = Object.entries(choose(rules)).filter(([, value]) => value !== Number.POSITIVE_INFINITY)
    const text = JSON.stringify(Object.fromEntries(finite))
    texts.set(rules, text)
    return text
  }
}
