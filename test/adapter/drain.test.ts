import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, open, openNow, type Troupe } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const [counts, jobs, news] = [defineMap<number>('counts'), defineQueue<number>('jobs'), defineTopic<number>('news')]
const WRITES: Record<string, (troupe: Troupe) => Promise<unknown>> = {
  set: (troupe) => troupe.map(counts).set('a', 1, LONG_TIMEOUT),
  update: (troupe) => troupe.map(counts).update('a', () => 2, LONG_TIMEOUT),
  send: (troupe) => troupe.queue(jobs).send(1, LONG_TIMEOUT),
  sendAll: (troupe) => troupe.queue(jobs).sendAll([1, 2], LONG_TIMEOUT),
  publish: (troupe) => troupe.topic(news).publish(1, LONG_TIMEOUT),
  schedule: (troupe) => troupe.schedule(jobs, 'a', { every: 1e7 }, { value: 1, ...LONG_TIMEOUT }),
  transaction: (troupe) =>
    troupe.transaction(async (t) => t.set(counts, 'b', (await t.get(counts, 'a')) ?? 0), LONG_TIMEOUT),
}

describe.skipIf(Postgres.programs() === undefined)('`drain` (skipped without PostgreSQL)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  test.each(Object.entries(WRITES))('finishes a first `%s` on a node and on PostgreSQL', async (_, write) => {
    const starts = [() => open(), async () => openNow(), () => open({ driver: postgres(server.address) })]
    for (const start of starts) {
      const troupe = await start()
      const [outcome] = await Promise.allSettled([write(troupe as unknown as Troupe), troupe.drain(LONG_TIMEOUT)])
      expect(outcome).toMatchObject({ status: 'fulfilled' })
    }
  })
})
