/**
 * Creates topics: each partition is a stream of RabbitMQ. The names and bindings of the streams are those of a super
 * stream.
 */

import type { Channel } from 'rabbitmq-client'
import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { Once } from '../../call/once.ts'
import type { NamedTopic, TopicRules } from '../../contract/contract.ts'
import { otherPartitions } from '../../contract/errors.ts'
import { warn } from '../shared/warning.ts'
import type { RabbitmqSession } from './link.ts'
import type { Address } from './publisher.ts'
import { codeOf, textOf } from './refusal.ts'
import { inChannel, type Topology } from './sender.ts'

/** The longest name of a topic for which every stream has a name of at most 255 bytes. */
const NAME_LIMIT_BYTES = 230

/** RabbitMQ deletes whole segments of a stream. This is their size by default. */
const SEGMENT_BYTES = 500_000_000
const LEAST_SEGMENT_BYTES = 100_000

export interface Partition {
  readonly topic: NamedTopic
  readonly partition: number
}

export function streamOf({ topic, partition }: Partition): string {
  return `${topic.name}-${partition}`
}

export class StreamTopology implements Topology<Partition> {
  readonly #creations = new Once<true>()
  readonly #mayCreate: boolean

  constructor(mayCreate: boolean) {
    this.#mayCreate = mayCreate
  }

  addressOf(partition: Partition): Address {
    return { exchange: '', routingKey: streamOf(partition) }
  }

  isReady({ topic }: Partition): boolean {
    return this.#creations.get(keyOf(topic)) === true
  }

  async create(session: RabbitmqSession, { topic }: Partition): Promise<void> {
    await this.#creations.ensure(keyOf(topic), async () => {
      if (!this.#mayCreate) await inChannel(session, `topic '${topic.name}'`, (channel) => checkExists(channel, topic))
      return createTopic(session, topic)
    })
  }

  forget(): void {
    this.#creations.forgetAll()
  }
}

/**
 * Returns a key under which this process remembers the topic. With another number of partitions it is another topic,
 * which is then refused.
 */
function keyOf({ name, rules }: NamedTopic): string {
  return `${name}/${rules.partitions}`
}

export function checkTopicName(name: string): void {
  if (Buffer.byteLength(name) <= NAME_LIMIT_BYTES) return
  throw badArgument('the name of a topic', `at most ${NAME_LIMIT_BYTES} bytes long with RabbitMQ`, name)
}

/** Lets a topic that exists go on, with a warning, at a broker that should have no streams. */
async function checkExists(channel: Channel, topic: NamedTopic): Promise<void> {
  const danger = `'${topic.name}' needs streams of RabbitMQ, which are turned off, because Amazon MQ loses their data: keep topics in another engine, or set \`streams: true\` if this broker supports them`
  try {
    await channel.queueDeclare({ queue: streamOf({ topic, partition: 0 }), passive: true })
  } catch (error) {
    throw codeOf(error) === 'NOT_FOUND' ? new TroupeError('UNSUPPORTED', `the new topic ${danger}`) : error
  }
  warn('TROUPE_RABBITMQ', `the topic ${danger}`)
}

async function createTopic(session: RabbitmqSession, topic: NamedTopic): Promise<true> {
  const { name, rules } = topic
  checkTopicName(name)
  await inChannel(session, `topic '${name}'`, (channel) => createExchange(channel, topic))
  for (let partition = 0; partition < rules.partitions; partition++) {
    await inChannel(session, `topic '${name}'`, (channel) => createStream(channel, { topic, partition }))
  }
  return true
}

/**
 * Of the arguments of an exchange, RabbitMQ compares only its alternate exchange with those of the first declaration.
 * So this alternate exchange, which is never used, makes all programs agree on the number of partitions.
 */
async function createExchange(channel: Channel, { name, rules }: NamedTopic): Promise<void> {
  const marked = { 'x-super-stream': true, 'alternate-exchange': `${name}.${rules.partitions}-partitions` }
  try {
    await channel.exchangeDeclare({ exchange: name, type: 'direct', durable: true, arguments: marked })
  } catch (error) {
    const [, present] = /current is '[^']*\.(\d+)-partitions'/.exec(textOf(error)) ?? []
    throw present === undefined ? error : otherPartitions(name, Number(present))
  }
}

async function createStream(channel: Channel, target: Partition): Promise<void> {
  const { topic, partition } = target
  const queue = streamOf(target)
  try {
    await channel.queueDeclare({ queue, durable: true, arguments: argumentsOf(topic.rules) })
  } catch (error) {
    // Accept a stream that exists with the retention of an earlier definition. Only a policy can change it.
    if (
      codeOf(error) === 'PRECONDITION_FAILED' &&
      /'x-(max-age|max-length-bytes|stream-max-segment-size-bytes)'/.test(textOf(error))
    )
      return
    throw error
  }
  const order = { 'x-stream-partition-order': partition }
  await channel.queueBind({ queue, exchange: topic.name, routingKey: `${partition}`, arguments: order })
}

function argumentsOf({ keepMs, keepBytes }: TopicRules): Readonly<Record<string, string | number>> {
  return {
    'x-queue-type': 'stream',
    ...(Number.isFinite(keepMs) && { 'x-max-age': `${Math.ceil(keepMs / 1000)}s` }),
    ...(Number.isFinite(keepBytes) && {
      'x-max-length-bytes': Math.ceil(keepBytes),
      'x-stream-max-segment-size-bytes': Math.min(
        SEGMENT_BYTES,
        Math.max(LEAST_SEGMENT_BYTES, Math.ceil(keepBytes / 2)),
      ),
    }),
  }
}
