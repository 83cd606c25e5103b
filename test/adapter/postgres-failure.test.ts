import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client, Pool } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { Database } from '../../src/adapter/postgres/connection/database.ts'
import { type PostgresOptions, postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { isTroupeError, TroupeError } from '../../src/base/error.ts'
import { open } from '../../src/platform/open.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, OsProcess, root, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { AWAY, outlasting } from './denial.ts'
import { WeakLine } from './weak-line.ts'

const notes = defineMap<string>('notes')
const jobs = defineQueue<string>('jobs')

afterAll(endAll)

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  )
}

function codeOf(error: unknown): string | undefined {
  return isTroupeError(error) ? error.code : undefined
}

describe.skipIf(Postgres.programs() === undefined)('PostgreSQL in use (skipped without it)', () => {
  const ends: (() => unknown)[] = []
  let server: Postgres
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start()
  })
  beforeEach(() => {
    tests++
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })
  afterAll(() => server?.end())

  /** Each test has tables of its own. */
  async function connect(address: string = server.address, options?: PostgresOptions) {
    const driver = postgres(address, { schema: `test_${tests}`, ...options })
    const troupe = await open({ driver })
    ends.push(() => troupe.close())
    return Object.assign(troupe, { driver })
  }

  async function newClient(): Promise<Client> {
    const client = new Client({ connectionString: server.address })
    client.on('error', () => {})
    await client.connect()
    ends.push(() => client.end())
    return client
  }

  async function weakLine(): Promise<{ readonly line: WeakLine; readonly address: string }> {
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    return { line, address: `postgres://test@${new URL(line.address).host}/postgres` }
  }

  test('a worker and a watch in PostgreSQL outlast a denial, and report it', async () => {
    const schema = `test_${tests}`
    await server.run('CREATE ROLE denied LOGIN SUPERUSER')
    const survivors = await outlasting({
      loops: ['worker', 'watch'],
      denied: postgres(server.address.replace('test@', 'denied@'), { schema }),
      other: postgres(server.address, { schema }),
      deny: () => server.run(`ALTER SCHEMA ${schema} OWNER TO test; ALTER ROLE denied NOSUPERUSER`),
      allow: () => server.run('ALTER ROLE denied SUPERUSER'),
    })
    expect(survivors).toEqual(['worker', 'watch'])
  })

  test('the health says when PostgreSQL is away', async () => {
    const { line, address } = await weakLine()
    const troupe = await connect(address)
    line.close()
    expect(await troupe.health({ timeout: 100 })).toEqual(AWAY)
  })

  test('when PostgreSQL is killed and restarted, a worker, a watch and a call that waits for a lock continue', async () => {
    const troupe = await connect()
    const [seen, done]: [string[], string[]] = [[], []]
    const controller = new AbortController()
    ends.push(() => controller.abort())
    const watching = (async () => {
      for await (const { key } of troupe.map(notes).watch({ signal: controller.signal })) seen.push(key)
    })()
    watching.catch(() => {})
    troupe.queue(jobs).work(({ value }) => void done.push(value))
    await troupe.queue(jobs).send('before')
    await until(() => done.includes('before'))
    const held = await troupe.lock('nightly', { ttl: 60_000 })
    const waiting = troupe.lock('nightly', { timeout: 60_000 })
    await server.kill()
    await server.restart()
    await troupe.map(notes).set('after', 'the restart')
    await troupe.queue(jobs).send('after')
    await until(() => seen.includes('after') && done.includes('after'))
    await held.release()
    expect((await waiting).token).toBeGreaterThan(held.token)
  })

  test('a program continues to work although PostgreSQL closes its connections repeatedly', async () => {
    const troupe = await connect()
    const done = new Set<string>()
    troupe.queue(jobs).work(({ value }) => void done.add(value), { concurrency: 5 })
    const sent: string[] = []
    for (let round = 0; round < 10; round++) {
      const sending = Array.from({ length: 20 }, async (_, at) => {
        await troupe.queue(jobs).send(`${round} ${at}`)
        sent.push(`${round} ${at}`)
      })
      const settled = Promise.allSettled(sending)
      await server.run('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()')
      await settled
    }
    await until(() => sent.every((job) => done.has(job)))
    expect(sent.length).toBeGreaterThan(0)
  })

  test('when a connection to PostgreSQL falls silent, its calls end at their timeout, and later calls use a new connection', async () => {
    const { line, address } = await weakLine()
    const troupe = await connect(address)
    await troupe.map(notes).set('a', 'before')
    line.silence()
    const calls = ['b', 'c'].map((key) => troupe.map(notes).set(key, 'perhaps', { timeout: 500 }))
    await Promise.allSettled([...calls, troupe.map(notes).get('a', { timeout: 500 })])
    await until(() => succeeds(troupe.map(notes).set('a', 'after')))
    expect((await troupe.map(notes).get('a'))?.value).toBe('after')
  })

  test('a lock holder that is cut off from PostgreSQL knows that its lock is lost before another process gets it', async () => {
    const { line, address } = await weakLine()
    const [weak, other] = [await connect(address), await connect()]
    const lock = await weak.lock('nightly', { ttl: 2000 })
    line.close()
    const next = await other.lock('nightly', { timeout: 60_000 })
    expect(lock.signal.aborted).toBe(true)
    expect(next.token).toBeGreaterThan(lock.token)
  })

  test('if a request for a lock is aborted while PostgreSQL works on it, nobody holds the lock afterwards', async () => {
    const [troupe, other] = [await connect(), await connect()]
    const schema = `test_${tests}`
    const blocker = await newClient()
    const key = `hashtext('${schema}.holds'), hashtext(encode('nightly', 'hex'))`
    await blocker.query(`SELECT pg_advisory_lock(${key})`)
    const controller = new AbortController()
    const asking = troupe.lock('nightly', { ttl: 600_000, signal: controller.signal })
    const count = (condition: string): Promise<string> =>
      server.run(`SELECT count(*) FROM pg_stat_activity WHERE ${condition}`)
    await until(async () => (await count("wait_event = 'advisory'")) === '1')
    const attempts = vi.spyOn(Database.prototype, 'attempt')
    ends.push(() => attempts.mockRestore())
    const isAnswered = (at: number): boolean => attempts.mock.settledResults[at]?.type === 'fulfilled'
    controller.abort(new Error('no longer needed'))
    await expect(asking).rejects.toThrow('no longer needed')
    await until(() => attempts.mock.calls.some(([{ text }], at) => text.includes('@.release') && isAnswered(at)))
    await blocker.query(`SELECT pg_advisory_unlock(${key})`)
    await until(async () => (await count("wait_event = 'advisory'")) === '0')
    await other.lock('nightly', { wait: false })
  })

  test('a program that changes the options of a queue in PostgreSQL gets a warning that names the changed ones', async () => {
    const [one, two] = [await connect(), await connect()]
    const warned = once(process, 'warning')
    await one.queue(defineQueue<string>('orders')).send('without rules')
    await one.queue(defineQueue<string>('orders', { maxAttempts: 3 })).send('first')
    await two.queue(defineQueue<string>('orders', { maxAttempts: 2, lease: 5000 })).send('second')
    expect(await warned).toMatchObject([
      { code: 'RULES_REPLACED', message: expect.stringContaining('now maxAttempts 2, leaseMs 5000.') },
    ])
  })

  test('workers continue after PostgreSQL was read-only for a while, as a former primary is after a failover', async () => {
    const troupe = await connect()
    const done: string[] = []
    troupe.queue(jobs).work(({ value }) => void done.push(value))
    const cut = 'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()'
    await server.run(`ALTER ROLE test SET default_transaction_read_only = on; ${cut}`)
    const refusal = (): Promise<unknown> => troupe.queue(jobs).send('refused', { timeout: 500 }).catch(codeOf)
    await until(async () => (await refusal()) === 'NO_QUORUM')
    // The outcome is rightly unknown if the time runs out during an attempt.
    const pause = () => troupe.queue(jobs).pause({ timeout: 500 })
    await until(() =>
      pause().then(
        () => false,
        ({ code, outcome }) => code === 'NO_QUORUM' && outcome === 'failed',
      ),
    )
    await server.run('BEGIN READ WRITE; ALTER ROLE test RESET default_transaction_read_only; COMMIT')
    await until(() => succeeds(troupe.queue(jobs).send('after')))
    await until(() => done.includes('after'))
    expect(done.at(-1)).toBe('after')
  })

  test.each([
    ['a refusal', ['FORBIDDEN'], 'failed'],
    ['a refusal after a lost answer', ['UNREACHABLE', 'FORBIDDEN'], 'unknown'],
    ['lost answers', ['UNREACHABLE'], 'unknown'],
  ] as const)('a move of a message that meets %s has the right outcome', async (_, codes, outcome) => {
    const troupe = await connect()
    const { id } = await troupe.queue(jobs).send('later', { delay: '1h' })
    const attempt = Reflect.get(Database.prototype, 'attempt')
    let count = 0
    const spy = vi.spyOn(Database.prototype, 'attempt').mockImplementation(function (this: Database, ...given) {
      if (!given[0].text.includes('move')) return attempt.apply(this, given)
      return Promise.reject(new TroupeError(codes[count++] ?? codes[0], 'planted'))
    })
    ends.push(() => spy.mockRestore())
    const timeout = codes.at(-1) === 'UNREACHABLE' ? 200 : 60_000
    await expect(troupe.driver.messages?.move?.('jobs', id, { dueAt: 0 }, { timeout })).rejects.toMatchObject({
      outcome,
    })
  })

  test('ten programs can start at once on an empty PostgreSQL database', async () => {
    for (let round = 0; round < 3; round++) {
      const options = { schema: `round_${round}` }
      const drivers = Array.from({ length: 10 }, () => postgres(server.address, options))
      await Promise.all(drivers.map(async (driver) => driver.connect?.({ timeout: 120_000 })))
      await Promise.all(drivers.map((driver, at) => driver.maps.set('m', `${at}`, new Uint8Array(1), {})))
      expect(await drivers[0]?.maps.list?.({})).toEqual([{ name: 'm', keys: 10 }])
      await Promise.all(drivers.map((driver) => driver.close()))
    }
  })

  test('`open` refuses settings of PostgreSQL with which a crash loses writes, and names them', async () => {
    ends.push(async () => {
      await server.run('ALTER SYSTEM RESET fsync')
      await server.run('SELECT pg_reload_conf()')
    })
    await server.run('ALTER SYSTEM SET fsync = off')
    await server.run('SELECT pg_reload_conf()')
    await until(async () => (await server.run('SHOW fsync')) === 'off')
    const refusal = { code: 'UNSUPPORTED', details: { setting: 'fsync' } }
    await expect(connect()).rejects.toMatchObject(refusal)
  })

  test('`open` rejects if no PostgreSQL answers or the password is wrong, and calls a password function for each connection', async () => {
    await server.run("CREATE ROLE app LOGIN SUPERUSER PASSWORD 'first'")
    const rules = join(server.directory, 'data', 'pg_hba.conf')
    writeFileSync(rules, `host all app 127.0.0.1/32 scram-sha-256\n${readFileSync(rules, 'utf8')}`)
    await server.run('SELECT pg_reload_conf()')
    const address = server.address.replace('test@', 'app@')
    let password = 'guess'
    const refused = open({ driver: postgres(address, { password }) })
    await expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    const without = open({ driver: postgres(address) })
    await expect(without).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringMatching(/set `password`/),
    })
    const encrypted = open({ driver: postgres(address, { password: 'first', tls: true }) })
    await expect(encrypted).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringMatching(/leave `tls` out/),
    })
    // Wait until the driver has closed its connections, because an open one would keep the process alive.
    await until(async () => (await server.run("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'")) === '0')
    password = 'first'
    const troupe = await connect(address, { password: () => password })
    await server.run("ALTER ROLE app PASSWORD 'second'")
    password = 'second'
    await server.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
    await until(() => succeeds(troupe.map(notes).set('a', 'note')))
    await server.kill()
    await expect(open({ driver: postgres(server.address) })).rejects.toMatchObject({ code: 'UNREACHABLE' })
    await server.restart()
  })

  test('any text comes back unchanged from PostgreSQL, also with characters that it does not store as text', async () => {
    const troupe = await connect()
    const [name, text] = ['a\u0000b', 'a\u0000b \ud800']
    await troupe.map(notes).set(name, text)
    expect((await troupe.map(notes).get(name))?.value).toBe(text)
    await troupe.queue(jobs).send(text, { key: name, headers: { name }, deduplicate: { id: name } })
    const failures: (string | undefined)[] = []
    const queue = troupe.queue(jobs)
    for await (const message of queue.receive()) {
      expect([message.value, message.key, message.headers.name]).toEqual([text, name, name])
      await message.reject(new Error(text))
      break
    }
    for await (const { lastError } of queue.deadLetters()) failures.push(lastError?.message)
    expect(failures).toEqual([text])
  })

  test('a watch on PostgreSQL that resumes after `history.retention` ends with COMPACTED if changes were deleted, and otherwise continues', async () => {
    const { driver } = await connect(undefined, { history: { retention: 1000 } })
    const first = await driver.maps.set('old', 'a', new Uint8Array(1), {})
    const last = await driver.maps.set('old', 'a', new Uint8Array(2), {})
    await until(async () => (await server.run(`SELECT count(*) FROM test_${tests}.changes`)) === '0')
    const watch = (from: bigint) =>
      driver.watches.watch('old', { from: '', until: '' }, { from })[Symbol.asyncIterator]()
    await expect(watch(first.revision).next()).rejects.toMatchObject({ code: 'COMPACTED' })
    const next = watch(last.revision).next()
    await driver.maps.set('old', 'b', new Uint8Array(3), {})
    expect((await next).value?.key).toBe('b')
  })

  test('`open` refuses a program whose `codec` differs from that of the PostgreSQL tables, because other programs could not read its values', async () => {
    await (await connect()).map(notes).set('a', 'note')
    const refused = connect(server.address, { codec: 'json' })
    await expect(refused).rejects.toMatchObject({ code: 'CONFLICT', details: { codec: 'troupe' } })
  })

  test('`within` refuses a PostgreSQL connection pool, and a connection that has not begun a transaction', async () => {
    const { driver } = await connect()
    const pool = new Pool({ connectionString: server.address })
    await expect(driver.within(pool, () => 1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await pool.end()
    const refused = driver.within(await newClient(), () => 1)
    await expect(refused).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringMatching(/begin a transaction/),
    })
  })

  test('a message that is sent within a PostgreSQL transaction of the application exists if and only if the transaction commits', async () => {
    const troupe = await connect()
    const client = await newClient()
    await client.query('CREATE TABLE orders (id int PRIMARY KEY)')
    const queue = troupe.queue(jobs)
    for (const [id, end] of ['ROLLBACK', 'COMMIT'].entries()) {
      await client.query('BEGIN')
      await client.query('INSERT INTO orders VALUES ($1)', [id])
      await troupe.driver.within(client, () => queue.send(`order ${id}`))
      expect((await queue.stats()).waiting).toBe(0)
      await client.query(end)
    }
    const found: string[] = []
    for await (const { value } of queue.peek()) found.push(value as string)
    expect(found).toEqual(['order 1'])
    await client.query('BEGIN')
    const change = troupe.driver.within(client, () => troupe.map(notes).set('a', 'note'))
    await expect(change).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  })

  test('a program that is killed after its PostgreSQL transaction commits has sent its message once, and one that is killed before has sent none', async () => {
    const queue = (await connect()).queue(jobs)
    await server.run('CREATE TABLE sold (name text)')
    for (const moment of ['before', 'after']) {
      const words = [join(root, 'test/adapter/postgres-sender.mjs'), server.address, `test_${tests}`, moment]
      expect(await new OsProcess(process.execPath, words).ended).toMatchObject({ signal: 'SIGKILL', stderr: '' })
    }
    // An open transaction hides its message, so wait until PostgreSQL has ended those of the killed programs.
    await until(
      async () => (await server.run("SELECT 1 FROM pg_stat_activity WHERE application_name = 'sender'")) === '',
    )
    expect(await server.run('SELECT name FROM sold')).toBe('after')
    const stored: unknown[] = []
    for await (const { value } of queue.peek()) stored.push(value)
    expect(stored).toEqual(['after'])

    const handled: unknown[] = []
    const worker = queue.work(({ value, attempt }) => void handled.push({ value, attempt }))
    await until(() => handled.length > 0)
    await worker.drain()
    expect(handled).toEqual([{ value: 'after', attempt: 1 }])
    for await (const left of queue.peek()) expect.unreachable(`the queue still has ${left.id}`)
  })

  test('a handler can acknowledge its message in its own PostgreSQL transaction, and gets the message again if the transaction fails', async () => {
    const troupe = await connect()
    const client = await newClient()
    await client.query('CREATE TABLE shipments (job text, attempt int)')
    const queue = troupe.queue(defineQueue<string>('shipping', { lease: 1000 }))
    queue.work(async ({ value }, { attempt, commit }) => {
      await client.query('BEGIN')
      await client.query('INSERT INTO shipments VALUES ($1, $2)', [value, attempt])
      await troupe.driver.within(client, commit)
      await client.query(attempt === 1 ? 'ROLLBACK' : 'COMMIT')
    })
    await queue.send('parcel')
    const rows = (): Promise<string> => server.run('SELECT * FROM shipments')
    await until(async () => (await rows()) !== '')
    expect(await rows()).toBe('parcel|2')
    const { waiting, leased, dead } = await queue.stats()
    expect([waiting, leased, dead]).toEqual([0, 0, 0])
  })

  test("with `codec: 'json'`, programs without Troupe read and write the same maps and queues", async () => {
    const troupe = await connect(undefined, { codec: 'json' })
    const orders = defineQueue<{ id: number }>('orders')
    const schema = `test_${tests}`
    await troupe.map(notes).set('a', 'note')
    const text = `SELECT convert_from(value, 'UTF8')::json FROM ${schema}.entries WHERE map = 'notes'`
    expect(await server.run(text)).toBe('"note"')
    await server.run(`SELECT ${schema}.send_json('orders', '{"id": 7}', key => 'ann', headers => '{"of": "psql"}')`)
    for await (const { value, key, headers } of troupe.queue(orders).receive()) {
      expect([value, key, headers]).toEqual([{ id: 7 }, 'ann', { of: 'psql' }])
      break
    }
    const lossy = troupe.map(defineMap<unknown>('notes')).set('b', new Map())
    await expect(lossy).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
  })

  test.each(['guide', 'reference'])('the SQL in the %s runs, and sends a message', async (part) => {
    const troupe = await connect(undefined, { codec: 'json' })
    const samples = blocks(`docs/${part}/engines/postgres.md`, 'sql').join('')
    await server.run(samples.replaceAll('troupe.', `test_${tests}.`))
    expect(await troupe.queue(defineQueue('orders')).stats()).toMatchObject({ waiting: 1 })
  })

  test("a key that an operator's index refuses fails alone, and other keys that are written with it are stored", async () => {
    const troupe = await connect()
    await server.run(`CREATE INDEX ON test_${tests}.changes (key)`)
    // Use random text, which cannot be compressed.
    const key = randomBytes(2000).toString('hex')
    const long = troupe.map(notes).set(key, 'note')
    const others = ['a', 'b'].map((name) => troupe.map(notes).set(name, 'note'))
    await expect(long).rejects.toMatchObject({ code: 'TOO_LARGE' })
    await Promise.all(others)
    expect((await troupe.map(notes).get('b'))?.value).toBe('note')
  })

  test('connecting to PostgreSQL ends with TIMEOUT while another process holds the lock that protects the creation of tables', async () => {
    const schema = `test_${tests}`
    const other = await newClient()
    await other.query(`SELECT pg_advisory_lock(hashtext('troupe'), hashtext('${schema}'))`)
    const driver = postgres(server.address, { schema })
    ends.push(() => driver.close())
    await expect(driver.connect?.({ timeout: 1000 })).rejects.toMatchObject({ code: 'TIMEOUT' })
  })

  test('in a queue in PostgreSQL with weights for some keys, messages whose keys have unusual characters are delivered too', async () => {
    const troupe = await connect()
    const [plain, unusual] = ['a', 'b\0']
    const queue = troupe.queue(defineQueue<string>('weighted', { perKey: { weights: { [plain]: 2, [unusual]: 2 } } }))
    const done: string[] = []
    queue.work(({ value }) => void done.push(value))
    await queue.send('one', { key: unusual })
    await queue.send('two', { key: plain })
    await until(() => done.length === 2)
    expect(done.toSorted()).toEqual(['one', 'two'])
  })

  test('a schedule in PostgreSQL that cannot fire does not delay the other schedules', async () => {
    const troupe = await connect()
    const done: string[] = []
    troupe.queue(jobs).work(({ value }) => void done.push(value))
    await troupe.schedule(jobs, 'broken', { cron: '0 0 1 1 *' }, { value: 'never' })
    await server.run(`UPDATE test_${tests}.schedules SET rule = '{"rule": {"cron": "?"}}', next_at = 1`)
    await troupe.schedule(jobs, 'sound', { every: 1000 }, { value: 'tick' })
    await until(() => done.includes('tick'))
    expect(done).not.toContain('never')
  })

  test('PostgreSQL deletes the results of messages when their time is over, even if no program uses the queue any more', async () => {
    await connect()
    const table = `test_${tests}.results`
    await server.run(`INSERT INTO ${table} VALUES ('gone', 1, '', 1)`)
    await expect.poll(() => server.run(`SELECT count(*) FROM ${table}`)).toBe('0')
  })
})
