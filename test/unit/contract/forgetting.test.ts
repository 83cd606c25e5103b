import { expect, test } from 'vitest'
import { NatsCatalog } from '../../../src/adapter/nats/catalog.ts'
import type { NatsClient } from '../../../src/adapter/nats/client.ts'
import { Deadline } from '../../../src/adapter/nats/client.ts'
import type { RabbitmqSession } from '../../../src/adapter/rabbitmq/link.ts'
import { QueueTopology } from '../../../src/adapter/rabbitmq/topology.ts'
import { LEAST_NAMES } from '../../../src/base/collection/recent-names.ts'
import { KnownRules } from '../../../src/contract/convention/known-rules.ts'

/** Uses a queue, and counts in `looks` how often the driver had to look at it or at its rules. */
type Use = (name: string, looks: string[]) => unknown

const RULES = { maxAttempts: 1 }

function rules(): Use {
  const known = new KnownRules()
  return (name, looks) => known.isNew(name, RULES) && looks.push(name)
}

function queuesOfRabbitmq(): Use {
  const topology = new QueueTopology()
  return (queue, looks) => {
    const queueBind = async (bound: { queue: string }): Promise<unknown> => bound.queue === queue && looks.push(queue)
    const ignore = (): void => {}
    const channel = { exchangeDeclare: ignore, queueDeclare: ignore, queueBind, close: ignore }
    return topology.create({ channel: async () => channel } as unknown as RabbitmqSession, { queue, delay: 0 })
  }
}

function streamsOfNats(): Use {
  const { signal } = new AbortController()
  const client = {
    connect: async () => undefined,
    until: (_: Deadline, call: (end: AbortSignal) => unknown) => call(signal),
  }
  let found: string[] = []
  const catalog = new NatsCatalog(client as unknown as NatsClient, async ({ name }) => {
    found.push(name)
    return { name }
  })
  return (name, looks) => {
    found = looks
    return catalog.find({ name, rules: RULES }, new Deadline({}))
  }
}

test.each([
  ['the rules that a driver has set', rules],
  ['the queues that the driver for RabbitMQ has created', queuesOfRabbitmq],
  ['the streams that the driver for NATS has found', streamsOfNats],
])(
  'a program that uses ever new queues forgets %s of old ones, and asks the server again when it needs them',
  async (_, begin) => {
    const use = begin()
    const looks: string[] = []
    for (const name of ['a', 'a', 'b']) await use(name, looks)
    for (let at = 0; at < 2 * LEAST_NAMES; at++) await use(`other ${at}`, [])
    await use('a', looks)
    expect(looks).toEqual(['a', 'b', 'a'])
  },
)
