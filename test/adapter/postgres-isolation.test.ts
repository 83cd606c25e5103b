/** The isolation of transactions on PostgreSQL, with and without a namespace. */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, open, type Troupe } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { ISOLATION_CASES } from '../isolation-cases.ts'
import { Postgres } from '../process/postgres.ts'

/** The index of PostgreSQL has room for a key of this size, with the name of its map. */
const LONGEST_KEY = 2000

describe.skipIf(Postgres.programs() === undefined)('transactions on PostgreSQL (skipped without it)', () => {
  let server: Postgres
  let maps = 0

  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(() => server?.end())

  describe.each([{}, { namespace: 'hotel' }])('with the options %o', (options) => {
    let programs: readonly [Troupe, Troupe]
    const start = async (): Promise<Troupe> => {
      const driver = postgres(server.address)
      await driver.connect?.({ timeout: 120_000 })
      return (await open({ driver, ...options })) as unknown as Troupe
    }

    beforeAll(async () => {
      programs = [await start(), await start()]
    })
    afterAll(() => Promise.all(programs?.map((troupe) => troupe.close()) ?? []))

    test.each(ISOLATION_CASES)('%s', async (_, run) => {
      expect.hasAssertions()
      await run({ programs, map: defineMap(`rooms-${++maps}`), longestKey: LONGEST_KEY, sleep })
    })
  })
})
