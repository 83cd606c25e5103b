import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, open, openNow, type Troupe } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const PATIENT = { timeout: 120_000 }
const [counts, jobs, news] = [defineMap<number>('counts'), defineQueue<number>('jobs'), defineTopic<number>('news')]
const WRITES: Record<string, (troupe: Troupe) => Promise<unknown>> = {
  set: (troupe) => troupe.map(counts).set('a', 1, PATIENT),
  update: (troupe) => troupe.map(counts).update('a', () => 2, PATIENT),
  send: (troupe) => troupe.queue(jobs).send(1, PATIENT),
  sendAll: (troupe) => troupe.queue(jobs).sendAll([1, 2], PATIENT),
  publish: (troupe) => troupe.topic(news).publish(1, PATIENT),
  schedule: (troupe) => troupe.schedule(jobs, 'a', { every: 1e7 }, { value: 1, ...PATIENT }),
  transaction: (troupe) =>
    troupe.transaction(async (t) => t.set(counts, 'b', (await t.get(counts, 'a')) ?? 0), PATIENT),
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
      const [outcome] = await Promise.allSettled([write(troupe as unknown as Troupe), troupe.drain(PATIENT)])
      expect(outcome).toMatchObject({ status: 'fulfilled' })
    }
  })
})
