/** Several programs that share actors, entities and workflows through PostgreSQL alone. */

import { join } from 'node:path'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { open } from '../../src/entry/index.ts'
import { type PostgresDriver, postgres } from '../../src/entry/postgres.ts'
import { endAll, OsProcess, root, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Pgbouncer } from './pgbouncer.ts'
import { account, type counter, item, order, tallies } from './postgres-application.mjs'

const LONG_TIMEOUT = { timeout: 120_000 }
const IDS = Array.from({ length: 40 }, (_, at) => `account\0${at}`)

let server: Postgres

/** Two programs run the application, and the test is a third one that calls them. Its last test kills a program. */
function testPrograms(schema: string, reach: () => Promise<string>): void {
  let programs: readonly [OsProcess, OsProcess]
  let troupe: Awaited<ReturnType<typeof openOn>>
  let driver: PostgresDriver
  const openOn = async (address: string) => {
    driver = postgres(address, { schema })
    await driver.connect?.(LONG_TIMEOUT)
    return open({ driver })
  }
  const entity = (id: string) => troupe.entity(account, id).with(LONG_TIMEOUT)
  const owners = (): Promise<number[]> => Promise.all(IDS.map((id) => entity(id).process()))
  const counterOf = ({ pid }: OsProcess) => troupe.actors.lookup<typeof counter>(`counter of ${pid}`)
  const tallied = async (): Promise<number[]> => {
    const counts: number[] = []
    for await (const { value } of troupe.map(tallies).scan()) counts.push(value)
    return counts
  }

  beforeAll(async () => {
    const address = await reach()
    troupe = await openOn(address)
    const start = (): OsProcess =>
      new OsProcess(process.execPath, [join(root, 'test/adapter/postgres-application.mjs'), address, schema])
    programs = [start(), start()]
    await Promise.all(programs.map((program) => program.says('ready')))
  })
  afterAll(async () => {
    await troupe?.close()
    await Promise.all(programs?.map((program) => program.end()) ?? [])
  })

  test('a program finds the actor of another one by its name, and its calls arrive in order', async () => {
    const hundred = Array.from({ length: 100 }, (_, at) => at)
    const addAll = async (): Promise<unknown> => {
      const far = await counterOf(programs[0])
      const sums = await Promise.all(hundred.map(async () => far?.call.add(1)))
      return sums.map((sum) => Number(sum) - Number(sums[0]))
    }
    await expect.poll(addAll).toEqual(hundred)
  })

  test('entities spread over both programs', async () => {
    await until(async () => new Set(await owners()).size === 2)
    expect(new Set(await owners())).not.toContain(process.pid)
  })

  test('a timer that was set twice fires once', async () => {
    await Promise.all(IDS.map((id) => entity(id).remind(3_600_000)))
    await Promise.all(IDS.map((id) => entity(id).remind(10)))
    await until(async () => (await server.run(`SELECT count(*) FROM ${schema}.messages`)) === '0')
    const states = await Promise.all(IDS.map((id) => entity(id).read()))
    expect(states.map(({ rings }) => rings)).toEqual(IDS.map(() => 1))
  })

  test('an entity may have an id that fits no index of PostgreSQL', async () => {
    const long = Buffer.from(crypto.getRandomValues(new Uint8Array(3000))).toString('base64')
    await entity(long).add(1)
    await entity(long).add(1)
    expect(await entity(long).read()).toMatchObject({ sum: 2 })
  })

  test('a handler that blocks its event loop for longer than its lock lasts commits once', async () => {
    await entity('busy').compute(2500)
    expect(await entity('busy').read()).toMatchObject({ sum: 1 })
  })

  test("the application's own transaction starts a run by a message, and cannot call an entity", async () => {
    const client = new Client({ connectionString: server.address })
    await client.connect()
    await client.query('BEGIN')
    const calling = driver.within(client, () => entity('within').add(1))
    await expect(calling).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    await driver.within(client, () => troupe.queue(item.queue).send(7, { key: 'within' }))
    await client.query('COMMIT')
    await client.end()
    await expect.poll(() => troupe.workflow(item).run('within').result()).toBe(7)
    await troupe.map(tallies).delete('within')
  })

  test('after a program is killed, its entities and runs go on in the other one, and its name is free', async () => {
    const workflow = troupe.workflow(order)
    const runs = await Promise.all(
      [1, 2, 3, 4, 5, 6].map((at) => workflow.start([at, 10], { id: `o${at}`, ...LONG_TIMEOUT })),
    )
    await until(async () => (await tallied()).length === 12)
    const adding = Promise.all(IDS.flatMap((id) => [entity(id).add(1), entity(id).add(1)]))
    await programs[0].end('SIGKILL')
    await Promise.all([adding, ...runs.map((run) => run.signal('tip', 100, LONG_TIMEOUT))])
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual([111, 112, 113, 114, 115, 116])
    expect(await tallied()).toEqual(Array(12).fill(1))
    const states = await Promise.all(IDS.map((id) => entity(id).read()))
    expect(states.map(({ sum }) => sum)).toEqual(IDS.map(() => 2))
    expect(new Set(await owners())).toEqual(new Set([programs[1].pid]))
    await until(async () => (await counterOf(programs[0])) === undefined)
  })
}

describe.skipIf(Postgres.programs() === undefined)('programs on PostgreSQL (skipped without it)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  describe('with direct connections', () => {
    testPrograms('direct', async () => server.address)
  })
  describe.skipIf(!Pgbouncer.isHere)('behind pgbouncer in transaction mode', () => {
    testPrograms('pooled', async () => (await Pgbouncer.before(server)).address)
  })
})
