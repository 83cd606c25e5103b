import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { type PostgresOptions, postgres, postgresSetup } from '../../src/entry/postgres.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Pgbouncer } from './pgbouncer.ts'

const notes = defineMap<string>('notes')
const jobs = defineQueue<unknown>('jobs', { retry: () => 1 })
const TEXT = '\\x41 ü 漢 \0 \\'
/** Troupe works with these settings also where it cannot change the session. */
const HARMLESS = `bytea_output=escape; extra_float_digits=0; standard_conforming_strings=off; backslash_quote=off;
  transform_null_equals=on; quote_all_identifiers=on; TimeZone='Pacific/Chatham'; DateStyle='SQL, DMY'; search_path='';
  IntervalStyle=sql_standard; plpgsql.variable_conflict=use_variable; check_function_bodies=off; row_security=off`
const HARMFUL = [
  'synchronous_commit=off',
  'default_transaction_isolation=serializable',
  'extra_float_digits=-15',
  'array_nulls=off',
  'exit_on_error=on',
  "plpgsql.extra_errors='all'",
  'search_path=shadows, pg_catalog',
]
const OTHERS = `client_encoding=LATIN1; lock_timeout=1; idle_in_transaction_session_timeout=1; jit_above_cost=0;
  jit_optimize_above_cost=0; parallel_setup_cost=0; min_parallel_table_scan_size=0; enable_indexscan=off`

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('a shared PostgreSQL database (skipped without it)', () => {
  const ends: (() => unknown)[] = []
  let server: Postgres
  let admin: pg.Client
  let tests = 0
  const sql = (text: string) => admin.query(text.replaceAll('@', `test_${tests}`))
  const setAll = (settings: string) => sql(settings.replace(/^|;/g, '$& ALTER ROLE test SET '))
  beforeAll(async () => {
    server = await Postgres.start()
    admin = await new pg.Client(server.address).connect()
    await sql(`CREATE ROLE app LOGIN; CREATE SCHEMA shadows;
      CREATE FUNCTION shadows.cardinality(bytea[]) RETURNS int LANGUAGE sql AS 'SELECT 1 / 0';
      CREATE FUNCTION shadows.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT NULL::timestamptz'`)
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
    await sql('ALTER ROLE test RESET ALL')
    tests++
  })
  afterAll(async () => {
    await admin?.end()
    await server?.end()
  })

  function driverOf(address = server.address, options?: PostgresOptions) {
    const driver = postgres(`${address}?connect_timeout=120`, { schema: `test_${tests}`, ...options })
    ends.push(() => driver.close())
    return driver
  }

  async function connect(address?: string, options?: PostgresOptions) {
    const logged: string[] = []
    const log = (...parts: unknown[]) => void logged.push(JSON.stringify(parts))
    const driver = driverOf(address, options)
    const troupe = await open({ driver, logger: { debug() {}, info() {}, warn: log, error: log } })
    ends.push(() => troupe.close())
    return Object.assign(troupe, { driver, logged })
  }

  async function pooler(): Promise<string> {
    const bouncer = await Pgbouncer.before(server)
    ends.push(() => bouncer.end())
    return bouncer.address
  }

  async function expectToWork(address?: string): Promise<void> {
    const troupe = await connect(address)
    const queue = troupe.queue(jobs)
    await troupe.map(notes).set(TEXT, TEXT, { fence: await troupe.lock('lock') })
    expect((await troupe.map(notes).get(TEXT))?.value).toBe(TEXT)
    const at = Date.now() + 3_600_001
    const { id } = await queue.send('later', { at })
    expect((await troupe.driver.messages.inspect('jobs', id, {}))?.dueAt).toBe(at)
    await sql(`INSERT INTO @.queues (name) VALUES ('troupe/dead/hook/jobs')`)
    await queue.send(TEXT, { key: TEXT, delay: 1, headers: { text: TEXT } })
    for await (const message of queue.receive()) {
      expect(message).toMatchObject({ value: TEXT, key: TEXT, headers: { text: TEXT } })
      await message.reject(new Error('no'))
      break
    }
    expect((await sql(`SELECT FROM @.messages WHERE queue = 'troupe/dead/hook/jobs'`)).rowCount).toBe(1)
    expect((await troupe.health({ timeout: 60_000 })).reasons).toEqual([])
  }

  test('Troupe works with unusual settings of its role, and unusual defaults of `pg`', async () => {
    await setAll([HARMLESS, ...HARMFUL, OTHERS].join(';'))
    const defaults = { ...pg.defaults }
    ends.push(() => Object.assign(pg.defaults, defaults))
    Object.assign(pg.defaults, { binary: true, query_timeout: 1 })
    await expect(expectToWork()).resolves.toBeUndefined()
  })

  test.skipIf(!Pgbouncer.isHere)(
    'behind a pooler, Troupe works with other formats, and changes no session',
    async () => {
      await setAll(HARMLESS)
      const address = await pooler()
      await expectToWork(address)
      const neighbour = await new pg.Client(address).connect()
      ends.push(() => neighbour.end())
      expect((await neighbour.query('SHOW bytea_output')).rows).toEqual([{ bytea_output: 'escape' }])
    },
  )

  test.skipIf(!Pgbouncer.isHere).each([...HARMFUL, 'session_replication_role=replica'])(
    'behind a pooler, `open` refuses %s with the remedy',
    async (setting) => {
      await setAll(setting)
      await expect(connect(await pooler())).rejects.toThrow(`ALTER ROLE … SET ${setting.split('=')[0]} =`)
    },
  )

  test.skipIf(!Pgbouncer.isHere)('behind a pooler, a setting that changes after `open` is reported', async () => {
    const troupe = await connect(await pooler())
    const endSessions = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_port > 0 AND pid <> pg_backend_pid()`
    await setAll('synchronous_commit=off').then(() => sql(endSessions))
    const told = expect.stringContaining('SET synchronous_commit = on')
    await expect.poll(async () => (await troupe.health()).reasons, { interval: 500, timeout: 120_000 }).toEqual([told])
    expect(troupe.logged).toContainEqual(told)
    await sql('ALTER ROLE test RESET ALL').then(() => sql(endSessions))
    await until(async () => (await troupe.health()).isWritable)
  })

  test('messages and records commit in a transaction that has settings of its own', async () => {
    const troupe = await connect()
    const settings = `${HARMLESS}; array_nulls=off; search_path=shadows, pg_catalog; session_replication_role=replica`
    await sql(`BEGIN; ${settings.replace(/^|;/g, '$& SET LOCAL ')}`)
    try {
      await troupe.driver.within(admin, async () => {
        await troupe.queue(jobs).send(TEXT)
        await troupe.queue(jobs).send(TEXT, { key: 'a' })
        await troupe.topic(defineTopic('news')).publish(TEXT)
      })
    } finally {
      await sql('COMMIT')
    }
    expect((await sql('SELECT FROM @.records')).rowCount).toBe(1)
    const seen: string[] = []
    troupe.queue(jobs).work(({ key, value }) => void seen.push(key + String(value)))
    await expect.poll(() => seen.toSorted()).toEqual([TEXT, `a${TEXT}`])
  })

  test('each UPDATE and DELETE of the functions has a condition, as the extension safeupdate demands', async () => {
    await connect()
    const { rows } =
      await sql(`SELECT proname FROM pg_proc, regexp_matches(prosrc, '(?:UPDATE|DELETE FROM) "@"[^;]*', 'g') found
      WHERE found[1] NOT LIKE '%WHERE%'`)
    expect(rows).toEqual([])
  })

  test('`open` refuses tables that other tools have changed, and names statements that correct them', async () => {
    const address = server.address.replace('test@', 'app@')
    await admin.query(postgresSetup({ user: 'app', schema: `test_${tests}` }))
    const changes = [
      'about ENABLE ROW LEVEL SECURITY',
      'messages REPLICA IDENTITY NOTHING',
      'staged_records DISABLE TRIGGER ALL',
    ]
    for (const change of changes) {
      await sql(`ALTER TABLE @.${change}`)
      const refusal = await connect(address).catch((error) => error)
      expect(refusal.code).toBe('UNSUPPORTED')
      await sql(refusal.message.split(': run ')[1])
    }
    await connect(address)
  })

  test('an error that repeats for one queue reaches the log, the health and a tool, until it ends', async () => {
    const [troupe, tool] = [await connect(), driverOf()]
    await tool.connect?.({ prepares: false, maintains: false })
    await troupe.queue(jobs).send('job')
    await sql(`CREATE FUNCTION @.audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no audit'; END $$;
      CREATE TRIGGER audit BEFORE UPDATE ON @.messages FOR EACH ROW EXECUTE FUNCTION @.audit()`)
    const seen: unknown[] = []
    for (const queue of [jobs, defineQueue('empty')]) troupe.queue(queue).work(({ value }) => void seen.push(value))
    const told = [expect.stringContaining('no audit')]
    await expect.poll(() => troupe.health()).toEqual({ isReady: true, isWritable: false, reasons: told })
    await expect.poll(() => tool.ping?.({}).catch(({ message }) => [message])).toEqual(told)
    expect(troupe.logged).toEqual(told)
    await sql('DROP TRIGGER audit ON @.messages')
    await until(async () => seen.length === 1 && (await troupe.health()).isWritable)
  })

  test('no message that `send_json` has accepted stops a worker', async () => {
    const troupe = await connect(undefined, { codec: 'json' })
    const names = [
      'troupe-parent',
      'troupe-request',
      'troupe-retry',
      'troupe-max-attempts',
      'troupe-firing',
      'traceparent',
    ]
    const values = [
      '7',
      '{"toString": 1}',
      '"\\u0000"',
      '"9999999999"',
      '"1e999 1e999 1e999 9"',
      JSON.stringify('[0,"x","\\u0000","\\u0000"]'),
    ]
    const headers = ['{}', ...names.flatMap((name) => values.map((value) => `{"${name}": ${value}}`))]
    const payloads = ['1e999', '"\\ud800"', '{"__proto__": 1}', '['.repeat(5000) + ']'.repeat(5000)]
    const calls = [
      ...headers.map((text) => `'1', headers => '${text}'`),
      ...payloads.map((text) => `'${text}'`),
      ...["key => ''", 'delay_ms => NULL', 'delay_ms => -9000000000000000000'].map((text) => `'1', ${text}`),
    ]
    for (const call of calls) await sql(`SELECT @.send_json('jobs', ${call})`)
    // Earlier versions have accepted headers that are no object.
    await sql(`UPDATE @.messages SET headers = 'null' WHERE headers::text = '{}'`)
    const seen = new Set<string>()
    troupe.queue(jobs).work(({ id, attempt, value }) => {
      seen.add(id)
      if (attempt === 1 && value === 1) throw new Error('again')
    })
    await until(() => seen.size === calls.length)
    const left = `SELECT headers::text, state, attempts FROM @.messages WHERE state IN ('ready', 'held') OR due_at < @.clock() AND state = 'retrying'`
    await expect.poll(async () => (await sql(left)).rows).toEqual([])
    const { id } = await troupe.queue(jobs).send('last')
    await until(() => seen.has(id))
  })
})
