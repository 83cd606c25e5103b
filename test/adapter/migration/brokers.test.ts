/** Moves queues and topics to brokers. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { FacetDriver } from '../../../src/contract/contract.ts'
import { defineMap, defineQueue, defineTopic, open } from '../../../src/entry/index.ts'
import { driverOfUrl } from '../../../src/tool/cli/client/engine-url.ts'
import { endAll, until } from '../../process/os-process.ts'
import { Postgres } from '../../process/postgres.ts'
import { ENGINES, type Interruptible } from '../engines.ts'
import { all, closeAll, closedLater, engineOf, type Kind, LONG_TIMEOUT, migrate } from './stage.ts'

const users = defineMap<number>('users')
const mails = defineQueue<string>('mails', { retry: () => 'reject' })
const others = defineQueue<string>('others')
const news = defineTopic<number>('news', { partitions: 3 })
const hasPostgres = Postgres.programs() !== undefined
const having = (part: string): unknown => expect.stringContaining(part)

let server: Postgres
beforeAll(async () => {
  if (hasPostgres) server = await Postgres.start()
})
afterEach(closeAll)
afterAll(async () => {
  await server?.end()
  await endAll()
})

/** Reads as a member of a group until it has so many records. */
async function read(troupe: Troupe, group: string, count: number): Promise<number[]> {
  const seen: number[] = []
  for await (const batch of troupe.topic(news).subscribe({ group, batch: 1 })) {
    seen.push(...batch.records.map(({ value }) => value))
    await batch.commit(LONG_TIMEOUT)
    if (seen.length >= count) break
  }
  return seen
}

const BROKERS: readonly {
  name: string
  from: Kind
  url: (address: string) => string
  hasTopics: boolean
  hasQueues: boolean
}[] = [
  { name: 'nats', from: 'troupe', url: (address) => address, hasTopics: true, hasQueues: true },
  { name: 'kafka', from: 'postgres', url: (address) => `kafka://${address}`, hasTopics: true, hasQueues: false },
  { name: 'rabbitmq', from: 'postgres', url: (address) => address, hasTopics: false, hasQueues: true },
  {
    name: 'sqs',
    from: 'troupe',
    url: (address) => `sqs://key:secret@eu-central-1?endpoint=${address}`,
    hasTopics: false,
    hasQueues: true,
  },
]

for (const { name, from, url, hasTopics, hasQueues } of BROKERS) {
  const engine = ENGINES[name]
  describe.skipIf(!hasPostgres || engine?.version === undefined)(
    `from ${from} to ${name} (skipped without them)`,
    () => {
      let broker: Interruptible
      const program = async (): Promise<Troupe> => {
        const driver: FacetDriver = await driverOfUrl(url(broker.address))
        await driver.connect?.(LONG_TIMEOUT)
        return closedLater((await open({ driver })) as Troupe)
      }
      beforeAll(async () => {
        if (engine !== undefined) broker = await engine.start()
      })
      afterAll(() => broker?.end())

      test.each(hasTopics ? [name] : [])(
        'a group goes on with exactly the records that it has not read, in the order of their keys (%s)',
        async () => {
          const source = await engineOf(from, server)
          const before = await source.open()
          for (let at = 0; at < 20; at++) await before.topic(news).publish(at, { key: `${at % 5}` })
          const seen = await read(before, 'mail', 7)
          await read(before, 'audit', 20)

          const words = [source.url, url(broker.address), '--topics', '*']
          expect(await migrate(...words)).toEqual([0, having('switched to')])
          expect(await migrate(...words)).toEqual([0, having('already')])
          const after = await program()
          seen.push(...(await read(after, 'mail', 13)))
          for (let key = 0; key < 5; key++)
            expect(seen.filter((at) => at % 5 === key)).toEqual([0, 5, 10, 15].map((at) => at + key))
          await after.topic(news).publish(20, LONG_TIMEOUT)
          expect(await read(after, 'audit', 1)).toEqual([20])

          const both = before.transaction(async (t) => {
            t.set(users, 'ann', 1)
            t.publish(news, 21)
          })
          const other = before.transaction(async (t) => t.set(users, 'bob', 2), LONG_TIMEOUT)
          await expect(both).rejects.toMatchObject({ code: 'MIGRATED' })
          await other
          expect((await all(before.map(users).scan())).map(({ key }) => key)).toEqual(['bob'])
        },
      )

      test.each(hasQueues ? [name] : [])(
        'a queue keeps its order and dead letters, and its losses must be accepted (%s)',
        async () => {
          const source = await engineOf(from, server)
          const before = await source.open()
          await before.queue(mails).send('dies', { key: 'k' })
          const worker = before.queue(mails).work(() => Promise.reject(new Error('no way')))
          await until(async () => (await before.queue(mails).stats()).dead === 1)
          await worker.drain()
          const sent = await before.queue(mails).sendAll(['1', '2', '3'], { key: 'k', priority: 1 })
          await before.queue(others).send('stays')

          const words = [source.url, url(broker.address), '--queues', 'mails']
          expect(await migrate(...words)).toEqual([
            1,
            having("3 messages of the queue 'mails' need a broker that can put messages first"),
          ])
          expect(await migrate(...words, '--accept-losses')).toEqual([0, having('acknowledged 4 messages')])
          const after = await program()
          const values: string[] = []
          const copy = after
            .queue(mails)
            .work(({ value }, { idempotencyKey }) => void values.push(idempotencyKey(value)))
          await until(() => values.length === 3)
          await copy.drain()
          expect(values).toEqual(sent.map(({ id }, at) => `${mails.name}/${id}/${at + 1}`))
          // RabbitMQ has no statistics.
          await until(async () => name === 'rabbitmq' || (await after.queue(mails).stats(LONG_TIMEOUT)).dead === 1)

          await expect(before.queue(mails).send('late')).rejects.toMatchObject({ code: 'MIGRATED' })
          await before.queue(others).send('more')
          expect(await before.queue(others).stats()).toMatchObject({ waiting: 2, isPaused: false })
        },
      )
    },
  )
}
