/** Runs the cases of a driver's `migration` on PostgreSQL. */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { postgres } from '../../../src/adapter/postgres/postgres.ts'
import { type CompleteDriver, completeDriver } from '../../../src/contract/middleware/complete.ts'
import { IS_CAMPAIGN } from '../../campaign.ts'
import { MIGRATION_CASES } from '../../conformance/migration-cases.ts'
import { Postgres } from '../../process/postgres.ts'
import { closeAll, closedLater, LONG_TIMEOUT } from './stage.ts'

/** These cases have about a second between two steps, which a busy machine can exceed. So only a campaign runs them. */
const TIMED = /^(?:workers, |a frozen queue|a held lock|a mark of a queue)/
const CASES = MIGRATION_CASES.filter(({ name }) => IS_CAMPAIGN || !TIMED.test(name))

describe.skipIf(Postgres.programs() === undefined)('a migration on PostgreSQL (skipped without it)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterEach(closeAll)
  afterAll(async () => {
    await closeAll()
    await server?.end()
  })

  let schemas = 0
  for (const { name, run } of CASES) {
    const connect = async (schema: string): Promise<CompleteDriver> => {
      const driver = closedLater(postgres(server.address, { schema }))
      await driver.connect?.(LONG_TIMEOUT)
      return completeDriver(driver)
    }
    test(name, async () => {
      const schema = `case_${++schemas}`
      await expect(run({ connect: () => connect(schema), sleep, now: Date.now })).resolves.toBeUndefined()
    })
  }
})
