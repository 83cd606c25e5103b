/** A worker on PostgreSQL keeps its promises and its cost while many messages wait. */

import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineQueue, open, type Troupe } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const fetched = async (client: Client) =>
  (await client.query('SELECT sum(seq_tup_read + idx_tup_fetch)::int AS rows FROM pg_stat_xact_user_tables')).rows[0]
    .rows

describe.skipIf(Postgres.programs() === undefined)('a backlog in PostgreSQL (skipped without it)', () => {
  let server: Postgres
  let troupe: Pick<Troupe, 'queue' | 'close'>
  beforeAll(async () => {
    server = await Postgres.start('autovacuum=off')
    const driver = postgres(server.address)
    await driver.connect?.(LONG_TIMEOUT)
    troupe = await open({ driver })
  })
  afterAll(async () => {
    await troupe?.close()
    await server?.end()
    await endAll()
  })

  test('plans that were made for empty tables do not read the whole queue', async () => {
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    const send = (count: number) =>
      client.query(`SELECT FROM generate_series(1, ${count}) n, troupe.send('burst', ARRAY[n::text::bytea], '{x}', '{"{}"}', '{0}',
        NULL, NULL, NULL, ARRAY[(n + random())::text::bytea], '{drop}', '{600000}', NULL, NULL)`)
    const work = async () => {
      await send(3)
      const { rows } = await client.query("SELECT id FROM troupe.take('burst', 3, 1, 'worker', false)")
      const [done, dead, back] = rows.map(({ id }) => id)
      await client.query(`SELECT troupe.acknowledge('burst', '{${done}}', '{1}');
        SELECT troupe.settle_free('burst', '{${dead},${back}}', '{1,1}', '{rejected,release}', '{0,0}', NULL);
        SELECT troupe.remove('burst', '{${dead}}')`)
    }
    await client.query('VACUUM ANALYZE')
    await work()
    await send(800)
    await work()
    await client.query('BEGIN')
    const before = await fetched(client)
    await work()
    expect((await fetched(client)) - before).toBeLessThan(400)
  })

  test('a look behind a message reads no rows of other keys, and few large payloads', async () => {
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    const driver = postgres(server.address)
    onTestFinished(() => driver.close())
    const jobs = troupe.queue(defineQueue<unknown>('behind'))
    const { id: after } = await jobs.send(0, { key: 'own', ...LONG_TIMEOUT })
    await jobs.send(1, { key: 'own', ...LONG_TIMEOUT })
    await jobs.sendAll(upTo(1000), { key: 'other', ...LONG_TIMEOUT })
    const range = { ...LONG_TIMEOUT, after, key: 'own', isAfterKey: true, limit: 50 }
    const look = () => Array.fromAsync(required(driver.messages, 'messages').peek('behind', 'waiting', range))
    const asked = vi.spyOn(Client.prototype, 'query')
    onTestFinished(() => asked.mockRestore())
    expect(await look()).toHaveLength(1)
    const statements = asked.mock.calls.map(([given]) => given as unknown as { text?: string; values: unknown[] })
    const { text = '', values } = required(
      statements.findLast((each) => each.text?.includes('"firstError"')),
      'the statement',
    )
    await client.query('BEGIN')
    const before = await fetched(client)
    await client.query(text, values)
    expect((await fetched(client)) - before).toBeLessThan(100)

    for (const _ of upTo(20)) await jobs.send(new Uint8Array(400_000), { key: 'own', ...LONG_TIMEOUT })
    expect(await look()).toHaveLength(3)
  })

  test('the figures of a queue read few rows, and agree with its messages after each kind of change', async () => {
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    const jobs = troupe.queue(defineQueue<number>('counted', { maxAttempts: 1 }))
    await jobs.sendAll(upTo(1000), LONG_TIMEOUT)
    expect(await jobs.stats(LONG_TIMEOUT)).toMatchObject({ waiting: 1000 })
    await jobs.sendAll(upTo(1000), { key: 'one', ...LONG_TIMEOUT })
    await jobs.sendAll(upTo(1000), { delay: '1h', ...LONG_TIMEOUT })
    await jobs.sendAll(upTo(5), { delay: 1, ...LONG_TIMEOUT })
    const { rows } = await client.query("SELECT id FROM troupe.take('counted', 5, 1, 'worker', false)")
    const [done, dead, later] = rows.map(({ id }) => id)
    await client.query(`SELECT troupe.acknowledge('counted', '{${done}}', '{1}'), troupe.add_up(),
      troupe.settle('counted', '{${dead},${later}}', '{1,1}', '{retry,postpone}', '{0,3600000}', NULL)`)
    await client.query("BEGIN; SELECT troupe.send_json('counted', '1'); ROLLBACK")
    await expect.poll(() => jobs.stats()).toMatchObject({ waiting: 2000, delayed: 1001, leased: 2, dead: 1 })
    await client.query('BEGIN')
    const before = await fetched(client)
    await client.query("SELECT troupe.count('counted')")
    expect((await fetched(client)) - before).toBeLessThan(100)
  })

  test('a consumer does not rest while the backlog of a limited key hides another key', async () => {
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    const jobs = troupe.queue(defineQueue<string>('limited', { perKey: { rate: { limit: 1, per: '1h' } } }))
    await jobs.sendAll(Array(1000).fill('big'), { key: 'big', ...LONG_TIMEOUT })
    await client.query("SELECT troupe.send_json('limited', '1', 'big') FROM generate_series(1, 1500)")
    await jobs.send('small', { key: 'small', ...LONG_TIMEOUT })
    const take = async () => [
      (await client.query("SELECT key FROM troupe.take('limited', 5, 1, 'worker', false)")).rows.map(
        ({ key }) => `${key}`,
      ),
      (await client.query("SELECT troupe.next_take('limited') AS ms")).rows[0].ms,
    ]
    expect(await take()).toEqual([['big'], -Infinity])
    expect((await take())[0]).toEqual(['small'])
  })

  test('a worker keeps the order, and an urgent message comes next', async () => {
    const jobs = troupe.queue(defineQueue<number>('ordered'))
    await jobs.sendAll(upTo(100), LONG_TIMEOUT)
    const handled: number[] = []
    jobs.work(async ({ value }) => {
      if (handled.push(value) === 50) await jobs.send(-1, { priority: 9, ...LONG_TIMEOUT })
    })
    await expect.poll(() => handled).toEqual(upTo(100).toSpliced(50, 0, -1))
  })

  test('a worker whose acknowledgement waits leaves the next messages to others', async () => {
    const jobs = troupe.queue(defineQueue<number>('stuck', { lease: 3_600_000 }))
    await jobs.sendAll(upTo(20), LONG_TIMEOUT)
    const client = await new Client(server.address).connect()
    onTestFinished(() => client.end())
    const handled: number[] = []
    jobs.work(async ({ value }) => {
      if (value === 2) await client.query("BEGIN; SELECT FROM troupe.messages WHERE state = 'held' FOR UPDATE")
      handled.push(value)
    })
    await expect.poll(() => handled).toEqual([0, 1, 2])
    jobs.work(({ value }) => void handled.push(value))
    await expect.poll(() => handled.toSorted((one, other) => one - other)).toEqual(upTo(20))
  })
})
