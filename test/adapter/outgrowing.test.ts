/** Runs the setup of the manual for a load beyond one server: a PostgreSQL for each namespace, and one Kafka for both. */

import { afterAll, expect, onTestFinished, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { kafka } from '../../src/entry/kafka.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { hasKafka, KafkaServer } from './kafka-server.ts'

const ORDERS = 60
const PATIENT = { timeout: 300_000 }
const [orders, placed, emails] = [
  defineMap<number>('orders'),
  defineTopic<string>('placed'),
  defineQueue<string>('emails'),
]

afterAll(endAll)

test.skipIf(!hasKafka || Postgres.programs() === undefined)(
  'namespaces on two PostgreSQL servers lose nothing when their Kafka loses one of three brokers (skipped without them)',
  { timeout: 600_000 },
  async () => {
    const brokers = await KafkaServer.startCluster(3)
    for (const broker of brokers) onTestFinished(() => broker.end())
    const start = async (namespace: string) => {
      const server = await Postgres.start()
      onTestFinished(() => server.end())
      const broker = kafka({ brokers: brokers.map(({ address }) => address), queues: { partitions: 3 } })
      const drivers = { topics: broker, queues: { emails: broker } }
      const troupe = await open({ namespace, driver: postgres(server.address), drivers })
      onTestFinished(() => troupe.close())
      const [read, mailed] = [new Set<string>(), new Set<string>()]
      troupe.queue(emails).work(({ value }) => void mailed.add(value))
      void (async () => {
        for await (const { records } of troupe.topic(placed).subscribe({ group: 'billing', from: 'earliest' }))
          for (const { value } of records) read.add(value)
      })().catch(() => {})
      const order = (at: number) =>
        troupe.transaction((t) => {
          t.set(orders, `${at}`, at)
          t.publish(placed, `${namespace} ${at}`, { key: `${at}` })
          t.emit(emails, `${namespace} ${at}`, { key: `${at}` })
        })
      return { namespace, read, mailed, order }
    }
    const shops = [await start('europe'), await start('asia')]
    const arrived = (count: number) =>
      until(() => shops.every(({ read, mailed }) => Math.min(read.size, mailed.size) >= count), PATIENT.timeout)
    for (let at = 0; at < ORDERS; at++) {
      if (at === ORDERS / 3) await arrived(at)
      if (at === ORDERS / 2) await brokers[0].kill()
      await Promise.all(shops.map(({ order }) => order(at)))
    }
    await arrived(ORDERS)
    for (const { namespace, read, mailed } of shops) {
      const all = new Set(Array.from({ length: ORDERS }, (_, at) => `${namespace} ${at}`))
      expect([read, mailed]).toEqual([all, all])
    }
  },
)
