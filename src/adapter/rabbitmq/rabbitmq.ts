/** Provides `rabbitmq()`, the driver for RabbitMQ. */

import { checkChoice, checkFlag, refuseUnknownOptions } from '../../base/argument.ts'
import { orAborted } from '../../call/pause.ts'
import type { BrokerLack, Connection, Emulation, FacetDriver, Facets } from '../../contract/contract.ts'
import { Backlog } from '../shared/backlog.ts'
import { Calls } from '../shared/calls.ts'
import { BROKER_LACKS } from '../shared/queue/lacks.ts'
import { askedTls } from '../shared/server-url.ts'
import { addressesOf, isAmazonMq, type RabbitmqLogin } from './address.ts'
import { Envelopes } from './envelope.ts'
import { lengthsOf } from './lengths.ts'
import { RabbitmqLink } from './link.ts'
import { RabbitmqPublisher } from './publisher.ts'
import { RabbitmqQueues } from './queues.ts'
import { Sender } from './sender.ts'
import { StreamPublishers } from './stream-publishers.ts'
import { checkTopicName, StreamTopology } from './streams.ts'
import { RabbitmqTopics } from './topics.ts'
import { checkQueueName, QueueTopology } from './topology.ts'

const CONNECT_MS = 10_000
const LATE = 'RabbitMQ does not answer: check its address'

/** Options of the driver for RabbitMQ. */
export interface RabbitmqOptions extends RabbitmqLogin {
  /**
   * How values are sent. `'json'`: as JSON, which other programs can read. The default, `'troupe'`, can also carry
   * dates, maps, big integers and so on. Received JSON is read in both cases.
   */
  readonly codec?: 'troupe' | 'json'
  /**
   * Whether the driver may create streams, which topics and their groups need. Default: false for the addresses of Amazon
   * MQ, where streams lose data, otherwise true.
   */
  readonly streams?: boolean
}

/** The facets and features that RabbitMQ supports. */
export interface RabbitmqDriver extends Connection, Pick<Facets, 'queues' | 'topics'> {
  readonly lacks: readonly (
    | BrokerLack
    | 'queues.order'
    | 'topics.offsets'
    | 'topics.fence'
    | 'topics.patterns'
    | 'topics.compact'
    | 'topics.count'
  )[]
}

const OPTIONS: ReadonlySet<string> = new Set<keyof RabbitmqOptions>(['codec', 'streams', 'username', 'password', 'tls'])
const LACKS: RabbitmqDriver['lacks'] = [
  ...BROKER_LACKS,
  'queues.order',
  'topics.offsets',
  'topics.fence',
  'topics.patterns',
  'topics.compact',
  'topics.count',
]
const DELAY: Emulation = {
  name: 'queues.delay',
  cost: 'Delayed messages and retries pass through up to 26 shared queues, each of which stores them again.',
}

/**
 * A driver that keeps queues and topics in RabbitMQ (3.10 or later). It needs the package `rabbitmq-client`.
 *
 * @param addresses of the nodes of one cluster, such as `amqp://127.0.0.1:5672`
 * @example
 * const troupe = await open({ driver: rabbitmq('amqps://r1/shop', { username: 'app', password }) })
 */
export function rabbitmq(addresses: string | readonly string[], options: RabbitmqOptions = {}): RabbitmqDriver {
  refuseUnknownOptions('rabbitmq', options, OPTIONS)
  const urls = addressesOf(addresses)
  const { codec = 'troupe', streams: hasStreams = !urls.some(isAmazonMq), ...given } = options
  const login = { ...given, ...askedTls(urls, given.tls) }
  checkChoice('codec', codec, ['troupe', 'json'])
  checkFlag('streams', hasStreams)
  // Publish over a connection of its own: RabbitMQ stops reading from connections that send while it lacks memory.
  // Workers go on over theirs.
  const [calls, envelopes] = [new Calls(), new Envelopes(codec)]
  const [sending, working] = [new RabbitmqLink(urls, login, calls), new RabbitmqLink(urls, login, calls)]
  const [topology, streams] = [new QueueTopology(), new StreamTopology(hasStreams)]
  const parts = { link: sending, backlog: new Backlog('RabbitMQ'), calls }
  const publisher = new RabbitmqPublisher(parts, () => topology.forget())
  const streamPublishers = new StreamPublishers(parts)
  const toQueues = new Sender({ ...parts, publisher }, topology)
  const toStreams = new Sender({ ...parts, publisher: streamPublishers }, streams)
  const queues = new RabbitmqQueues({ link: working, topology, sender: toQueues, envelopes })
  const topics = new RabbitmqTopics({ link: working, streams, sender: toStreams, envelopes, calls })
  return {
    name: 'rabbitmq',
    lacks: LACKS,
    emulates: [DELAY],
    borrowsValues: true,
    queues,
    topics,
    checkOutgoing(effect) {
      if (effect.type === 'send') checkQueueName(effect.queue.name)
      else checkTopicName(effect.topic.name)
      envelopes.pack(effect.type === 'send' ? effect.message : effect, { exchange: '', routingKey: '' })
    },
    async connect(call) {
      const open = (signal: AbortSignal): Promise<unknown> => orAborted(sending.session(), signal)
      await calls.run({ timeout: CONNECT_MS, ...call }, open, LATE)
    },
    async ping(call) {
      const ask = async (): Promise<void> => (await sending.session()).ping()
      await calls.wait(call, ask, LATE)
    },
    queueLengths: (call) => calls.wait(call, async () => lengthsOf(await working.session(), [...queues.used]), LATE),
    async settled() {
      await Promise.all([publisher.settled(), streamPublishers.settled()])
    },
    async close() {
      await Promise.all([queues.close(), topics.close()])
      calls.close()
      await Promise.all([sending.close(), working.close()])
    },
  } satisfies FacetDriver
}
