/** Compares PostgreSQL with the memory driver. Replay a seed: `npm run campaign -- postgres-differ --seed N --size 1`. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineQueue } from '../../src/entry/index.ts'
import { optionOf, sizeOf } from '../campaign.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Engines } from './differ/engines.ts'
import { differenceOf, KINDS } from './differ/programs.ts'

const FIRST = Number(optionOf('seed') ?? 1)
const SEEDS = sizeOf('postgres-differ', 12)

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('PostgreSQL and the memory driver (skipped without it)', () => {
  let server: Postgres
  let engines: Engines
  beforeAll(async () => {
    server = await Postgres.start()
    engines = new Engines(server.address)
    await engines.start()
  })
  afterAll(async () => {
    await engines?.end()
    await server?.end()
  })

  test('an expired message or key takes no room, also before the next upkeep', async () => {
    const drivers = (await engines.next()).map(({ driver }) => driver)
    const [queue, payload] = [defineQueue('narrow', { limit: 1, overflow: 'reject' }), new Uint8Array(1)]
    const message = { key: '', payload, headers: {}, delay: 0, ttl: 10, priority: 0, deduplication: undefined }
    for (const { queues, maps, expiry } of drivers) {
      await queues.send(queue, message, {})
      await maps.set('cache', 'lasting', payload, {})
      await maps.set('cache', 'brief', payload, { ttl: 10 })
      await engines.advance(20, [])
      await queues.send(queue, message, {})
      while (await expiry.trim?.('cache', { keys: 1 }, {}));
      expect((await maps.get('cache', 'lasting', {})).value).toBeDefined()
    }
  })

  for (const [kind, steps] of Object.entries(KINDS)) {
    test(`random programs of ${kind} get the same answers`, { timeout: 600_000 + SEEDS * 10_000 }, async () => {
      for (let seed = FIRST; seed < FIRST + SEEDS; seed++)
        expect(await differenceOf(engines, steps, seed)).toBeUndefined()
    })
  }
})
