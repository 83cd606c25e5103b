import { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { inSchema } from '../../src/adapter/postgres/connection/database.ts'
import { VERSIONS } from '../../src/adapter/postgres/setup/migration.ts'
import { postgres, postgresSetup } from '../../src/entry/postgres.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('the upgrade of tables in PostgreSQL (skipped without it)', () => {
  let server: Postgres
  let schema = ''
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start()
    await server.run(`CREATE ROLE keeper; CREATE ROLE app;
      ALTER DEFAULT PRIVILEGES FOR ROLE keeper, test REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC`)
  })
  beforeEach(async () => {
    schema = `test_${tests++}`
    const tables = `${VERSIONS.slice(0, 3).join('')}; TRUNCATE @.about; INSERT INTO @.about VALUES (3, 1, 'troupe')`
    await server.runFile(`BEGIN; CREATE SCHEMA ${schema} AUTHORIZATION keeper; SET ROLE keeper; ${inSchema(schema, tables)};
      ${postgresSetup({ user: 'app', schema }).split('END $setup$;')[1]} COMMIT`)
  })
  afterAll(() => server?.end())

  async function session(): Promise<(text: string) => Promise<unknown[]>> {
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    return async (text) => (await client.query(inSchema(schema, text))).rows
  }

  async function upgrade(): Promise<void> {
    const driver = postgres(server.address, { schema })
    onTestFinished(() => driver.close())
    await driver.connect?.({ timeout: 120_000, maintains: false })
  }

  test('each table and function has the old owner and rights, and each logged table has a replica identity', async () => {
    await upgrade()
    const wrong = `SELECT relname FROM pg_class WHERE relnamespace = '${schema}'::regnamespace AND relkind IN ('r', 'S') AND (
        relowner <> 'keeper'::regrole OR NOT has_table_privilege('app', oid, 'UPDATE') OR has_table_privilege('public', oid, 'SELECT')
        OR relkind = 'r' AND relpersistence = 'p' AND relreplident <> 'f' AND pg_get_replica_identity_index(oid) IS NULL)
      UNION SELECT proname FROM pg_proc WHERE pronamespace = '${schema}'::regnamespace AND (proowner <> 'keeper'::regrole
        OR NOT has_function_privilege('app', oid, 'EXECUTE') OR has_function_privilege('public', oid, 'EXECUTE'))`
    expect(await server.run(wrong)).toBe('')
  })

  test('an open transaction delays only the upgrade, and can go on to use the other tables', async () => {
    const [application, other] = [await session(), await session()]
    await application('BEGIN; SELECT FROM @.messages')
    const upgrading = upgrade()
    for (const table of ['entries', 'queues', 'holds', 'visits']) {
      await until(async () => (await other(`SELECT FROM pg_locks WHERE NOT granted`)).length > 0)
      await Promise.all([application(`SELECT FROM @.${table}`), other('SELECT FROM @.messages')])
    }
    expect(await application('SELECT version FROM @.about')).toEqual([{ version: 3 }])
    await application('COMMIT')
    await upgrading
  })

  test('the SQL of `postgresSetup` keeps the settings of the transaction that runs it', async () => {
    const sql = await session()
    await sql(
      `BEGIN; SET LOCAL search_path = own; SET LOCAL lock_timeout = '7s'; ${postgresSetup({ user: 'app', schema })}`,
    )
    const settings = `SELECT current_setting('search_path') AS path, current_setting('lock_timeout') AS wait`
    expect(await sql(settings)).toEqual([{ path: 'own', wait: '7s' }])
  })
})
