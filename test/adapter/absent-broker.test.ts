/** A program on PostgreSQL whose broker is away. */

import { once } from 'node:events'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { kafka } from '../../src/adapter/kafka/kafka.ts'
import { nats } from '../../src/adapter/nats/nats.ts'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { rabbitmq } from '../../src/adapter/rabbitmq/rabbitmq.ts'
import { redis } from '../../src/adapter/redis/redis.ts'
import { sqs } from '../../src/adapter/sqs/sqs.ts'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { defineQueue, defineTopic, open, type Troupe } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { hasKafka, KafkaServer } from './kafka-server.ts'
import { hasNats, NatsServer } from './nats-server.ts'
import { hasRabbitmq, RabbitmqServer } from './rabbitmq-server.ts'
import { hasRedis, RedisServer } from './redis-server.ts'
import { localSqs, SqsServer } from './sqs-server.ts'

type Server = Pick<RedisServer, 'address' | 'kill' | 'restart' | 'end'>

const LONG_TIMEOUT = { timeout: 120_000 }
const jobs = defineQueue<string>('jobs', { order: 'none' })
const events = defineTopic<string>('events', { partitions: 1 })
const BROKERS: readonly [
  name: string,
  isHere: boolean,
  { start(): Promise<Server> },
  (address: string) => FacetDriver,
][] = [
  ['kafka', hasKafka, KafkaServer, (brokers) => kafka({ brokers, queues: { partitions: 1 } })],
  ['rabbitmq', hasRabbitmq, RabbitmqServer, rabbitmq],
  ['nats', hasNats, NatsServer, (address) => nats(address, { durability: 'os' })],
  ['redis', hasRedis, RedisServer, redis],
  ['sqs', true, SqsServer, (address) => sqs(localSqs(address))],
]

describe.skipIf(Postgres.programs() === undefined)('a broker beside PostgreSQL (skipped without them)', () => {
  let store: Postgres
  const start = async (broker: FacetDriver) => {
    const driver = postgres(store.address)
    await driver.connect?.(LONG_TIMEOUT)
    const drivers = { queues: broker, ...(broker.topics && { topics: broker }) }
    return { driver, troupe: (await open({ driver, drivers, namespace: broker.name, logLevel: 'error' })) as Troupe }
  }
  beforeAll(async () => {
    store = await Postgres.start()
  })
  afterAll(async () => {
    await store?.end()
    await endAll()
  })

  test.concurrent.for(BROKERS.filter(([, isHere]) => isHere))(
    'programs start, commit and keep their loops while %s is away',
    async ([name, , servers, driverOf], { onTestFinished }) => {
      const server = await servers.start()
      onTestFinished(() => server.end())
      await using early = (await start(driverOf(server.address))).troupe
      await early.topic(events).publish('before', LONG_TIMEOUT)
      const loop = early.topic(events).subscribe({ group: 'early' })[Symbol.asyncIterator]()
      const { value: batch } = await loop.next()
      await server.kill('SIGTERM')

      const { driver, troupe } = await start(driverOf(server.address))
      await using late = troupe
      const arrived = new Set<string>()
      late.queue(jobs).work(({ value }) => void arrived.add(value))
      const read = async (who: string, batches = late.topic(events).subscribe({ group: who })): Promise<void> => {
        for await (const { records } of batches) for (const { value } of records) arrived.add(`${who} ${value}`)
      }
      void read('late')
      await late.transaction(async (t) => t.emit(jobs, 'transaction'), LONG_TIMEOUT)
      const client = new Client({ connectionString: store.address })
      await client.connect()
      await client.query('BEGIN')
      await driver.within(client, () => late.queue(jobs).send('within', LONG_TIMEOUT))
      await driver.within(client, () => late.topic(events).publish('within', LONG_TIMEOUT))
      await client.query('COMMIT')
      await client.end()
      const reasons = expect.arrayContaining([expect.stringContaining(`'${name}' is away`)])
      expect(await late.health(LONG_TIMEOUT)).toEqual({ isReady: true, isWritable: false, reasons })
      // SQS has no topics, so that loop reads from PostgreSQL.
      if (name !== 'sqs' && !batch.signal.aborted) await once(batch.signal, 'abort')
      const refusal = await batch.commit().catch(({ code }: { readonly code: string }) => code)
      expect(refusal).toBe(name === 'sqs' ? undefined : 'FENCED')
      void read('early', { [Symbol.asyncIterator]: () => loop })

      await server.restart()
      await until(() => ['transaction', 'within', 'early within', 'late within'].every((each) => arrived.has(each)))
      await until(async () => (await late.health()).isWritable)
    },
  )

  test.skipIf(!hasNats)('a wrong setting is refused while the broker is away', async ({ onTestFinished }) => {
    const server = await NatsServer.start()
    onTestFinished(() => server.end())
    await server.kill()
    await expect(start(nats(server.address))).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  })
})
