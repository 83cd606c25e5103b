/** Creates queues, each with a queue for its dead letters, and the queues in which delayed messages wait. */

import type { Channel, Cmd, MethodParams } from 'rabbitmq-client'
import { badArgument } from '../../base/argument.ts'
import type { Millis } from '../../base/time.ts'
import { Once } from '../../call/once.ts'
import type { RabbitmqSession } from './link.ts'
import type { Address } from './publisher.ts'
import { inChannel, type Topology } from './sender.ts'

type Arguments = Readonly<Record<string, string | number>>

/** The end of the name of a queue for dead letters; the beginning is the name of their queue. */
const DEAD = '.dead'
/** The longest name of a queue for which every routing key has at most 255 bytes. */
const NAME_LIMIT_BYTES = 190
/**
 * How often a message may be returned before it becomes a dead letter. RabbitMQ 4.0 has this limit by default, and
 * earlier versions have none. Lost connections and releases count.
 */
const DELIVERY_LIMIT = 20
/** The longest time that a handler can have a message. By default, RabbitMQ takes it away after 30 minutes. */
const CONSUMER_TIMEOUT_MS: Millis = 7 * 86_400_000

/**
 * The unit in which delays are counted. A message that must wait passes through one queue for each binary digit of its
 * delay in units.
 */
const UNIT_MS: Millis = 100
/**
 * The number of binary digits of a delay, with which it is at most the longest lifetime of a message in a queue, 2^32
 * ms.
 */
const LEVELS = 26
/** The name of the exchange through which messages that have waited go to their queues. */
const ARRIVAL = 'troupe.delay'
/** The name of the queue that keeps messages whose own queue was deleted while they waited. */
const LOST = 'troupe.delay.lost'
const LOST_KEEP_MS: Millis = 14 * 86_400_000

export const LONGEST_DELAY_MS: Millis = UNIT_MS * (2 ** LEVELS - 1)

export interface Destination {
  readonly queue: string
  /** How long the message waits on its way. */
  readonly delay: Millis
}

export function deadLettersOf(queue: string): string {
  return queue + DEAD
}

/** Returns the address at which a message reaches its queue after the delay. */
export function addressAfter(queue: string, delay: Millis): Address {
  if (delay <= 0) return { exchange: '', routingKey: queue }
  const units = Math.ceil(delay / UNIT_MS)
  if (delay > LONGEST_DELAY_MS) throw badArgument('delay', `at most ${LONGEST_DELAY_MS} ms`, delay)
  const digits = units.toString(2)
  return {
    exchange: level(digits.length - 1),
    routingKey: `${digits.padStart(LEVELS, '0').split('').join('.')}.${queue}`,
  }
}

export function checkQueueName(name: string): void {
  if (name.length * 3 <= NAME_LIMIT_BYTES || Buffer.byteLength(name) <= NAME_LIMIT_BYTES) return
  throw badArgument('the name of a queue', `at most ${NAME_LIMIT_BYTES} bytes long with RabbitMQ`, name)
}

function level(number: number): string {
  return number < 0 ? ARRIVAL : `${ARRIVAL}.${number}`
}

/** Returns the part of a routing key before the digit of this level. */
function digitsBefore(number: number): string {
  return '*.'.repeat(LEVELS - 1 - number)
}

export class QueueTopology implements Topology<Destination> {
  readonly #creations = new Once<true>()

  addressOf({ queue, delay }: Destination): Address {
    return addressAfter(queue, delay)
  }

  isReady({ queue, delay }: Destination): boolean {
    if (this.#creations.get(queue) === undefined) return false
    return delay <= 0 || this.#creations.get(addressAfter(queue, delay).exchange) === true
  }

  async create(session: RabbitmqSession, { queue, delay }: Destination): Promise<void> {
    const what = `queue '${queue}'`
    await this.#creations.ensure(queue, () => inChannel(session, what, (channel) => createQueue(channel, queue)))
    if (delay <= 0) return
    const { exchange } = addressAfter(queue, delay)
    await this.#creations.ensure(exchange, () => inChannel(session, what, (channel) => createLevels(channel, exchange)))
  }

  forget(): void {
    this.#creations.forgetAll()
  }
}

async function createQueue(channel: Channel, name: string): Promise<void> {
  await createArrival(channel)
  const dead = deadLettersOf(name)
  if (!name.endsWith(DEAD)) await channel.queueDeclare(queueOf(dead, argumentsOf(dead)))
  await channel.queueDeclare(queueOf(name, argumentsOf(name)))
  await channel.queueBind({ queue: name, exchange: ARRIVAL, routingKey: `${digitsBefore(-1)}${name}` })
}

async function createArrival(channel: Channel): Promise<void> {
  await channel.exchangeDeclare({ exchange: LOST, type: 'fanout', durable: true })
  await channel.queueDeclare(queueOf(LOST, { 'x-message-ttl': LOST_KEEP_MS }))
  await channel.queueBind({ queue: LOST, exchange: LOST })
  const otherwise = { 'alternate-exchange': LOST }
  await channel.exchangeDeclare({ exchange: ARRIVAL, type: 'topic', durable: true, arguments: otherwise })
}

/**
 * Creates the queues of all levels. Each of them delays messages whose digit is 1. Those with a 0 pass to the next
 * level at once.
 */
async function createLevels(channel: Channel, highest: string): Promise<void> {
  for (let number = 0; ; number++) {
    const [name, next] = [level(number), level(number - 1)]
    const before = digitsBefore(number)
    const ttl = { 'x-message-ttl': UNIT_MS * 2 ** number, ...deadLetters({ exchange: next }) }
    await channel.exchangeDeclare({ exchange: name, type: 'topic', durable: true })
    await channel.queueDeclare(queueOf(name, ttl))
    await channel.queueBind({ queue: name, exchange: name, routingKey: `${before}1.#` })
    await channel.exchangeBind({ destination: next, source: name, routingKey: `${before}0.#` })
    if (name === highest) return
  }
}

function queueOf(queue: string, more: Arguments): MethodParams[Cmd.QueueDeclare] {
  return { queue, durable: true, arguments: { 'x-queue-type': 'quorum', ...more } }
}

/**
 * Returns the arguments of a queue, which never depend on rules that can change: RabbitMQ refuses a queue that exists
 * with other arguments.
 */
function argumentsOf(name: string): Arguments {
  const timeout = { 'x-consumer-timeout': CONSUMER_TIMEOUT_MS }
  // Let a dead letter stay where it is, however often it is returned.
  if (name.endsWith(DEAD)) return { ...timeout, 'x-delivery-limit': 2 ** 31 - 1 }
  const target = deadLetters({ exchange: '', routingKey: deadLettersOf(name) })
  return { ...timeout, 'x-delivery-limit': DELIVERY_LIMIT, ...target }
}

/**
 * Returns the arguments with which a queue passes its dead letters on. A message leaves its queue only when the target
 * has confirmed it. Without `x-overflow`, RabbitMQ ignores that.
 */
function deadLetters({ exchange, routingKey }: Partial<Address>): Arguments {
  return {
    'x-dead-letter-exchange': exchange ?? '',
    ...(routingKey !== undefined && { 'x-dead-letter-routing-key': routingKey }),
    'x-dead-letter-strategy': 'at-least-once',
    'x-overflow': 'reject-publish',
  }
}
