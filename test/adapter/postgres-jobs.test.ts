import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineQueue, type Troupe } from '../../src/entry/index.ts'
import { open } from '../../src/platform/open.ts'
import { listening, testJobs, until } from '../job-cases.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const MESSAGE = {
  key: '',
  payload: Uint8Array.of(1, 1),
  headers: {},
  delay: 0,
  ttl: 3_600_000,
  priority: 0,
  deduplication: undefined,
}

let server: Postgres

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('jobs in PostgreSQL (these tests are skipped without it)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
    const driver = postgres(server.address)
    await driver.connect?.({ timeout: 120_000 })
    await driver.close()
  }, 180_000)
  afterAll(() => server.end())

  test("the hook of a large dead letter gets no value, also with `codec: 'json'`", async () => {
    const driver = postgres(server.address, { codec: 'json', schema: 'as_json' })
    await driver.connect?.({ timeout: 120_000 })
    const troupe = (await open({ driver })) as unknown as Troupe
    onTestFinished(() => troupe.close())
    const stage = { pass: () => sleep(25) }
    const queue = troupe.queue(defineQueue('films'))
    const told: unknown[] = []
    queue.onDeadLetter(({ value }) => void told.push(value))
    await listening(stage, troupe, 'hook/films')
    await queue.send('x'.repeat(1_100_000), { ttl: 1 })
    await until(stage, () => told.length > 0)
    expect(told).toEqual([undefined])
  })

  test('a message that is fetched with one that stops each worker loses only one attempt', async () => {
    const driver = postgres(server.address, { schema: 'suspects' })
    await driver.connect?.({ timeout: 120_000 })
    onTestFinished(() => driver.close())
    const poison = await driver.queues.send({ name: 'jobs' }, MESSAGE, {})
    const other = await driver.queues.send({ name: 'jobs' }, MESSAGE, {})
    const deliveries = driver.queues.consume({ name: 'jobs' }, { consumer: 'c', credit: 8, begins: true })
    let fetched = 0
    for await (const delivery of deliveries) {
      const begin = delivery.begin?.bind(delivery)
      if (delivery.id === poison.id && begin !== undefined) await new Promise<void>(begin)
      if (++fetched === 8) break
      if (fetched % 2 === 0) await server.run('UPDATE suspects.messages SET lease_ends = 0')
    }
    expect(await driver.messages.inspect('jobs', poison.id, {})).toMatchObject({ attempts: 3 })
    expect(await driver.messages.inspect('jobs', other.id, {})).toMatchObject({ attempts: 1 })
  })

  test('for a worker that isolates suspects, only the fourth loss of a message in a row costs an attempt', async () => {
    const driver = postgres(server.address, { schema: 'losses' })
    await driver.connect?.({ timeout: 120_000 })
    onTestFinished(() => driver.close())
    await driver.queues.send({ name: 'jobs' }, MESSAGE, {})
    const options = { consumer: 'c', credit: 8, begins: true, isolates: true }
    const seen: string[] = []
    for await (const delivery of driver.queues.consume({ name: 'jobs' }, options)) {
      const begin = delivery.begin?.bind(delivery)
      if (begin !== undefined) await new Promise<void>(begin)
      if (seen.push(`${delivery.losses}/${delivery.attempt}`) === 5) break
      await server.run('UPDATE losses.messages SET lease_ends = 0')
    }
    expect(seen).toEqual(['0/1', '1/1', '2/1', '3/1', '3/2'])
  })

  testJobs((run) =>
    run({
      program: async () => {
        const troupe = await open({ driver: postgres(server.address), namespace: 'shop', logLevel: 'error' })
        onTestFinished(() => troupe.close())
        return troupe as unknown as Troupe
      },
      pass: () => sleep(25),
    }),
  )
})
