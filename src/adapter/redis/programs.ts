/** Runs the programs of queues in Redis. */

import type { CallOptions, NamedQueue, QueueRules } from '../../contract/contract.ts'
import { DEFAULT_QUEUE_RULES } from '../../contract/model/rules.ts'
import type { Turns } from './batches.ts'
import type { Argument, Executed, RedisLink, Reply } from './link.ts'
import type { Names } from './names.ts'
import { type QueueProgram, queuePrograms } from './queue-script.ts'
import { listOf } from './reply.ts'
import type { Program } from './script.ts'

export const QUEUE_PROGRAMS: Readonly<Record<QueueProgram, Program>> = queuePrograms(rulesText(DEFAULT_QUEUE_RULES))

export class Programs {
  readonly defaults: QueueRules = DEFAULT_QUEUE_RULES
  readonly #link: RedisLink
  readonly #names: Names
  readonly #turns: Turns
  readonly #texts = new WeakMap<QueueRules, string>()

  constructor(link: RedisLink, names: Names, turns: Turns) {
    this.#link = link
    this.#names = names
    this.#turns = turns
  }

  /** Returns the channel on which Redis notifies the consumers of a queue. */
  bellOf(queue: string): string {
    return `${this.#names.queue(queue)}:bell`
  }

  /** Runs a program that does no harm if Redis executes it twice. */
  async run(
    name: Exclude<QueueProgram, 'send' | 'settle'>,
    queue: NamedQueue,
    given: readonly Argument[],
    options: CallOptions,
  ): Promise<Reply> {
    const args = [this.#textOf(queue.rules), ...given]
    const executed = await this.#link.run(options, (signal) =>
      this.#link.program(QUEUE_PROGRAMS[name], this.#names.queue(queue.name), args, { signal, isRepeatable: true }),
    )
    return executed.reply
  }

  async send(queue: NamedQueue, given: readonly Argument[], options: CallOptions): Promise<readonly Reply[]> {
    const [program, key, first] = [QUEUE_PROGRAMS.send, this.#names.queue(queue.name), this.#textOf(queue.rules)]
    const { reply } = await this.#turns.run({ program, key, first, isRepeatable: false }, given, options)
    return Buffer.isBuffer(reply) ? [reply] : listOf(reply)
  }

  settle(queue: string, given: readonly Argument[], isRepeatable: boolean, options: CallOptions): Promise<Executed> {
    const shared = { program: QUEUE_PROGRAMS.settle, key: this.#names.queue(queue), first: '', isRepeatable }
    return this.#turns.run(shared, given, options)
  }

  #textOf(rules: QueueRules | undefined): string {
    if (rules === undefined) return ''
    const known = this.#texts.get(rules)
    if (known !== undefined) return known
    const text = rulesText(rules)
    this.#texts.set(rules, text)
    return text
  }
}

/** Writes the rules of a queue that the programs know. Rules without a limit are left out. */
export function rulesText(rules: QueueRules): string {
  const { order, maxAttempts, leaseMs, limit, overflow, concurrency, rate, ratePeriodMs, deadKeepMs, attemptMs } = rules
  const known = { order, maxAttempts, leaseMs, limit, overflow, concurrency, rate, ratePeriodMs, deadKeepMs, attemptMs }
  const finite = Object.entries(known).filter(([, value]) => value !== Number.POSITIVE_INFINITY)
  return JSON.stringify(Object.fromEntries(finite))
}
