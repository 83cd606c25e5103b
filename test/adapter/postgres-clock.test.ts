/** Runs workflows and entities on PostgreSQL, in a program whose clock differs from the server's by hours. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineEntity, defineWorkflow, open } from '../../src/entry/index.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const HOUR_MS = 3_600_000
const LONG_TIMEOUT = { timeout: 120_000 }
const dated = defineWorkflow('dated', async (run) => run.now())
const alarm = defineEntity('alarm', {
  state: () => ({}),
  handlers: { set: (self, cron: string) => self.setTimer('ring', { cron, timeZone: 'UTC' }), ring: () => {} },
})

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('the time of PostgreSQL (skipped without it)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(() => server?.end())

  test.each([5, -5])("workflows and entities use the server's time if their clock is %i hours ahead", async (hours) => {
    const schema = `test_${hours + 5}`
    const driver = postgres(server.address, { schema })
    await driver.connect?.(LONG_TIMEOUT)
    await server.run(`ALTER FUNCTION ${schema}.clock RENAME TO own_clock;
      CREATE FUNCTION ${schema}.clock() RETURNS bigint LANGUAGE sql AS 'SELECT ${schema}.own_clock() - ${hours * HOUR_MS}'`)
    const now = Date.now() - hours * HOUR_MS
    await using troupe = await open({ driver, workflows: [dated], entities: [alarm] })

    const date = new Date(now + 2 * HOUR_MS)
    await troupe.entity(alarm, 'a').with(LONG_TIMEOUT).set(`${date.getUTCMinutes()} ${date.getUTCHours()} * * *`)
    const due = await server.run(`SELECT due_at FROM ${schema}.messages`)
    expect((Number(due) - now) / HOUR_MS).toBeCloseTo(2, 0)

    const told = await (await troupe.workflow(dated).start(undefined, LONG_TIMEOUT)).result(LONG_TIMEOUT)
    expect((Number(told) - now) / HOUR_MS).toBeCloseTo(0, 0)
  })
})
