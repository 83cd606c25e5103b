/**
 * Defines the maps, queues and topics of the mixed workload, and generators for keys, values and times, usual and
 * extreme.
 */

import { defineMap, type MapDefinition } from '../../../src/api/data/map/map.ts'
import type { StandardSchema } from '../../../src/api/data/schema.ts'
import { defineQueue, type QueueDefinition, type QueueOptions } from '../../../src/api/message/queue.ts'
import { exponentialDelay, fixedDelay, linearDelay } from '../../../src/api/message/retry.ts'
import { defineTopic, type TopicDefinition, type TopicOptions } from '../../../src/api/message/topic.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import { KEY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../../src/base/limit.ts'
import type { Actor } from './actor.ts'
import { ATTEMPT_MS, choosePosition, TTL_MS } from './choice.ts'
import { fieldsOf } from './show.ts'

/** A schema that refuses every tenth number, as an old version of a program refuses the values of a newer one. */
const schema: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'troupe',
    validate: (value) => {
      if (typeof value === 'object') return Promise.resolve({ value })
      return typeof value === 'number' && value % 10 === 0
        ? { issues: [{ message: 'it is from the future', path: ['version', { key: 0 }] }] }
        : { value }
    },
  },
}
export const MAPS: readonly [MapDefinition<unknown>, MapDefinition<unknown>] = [
  defineMap('maps.a'),
  defineMap('maps.b', { placement: 'home' }),
]
const PICKY_MAPS: readonly [MapDefinition<unknown>, MapDefinition<unknown>] = [
  defineMap('maps.a', { schema }),
  defineMap('maps.b', { placement: 'home', schema, ttl: TTL_MS[0] }),
]

const retry = fixedDelay(3000)
const QUEUE_OPTIONS: readonly (QueueOptions & { readonly schema?: StandardSchema })[] = [
  { retry },
  { retry, limit: 3 },
  { retry: exponentialDelay({ first: 3000, factor: 1 }), order: 'none', maxAttempts: 1 },
  { retry, maxAttempts: 2, limit: 2, overflow: 'drop-oldest' },
  { retry: linearDelay(3000, { jitter: 0 }), limit: 2, overflow: 'block' },
  { retry, single: true, deadLetter: { retention: '23s' } },
  { retry, concurrency: 1 },
  { retry, perKey: { concurrency: 2, weights: { ann: 3 } }, order: 'none' },
  { retry, rate: { limit: 2, per: 3000 } },
  { retry, perKey: { rate: { limit: 1, per: 3000 } } },
  { retry, attemptTimeout: ATTEMPT_MS[1] },
  { retry, keepRules: true },
  { retry, keepRules: true, schema },
]
/** The definitions of the queues. They are created once and used for all calls, as in most programs. */
const QUEUES = ['queues.a', 'queues.b@home'].map((name) => QUEUE_OPTIONS.map((options) => queueOf(name, options)))

const TOPIC_OPTIONS: readonly (TopicOptions & { readonly schema?: StandardSchema })[] = [
  {},
  { compact: true },
  { maxRecords: 2 },
  { retention: '13s' },
  { maxBytes: 300 },
  { schema },
]
const TOPICS = [1, 2].map((partitions) =>
  TOPIC_OPTIONS.map((options) => defineTopic(`topics.${partitions}`, { ...options, partitions })),
)

/** One definition for each map, queue and topic. */
export const EVERYTHING: {
  readonly maps: readonly MapDefinition<unknown>[]
  readonly queues: readonly [QueueDefinition<unknown>, QueueDefinition<unknown>]
  readonly topics: readonly TopicDefinition<unknown>[]
} = {
  maps: MAPS,
  queues: [
    defineQueue('queues.a', { keepRules: true }),
    defineQueue('queues.b', { placement: 'home', keepRules: true }),
  ],
  topics: TOPICS.flatMap((definitions) => definitions.slice(0, 1)),
}

const LONGEST_KEY = 'k'.repeat(KEY_LIMIT_BYTES)

function queueOf(name: string, options: (typeof QUEUE_OPTIONS)[number]): QueueDefinition<unknown> {
  const [first = name, placement] = name.split('@')
  return defineQueue(first, placement === undefined ? options : { ...options, placement })
}

export function mapOf(actor: Actor): MapDefinition<unknown> {
  return actor.pick(...(actor.random.below(4) === 0 ? PICKY_MAPS : MAPS))
}

/** Draws a queue, and one of its definitions: mostly the actor's favourite. */
export function queueFor(actor: Actor): QueueDefinition<unknown> {
  return choice(actor, QUEUES[actor.random.below(QUEUES.length)])
}

export function topicFor(actor: Actor): TopicDefinition<unknown> {
  return choice(actor, TOPICS[actor.random.below(TOPICS.length)])
}

function choice<Value extends { readonly name: string }>(
  { random, habits, chosen: texts }: Actor,
  choices: readonly Value[] = [],
): Value {
  const favourite = habits.favourite(choices[0]?.name ?? '', choices.length)
  const at = random.below(3) > 0 ? favourite : choosePosition(random, choices.length)
  const chosen = choices[at]
  if (chosen === undefined) throw new RangeError('a random choice needs at least one option, got none')
  // Record which definition the program uses, because a name has several.
  texts.push(`${chosen.name} ${at}`)
  return chosen
}

