/** The one statement by which a program on PostgreSQL finds its work and renews its leases. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type PostgresDriver, postgres } from '../../src/adapter/postgres/postgres.ts'
import type { AcquireOptions } from '../../src/contract/contract.ts'
import { defineMap, defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const LOCK: AcquireOptions = {
  permits: 1,
  of: 1,
  ttl: 6000,
  lockDelay: 0,
  wait: true,
  value: new Uint8Array(0),
  ...LONG_TIMEOUT,
}

describe.skipIf(Postgres.programs() === undefined)('the poll of the driver for PostgreSQL (skipped without it)', () => {
  let server: Postgres
  let driver: PostgresDriver
  let tests = 0
  const named = (text: string): string => text.replaceAll('@.', `test_${tests}.`)
  const sql = (text: string): Promise<string> => server.run(named(text))
  beforeAll(async () => {
    server = await Postgres.start()
  })
  beforeEach(async () => {
    driver = postgres(server.address, { schema: `test_${++tests}` })
    await driver.connect?.({ ...LONG_TIMEOUT, maintains: false })
    return () => driver.close()
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  async function session(first: string): Promise<Client> {
    const client = new Client(server.address)
    await client.connect()
    onTestFinished(() => client.end())
    await client.query(named(first))
    return client
  }

  /** Resolves when the last statements were all polls. */
  async function onlyPolls(): Promise<void> {
    using query = vi.spyOn(Client.prototype, 'query')
    const texts = (): string[] => query.mock.calls.slice(-5).map(([first]) => String(Object(first).text))
    await until(() => texts().filter((text) => text.includes('.answer(')).length === 5)
  }

  /** Lets the program 7 carry the lock 'shard'. */
  const carry = (term: number): Promise<string> =>
    sql(`SELECT @.acquire(1, 'shard', 1, 1, '', 0, 0, false); SELECT @.carry(7, ${term}, '{1}')`)

  test('waiting loops make no statements of their own, and find changes that send no notification', async () => {
    await using troupe = await open({ driver })
    const seen = new Set<string>()
    const follow = async (name: string, all: AsyncIterable<unknown>): Promise<void> => {
      for await (const _ of all) seen.add(name)
    }
    const topic = troupe.topic(defineTopic<number>('news.a'))
    const [jobs, unserved] = [troupe.queue(defineQueue<number>('jobs')), troupe.queue(defineQueue<number>('unserved'))]
    const { id } = await unserved.send(1)
    jobs.work(() => void seen.add('worker'))
    await sql("SELECT @.acquire(1, 'lock', 1, 1, '', 3600000, 0, false)")
    void Promise.allSettled([
      follow('watch', troupe.map(defineMap('map')).watch()),
      follow('subscription', topic.subscribe()),
      follow('group', topic.subscribe({ group: 'group' })),
      follow('pattern', troupe.subscribe('news.*')),
      follow('observer', driver.elections.observe('lock', {})),
      driver.locks.acquire('lock', LOCK).then(() => seen.add('lock')),
      driver.flows.result('unserved', id, LONG_TIMEOUT).then(() => seen.add('result')),
    ])
    await onlyPolls()
    seen.clear()
    const client = await session(`BEGIN; DELETE FROM @.messages; DELETE FROM @.holds WHERE holder = 1;
      INSERT INTO @.changes VALUES ('map', nextval('@.numbers'), 'key', NULL, @.clock())`)
    await driver.within(client, () => jobs.send(1).then(() => topic.publish(1)))
    await client.query('COMMIT')
    await expect
      .poll(() => [...seen].sort().join(' '))
      .toBe('group lock observer pattern result subscription watch worker')
  })

  test('messages expire in a queue without a worker', async () => {
    await using troupe = await open({ driver })
    await troupe.queue(defineQueue<number>('jobs', { deadLetter: { retention: '1d' } })).send(1, { ttl: 1 })
    await expect.poll(() => sql('SELECT death FROM @.messages')).toBe('expired')
    await sql('UPDATE @.messages SET died_at = 0')
    await expect.poll(() => sql('SELECT count(*) FROM @.messages')).toBe('0')
  })

  test('a worker that could not take messages for longer than a lease uses up no attempt', async () => {
    await using troupe = await open({ driver })
    const jobs = troupe.queue(defineQueue<number>('jobs', { lease: 2000 }))
    await jobs.send(1)
    await sql("ALTER TABLE @.messages ADD CONSTRAINT broken CHECK (state <> 'held')")
    const attempts: number[] = []
    jobs.work(({ attempt }) => sleep(50).then(() => void attempts.push(attempt)))
    await until(async () => !(await troupe.health()).isWritable)
    await sql('ALTER TABLE @.messages DROP CONSTRAINT broken')
    await until(async () => (await sql('SELECT count(*) FROM @.messages')) === '0')
    expect(attempts).toEqual([1])
  })

  test('a worker stays listed, although its row is not written', async () => {
    await using troupe = await open({ driver })
    troupe.queue(defineQueue('jobs')).work(() => {})
    await until(
      async () => (await sql('SELECT count(*) FROM @.consumers c, @.sightings WHERE c.id = ANY (consumers)')) === '1',
    )
    await sql('UPDATE @.consumers SET seen_at = 0; SELECT @.forget_old()')
    expect(await sql("SELECT count(*) FROM @.present('jobs')")).toBe('1')
  })

  test('a locked table and a fenced transaction hold up no renewal', async () => {
    await driver.connect?.(LONG_TIMEOUT)
    const holds = [
      await driver.locks.acquire('a', LOCK),
      await driver.locks.acquire('b', { ...LOCK, pauseLimit: 60_000 }),
    ]
    const client = await session('BEGIN; LOCK @.messages, @.entries; SELECT @.is_held(name, token) FROM @.holds')
    await onlyPolls()
    await client.query('ROLLBACK')
    expect(holds.map(({ lost }) => lost.aborted)).toEqual([false, false])
  })

  test('a message keeps its lease while all other statements wait for a locked table', async () => {
    await using troupe = await open({ driver: postgres(server.address, { schema: `test_${tests}`, connections: 3 }) })
    const jobs = troupe.queue(defineQueue<number>('jobs'))
    await jobs.send(1)
    const { value: message } = await jobs.receive()[Symbol.asyncIterator]().next()
    const client = await session('BEGIN; LOCK @.entries')
    const reads = Array.from({ length: 30 }, (_, at) => troupe.map(defineMap(`map-${at}`)).get('key', LONG_TIMEOUT))
    await until(async () => (await sql('SELECT 1 FROM pg_locks WHERE NOT granted')) !== '')
    await message.extend(3_600_000, LONG_TIMEOUT)
    await client.query('ROLLBACK')
    expect(await sql('SELECT lease_ends > @.clock() + 3000000 FROM @.messages')).toBe('t')
    await Promise.all(reads)
  })

  test("if the server's clock steps past the end of a lock, the next holder fences the former, who is told", async () => {
    const former = await driver.locks.acquire('lock', LOCK)
    const client = await session(`BEGIN; SELECT FROM @.holds FOR UPDATE; ALTER FUNCTION @.clock RENAME TO own_clock;
      CREATE FUNCTION @.clock() RETURNS bigint LANGUAGE sql AS 'SELECT @.own_clock() + 3600000'`)
    await client.query(named("SELECT @.acquire(1, 'lock', 1, 1, '', 3600000, 0, false); COMMIT"))
    expect(await sql(`SELECT token > ${former.token}, @.is_held('lock', ${former.token}) FROM @.holds`)).toBe('t|f')
    await until(() => former.lost.aborted)
  })

  test('the lock of a silent program is free, but not while its renewal is committing', async () => {
    await carry(0)
    const client = await session("BEGIN; SELECT @.carry(7, 0, '{1}')")
    const tryLock = () => driver.locks.acquire('shard', { ...LOCK, wait: false })
    await expect(tryLock()).rejects.toMatchObject({ code: 'LOCKED' })
    await client.query('COMMIT; SELECT pg_sleep(0.01)')
    await tryLock()
    expect(await sql("SELECT * FROM @.carry(7, 1000, '{1}')")).toBe('1|t')
  })

  test.each([
    ['its program no longer renews it', "SELECT @.carry(7, 7200000, '{}')"],
    ['a migration freezes the tables', "SELECT @.mark('{engine}', 'frozen', 1, '', '')"],
  ])('a carried lock ends with its last term if %s', async (_, statement) => {
    await carry(3_600_000)
    const end = await sql('SELECT until FROM @.beats')
    await sql(statement)
    expect(await sql('SELECT expires_at FROM @.holds')).toBe(end)
  })

  test("after the server's clock has stepped back, the next renewal ends on time", async () => {
    await carry(1500)
    await sql(`SELECT @.acquire(n, 'lock', 1, 1, '', 10000, 0, true) FROM generate_series(2, 3) n;
      SELECT @.join_room(8, 'room', ''), @.sight(8, NULL); ALTER FUNCTION @.clock RENAME TO own_clock;
      CREATE FUNCTION @.clock() RETURNS bigint LANGUAGE sql AS 'SELECT @.own_clock() - 3600000';
      SELECT @.answer(false, '{carried,lease,place,member}', '{"","","",""}', '{1,2,3,8}', '{7}', '{1500}')`)
    const later = '@.clock() + 20000'
    await sql(`SELECT @.end_programs(${later})`)
    expect.soft(await sql(`SELECT holder FROM @.holds WHERE expires_at > ${later}`)).toBe('')
    expect(await sql(`SELECT @.lost_members(0, ${later})`)).toBe('8')
  })

  test('renewals leave a poll whose other questions stay slow', async () => {
    await sql(
      `CREATE OR REPLACE FUNCTION @.last_change(in_map text) RETURNS bigint LANGUAGE sql AS 'SELECT 1 FROM pg_sleep(0.05)'`,
    )
    await using troupe = await open({ driver })
    troupe
      .map(defineMap('map'))
      .watch()
      [Symbol.asyncIterator]()
      .next()
      .catch(() => {})
    await driver.locks.acquire('a', { ...LOCK, ttl: 3000 })
    using query = vi.spyOn(Client.prototype, 'query')
    await expect.poll(() => query.mock.calls.map(([first]) => Object(first).values?.[0])).toContainEqual(['lease'])
  })

  test("the renewal of an application's lock finds its row without an index, and no other row at a wrong address", async () => {
    const client = await session("SELECT @.acquire(1, 'lock', 1, 1, '', 60000, 0, false); BEGIN")
    const scans = async () =>
      (await client.query(named("SELECT pg_stat_get_xact_numscans('@.holds_pkey'::regclass)"))).rows
    const text = named("SELECT * FROM @.answer(true, '{lease}', $1, $2, '{}', '{}')")
    const renew = async (holder: number, address: string) => (await client.query(text, [[address], [holder]])).rows[0]
    const { note } = await renew(1, '(999,1)')
    expect(await renew(2, note)).toMatchObject({ answer: 0 })
    const before = await scans()
    expect(await renew(1, note)).toMatchObject({ answer: Number.POSITIVE_INFINITY })
    expect(await scans()).toEqual(before)
  })

  test('after the renewals of ten minutes under an open snapshot, a renewal reads less than twice as many pages', async () => {
    await carry(1500)
    const client = await session("SELECT @.join_room(8, 'room', '')")
    const renewal = named(
      `SELECT @.answer(false, '{carried,member,consumer,silence}', '{"","","",""}', '{1,8,9}', '{7,0,7}', '{1500}')`,
    )
    const pagesAfter = async (renewals: number): Promise<number> => {
      for (let left = renewals; left > 0; left--) await client.query(renewal)
      const { rows } = await client.query(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${renewal}`)
      return rows[0]['QUERY PLAN'][0].Plan['Shared Hit Blocks']
    }
    const before = await pagesAfter(10)
    await session('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM @.about')
    const after = await pagesAfter(1200)
    expect(after).toBeLessThan(2 * before)
  })
})
