/** Compares PostgreSQL with the memory driver. Replay a seed: `npm run campaign -- postgres-differ --seed N --size 1`. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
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

  for (const [kind, steps] of Object.entries(KINDS)) {
    test(`random programs of ${kind} get the same answers`, { timeout: 600_000 + SEEDS * 10_000 }, async () => {
      for (let seed = FIRST; seed < FIRST + SEEDS; seed++)
        expect(await differenceOf(engines, steps, seed)).toBeUndefined()
    })
  }
})