export function keyOf(actor: Actor): string {
  return actor.mostly(['ann', 'bob', 'eve'], ['', '\ud800', '\ufeffann', 'ü€𝄞', LONGEST_KEY, `${LONGEST_KEY}k`])
}

/** Draws up to three keys, which may be equal. */
export function keysOf(actor: Actor): readonly string[] {
  return Array.from({ length: actor.random.below(4) }, () => keyOf(actor))
}

/** Draws the time to live of a key. */
export function ttlOf(actor: Actor): number {
  return actor.mostly([...TTL_MS, Number.POSITIVE_INFINITY], [0, -1, Number.NaN, TTL_LIMIT_MS - 875, TTL_LIMIT_MS + 1])
}

export function nameFor(actor: Actor): string {
  return actor.mostly(['first', 'second'], ['', 'ü€𝄞', 'x'.repeat(KEY_LIMIT_BYTES + 1)])
}

/** Draws a duration in milliseconds, mostly one that does not end at the moment of another call. */
export function durationOf(actor: Actor): number {
  return actor.mostly([0, 1, 3000, 13_000, 23_000], [-1, 0.5, 2 ** 31, 2 ** 32, 2 ** 53 - 1, 2 ** 53, Number.NaN])
}

/** Draws a time limit for an attempt, which some handlers exceed. */
export function attemptOf(actor: Actor): number {
  return actor.mostly([...ATTEMPT_MS, Number.POSITIVE_INFINITY], [0, -1, Number.NaN])
}

/** Draws a duration that is longer than a call takes. */
export function lastingOf(actor: Actor): number {
  return Math.max(3000, durationOf(actor))
}

export function countOf(actor: Actor): number {
  return actor.mostly([1, 2, 3], [0, -1, 1.5, 2 ** 32, 2 ** 53 - 1, Number.POSITIVE_INFINITY])
}

/** A value whose method `toJSON` decides how JSON shows it. Readers of a map must get its fields instead. */
class Account {
  readonly balance: number = 7

  toJSON(): string {
    return 'an account'
  }
}

/** Draws a value that needs a special encoding, so that readers get it back unchanged. */
export function delicateOf(actor: Actor): unknown {
  return actor.pick<() => unknown>(
    () => -0,
    () => new Account(),
    () => ({ tenant: 'seven', __keys__: 2 }),
    () => ({ count: 1 }),
    () => contentOf(actor),
    () => contentOf(actor),
  )()
}

export function contentOf(actor: Actor): unknown {
  const { random } = actor
  if (random.below(12) > 0) {
    const nonce = nonceOf(random.next())
    actor.nonces.push(nonce)
    return nonce
  }
  return actor.pick<() => unknown>(
    () => null,
    () => undefined,
    () => '',
    () => -0,
    () => Number.NaN,
    () => 2n ** 64n,
    () => 'half an emoji \ud83d',
    () => ({ nested: [1, { two: new Map([[1, new Set(['x'])]]) }], gone: undefined }),
    () => new Uint8Array(300),
    () => 'x'.repeat(60_000),
    () => 'x'.repeat(2 ** 20),
    () => 'x'.repeat(2 ** 20 - 100),
    () => () => 'a function',
  )()
}

export function headersOf(actor: Actor): Readonly<Record<string, string>> {
  return actor.mostly<Readonly<Record<string, string>>>(
    [{}, { tenant: 'seven' }],
    [{ '': '' }, { long: 'x'.repeat(70_000) }, { 'troupe-parent': '[]' }],
  )
}

/** The least nonce. Smaller numbers are no nonces, because they also occur as counts. */
const LEAST = 2 ** 20
/** Larger numbers are no nonces either, because they are times. */
const LIMIT = 2 ** 32

/**
 * Nonces are numbers that a call of the mixed workload uses as content, each once. When the error of a call says that
 * nothing was changed, nobody may ever see one of the call's nonces.
 */
export class Nonces {
  /** The nonces (unique numbers) of calls whose error said that nothing was changed, each with its call. */
  readonly #denied = new Map<number, string>()
  /** The first result or event that contained each nonce. */
  readonly #seen = new Map<number, string>()

  /**
   * Notes the nonces in a value.
   *
   * @param value the result of a call, or an event such as a message
   */
  see(value: unknown, where: string): void {
    if (typeof value === 'number') {
      if (value >= LEAST && value < LIMIT && !this.#seen.has(value)) this.#seen.set(value, where)
    } else if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      for (const item of value) this.see(item, where)
    } else if (typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype) {
      for (const [, field] of fieldsOf(value)) this.see(field, where)
    }
  }

  /** Notes the nonces of a call that has failed and changed nothing. */
  failed(nonces: readonly number[], call: string, error: unknown): void {
    if (!isTroupeError(error) || error.outcome !== 'failed') return
    for (const nonce of nonces) this.#denied.set(nonce, `${call}: ${error.code}`)
  }

  /** Returns a sentence for each nonce that appeared although its call had failed and changed nothing. */
  judge(): readonly string[] {
    return [...this.#denied].flatMap(([nonce, call]) => {
      const where = this.#seen.get(nonce)
      return where === undefined ? [] : [`${call} says that nothing was changed, but ${nonce} appeared in ${where}`]
    })
  }
}

/** Turns a drawn number into a nonce, from which {@link Nonces} can tell calls apart. */
export function nonceOf(drawn: number): number {
  return LEAST + Math.floor(drawn * (LIMIT - LEAST))
}
