import { Client } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { type PostgresDriver, type PostgresOptions, postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineEntity } from '../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { TroupeWith } from '../../src/api/runtime/troupe-with.ts'
import type { TroupeError } from '../../src/base/error.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { RELEASED } from './postgres-released.ts'

type OnPostgres = TroupeWith<PostgresDriver>

const counts = defineMap<number>('counts')
const others = defineMap<number>('Others')
/** Selects the rows of one map. A definition with a `limit` adds a row of the catalogue. */
const COUNTS = `FROM @.entries WHERE map = 'counts'`
const HOUR = 3_600_000

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('maps in PostgreSQL (skipped without it)', () => {
  const ends: (() => unknown)[] = []
  let server: Postgres
  let schema = ''
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start()
  })
  beforeEach(() => {
    schema = `test_${++tests}`
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })
  afterAll(() => server?.end())

  async function connect(options?: PostgresOptions) {
    const troupe = await open({ driver: postgres(server.address, { schema, ...options }) })
    ends.push(() => troupe.close())
    return troupe
  }

  /** Opens a connection. Its function runs SQL in which `@.` stands for the schema, and returns the first cell. */
  async function session(): Promise<(text: string) => Promise<unknown>> {
    const client = new Client({ connectionString: server.address })
    await client.connect()
    ends.push(() => client.end())
    return async (text) =>
      (await client.query({ text: text.replaceAll('@.', `${schema}.`), rowMode: 'array' })).rows?.[0]?.[0]
  }

  /** The statement with which a driver of 0.2.0 stores a small number. */
  function oldWrite(key: string, value: number): string {
    return `SELECT @.write('counts', '{${key}}', ARRAY['\\x010${value}'::bytea], '{NULL}', NULL, NULL, NULL)`
  }

  async function untilBlocked(): Promise<void> {
    await until(async () => (await server.run('SELECT count(*) FROM pg_locks WHERE NOT granted')) !== '0')
  }

  test('a list that needs no exact sizes stops counting, and leaves out a map whose keys have expired', async () => {
    const driver = postgres(server.address, { schema })
    const troupe = await open({ driver })
    ends.push(() => troupe.close())
    expect(await driver.maps.list?.({ enough: 2 })).toEqual([])
    await troupe.map(counts).setMany(['a', 'b', 'c'].map((key) => [key, 1]))
    await troupe.map(others).set('a', 1)
    await troupe.map(defineMap('brief')).set('a', 1, { ttl: 1 })
    await until(async () => (await troupe.map(defineMap('brief')).get('a')) === undefined)
    expect(await driver.maps.list?.({ enough: 2 })).toEqual([
      { name: 'Others', keys: 1 },
      { name: 'counts', keys: 2 },
    ])
  })

  test('the tables of 0.2.0 keep their keys, and a plain write clears a `ttl`', async () => {
    const sql = await session()
    await sql(`CREATE SCHEMA ${schema}; ${RELEASED[0]}; TRUNCATE @.about; INSERT INTO @.about VALUES (1, 1, 'troupe')`)
    await sql(oldWrite('a', 5))
    const map = (await connect()).map(counts)
    expect((await map.increment('a', 1)).value).toBe(6)
    await map.touch('a', HOUR)
    await sql(oldWrite('a', 7))
    expect(await map.get('a')).toMatchObject({ value: 7 })
    expect(await map.get('a')).not.toHaveProperty('ttl')
  })

  test('a write reads only the row of its key, although its connection has made the plan for an empty map', async () => {
    const sql = await session()
    await (await connect()).close()
    await sql(`BEGIN; ${oldWrite('a', 1)};
      INSERT INTO @.entries SELECT 'counts', n::text::bytea, '', 1 FROM generate_series(1, 1000) n; ${oldWrite('a', 2)}`)
    const fetched = await sql(`SELECT pg_stat_get_xact_tuples_returned('@.entries_pkey'::regclass)`)
    expect(Number(fetched)).toBeLessThan(10)
  })

  test('another program removes the expired keys of one that has ended, and a scan passes over them', async () => {
    const sql = await session()
    await (await connect()).close()
    await sql(`${oldWrite('z', 1)};
      INSERT INTO @.entries SELECT 'counts', n::text::bytea, '', 1, NULL, 1 FROM generate_series(1, 4500) n`)
    const keys: string[] = []
    for await (const { key } of (await connect()).map(counts).scan({ limit: 1 })) keys.push(key)
    expect(keys).toEqual(['z'])
    await until(async () => (await sql('SELECT count(*) FROM @.entries')) === '1')
    expect(await sql('SELECT count(*) FROM @.changes WHERE is_expired')).toBe('4500')
  })

  test('a key that is renewed just before its expiry never seems absent, although the commit comes later', async () => {
    const [map, sql] = [(await connect()).map(counts), await session()]
    await map.set('a', 1)
    await sql(`BEGIN; SELECT @.lock_map('counts')`)
    await server.run(`UPDATE ${schema}.entries SET expires_at = 1`)
    await sql('UPDATE @.entries SET expires_at = NULL')
    const reading = map.get('a')
    await until(
      async () => (await server.run(`SELECT 1 FROM pg_locks WHERE mode = 'ShareLock' AND NOT granted`)) !== '',
    )
    await sql('COMMIT')
    expect(await reading).toMatchObject({ value: 1 })
  })

  test.each([
    ['an increment', (troupe: OnPostgres, signal: AbortSignal) => troupe.map(counts).increment('a', 1, { signal })],
    [
      'a transaction',
      (troupe: OnPostgres, signal: AbortSignal) => troupe.transaction(async (t) => t.set(counts, 'a', 1), { signal }),
    ],
  ])('`outcome` cancels %s that still waits, and confirms one that has happened', async (_, call) => {
    const [troupe, asker, sql] = [await connect(), await connect(), await session()]
    const leaveWaiting = async (): Promise<string> => {
      await sql(`BEGIN; SELECT @.lock_map('counts')`)
      const end = new AbortController()
      const failing = call(troupe, end.signal).catch((error: unknown) => error)
      await untilBlocked()
      end.abort()
      return String(((await failing) as TroupeError).details.operationId)
    }
    const cancelled = await leaveWaiting()
    expect(await asker.outcome(cancelled)).toBe('not-committed')
    await sql('COMMIT')
    // This write waits behind the cancelled statement.
    await troupe.map(counts).set('b', 1)
    expect(await troupe.map(counts).get('a')).toBeUndefined()
    const done = await leaveWaiting()
    await sql('COMMIT')
    await until(async () => (await troupe.map(counts).get('a')) !== undefined)
    expect([await asker.outcome(cancelled), await asker.outcome(done)]).toEqual(['not-committed', 'committed'])
    expect(await (await connect({ schema: 'elsewhere' })).outcome(done)).toBe('unknown')
  })

  test('transfers in opposite order between two maps keep the total for every reader, without a deadlock', async () => {
    const [one, other] = [await connect(), await connect()]
    const totals = new Set<number>()
    const transfer = async (troupe: typeof one, from: typeof counts, to: typeof counts): Promise<void> => {
      for (let round = 0; round < 20; round++) {
        await troupe.transaction(async (t) => {
          t.set(from, 'a', ((await t.get(from, 'a')) ?? 0) - 1)
          t.set(to, 'a', ((await t.get(to, 'a')) ?? 0) + 1)
        })
        totals.add(
          await troupe.transaction(async (t) => ((await t.get(from, 'a')) ?? 0) + ((await t.get(to, 'a')) ?? 0)),
        )
      }
    }
    await Promise.all([transfer(one, counts, others), transfer(other, others, counts), transfer(one, counts, others)])
    expect([...totals]).toEqual([0])
    expect((await one.map(others).get('a'))?.value).toBe(20)
    await Promise.all([one.close(), other.close()])
    expect(await server.run('SELECT sum(deadlocks) FROM pg_stat_database')).toBe('0')
  })

  test('a handler and a transaction write keys with a `ttl`', async () => {
    const troupe = await connect()
    const jobs = defineQueue<number>('jobs')
    troupe.queue(jobs).work(({ value }, context) => context.set(others, 'a', value, { ttl: HOUR }))
    await troupe.transaction(async (t) => {
      t.set(counts, 'a', 1, { ttl: HOUR })
      t.emit(jobs, 2)
    })
    await until(async () => (await troupe.map(others).get('a')) !== undefined)
    for (const map of [counts, others]) expect((await troupe.map(map).get('a'))?.ttl).toBeGreaterThan(HOUR / 2)
  })

  test('an increment with an outdated fence changes nothing', async () => {
    const troupe = await connect()
    const fence = await troupe.lock('owner')
    await troupe.map(counts).increment('a', 1, { fence })
    await fence.release()
    await expect(troupe.map(counts).increment('a', 1, { fence })).rejects.toMatchObject({ code: 'FENCED' })
    expect((await troupe.map(counts).get('a'))?.value).toBe(1)
  })

  test("with `codec: 'json'`, counters and rate limits work, and a counter stays JSON", async () => {
    const [troupe, sql] = [await connect({ codec: 'json' }), await session()]
    const map = troupe.map(defineMap('counts'))
    await Promise.all([map.set('a', -5), map.set('text', '5'), map.set('half', 0.5)])
    await map.increment('a', 2)
    expect(await sql(`SELECT convert_from(value, 'UTF8') FROM @.entries WHERE key = 'a'`)).toBe('-3')
    for (const key of ['text', 'half'])
      await expect(map.increment(key, 1)).rejects.toMatchObject({ code: 'VALIDATION' })
    const limiter = troupe.rateLimit('logins', { limit: 1, per: HOUR })
    expect([(await limiter.take('a')).allowed, (await limiter.take('a')).allowed]).toEqual([true, false])
  })

  test("with `codec: 'json'`, `once` runs a task once, also if it returns nothing or what JSON lacks", async () => {
    const troupe = await connect({ codec: 'json' })
    for (const task of [() => {}, () => 'again']) expect(await troupe.once('nothing', task)).toBeUndefined()
    expect(await troupe.once('set', () => new Set([1]))).toEqual(new Set([1]))
    await expect(troupe.once('set', () => 'again')).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
  })

  test('a cache counts the keys that it had before, and keeps one that another program has read', async () => {
    const [writer, reader, sql] = [await connect(), await connect(), await session()]
    await sql(`INSERT INTO @.entries SELECT 'counts', n::text::bytea, '\\x0101', nextval('@.numbers')
      FROM generate_series(1, 10500) n`)
    const write = (keys: number) => writer.map(defineMap('counts', { limit: { keys } })).set('new', 1)
    await write(20_000)
    await until(async () => (await sql('SELECT keys FROM @.caches')) === '10501')
    await reader.map(counts).get('1')
    await until(async () => (await sql('SELECT key::text FROM @.uses ORDER BY used DESC LIMIT 1')) === '\\x31')
    await write(3)
    await until(async () => (await sql(`SELECT count(*) ${COUNTS}`)) === '3')
    expect(await sql(`SELECT string_agg(convert_from(key, 'UTF8'), ' ' ORDER BY key) ${COUNTS}`)).toBe('1 10500 new')
  })

  test('a cache is counted again if its changes are no longer kept, and forgotten if nobody trims it', async () => {
    const [troupe, sql] = [await connect(), await session()]
    const cache = troupe.map(defineMap('counts', { limit: { keys: 2 } }))
    await cache.set('a', 1)
    await until(async () => (await sql('SELECT keys FROM @.caches')) === '1')
    await sql(`${oldWrite('b', 1)}; ${oldWrite('c', 1)}; SELECT @.compact(@.clock() + 1)`)
    await cache.set('d', 1)
    await until(async () => (await sql(`SELECT count(*) ${COUNTS}`)) === '2')
    await until(async () => (await sql('UPDATE @.caches SET trimmed_at = 0 RETURNING 1')) === undefined)
    expect(await sql('SELECT count(*) FROM @.uses')).toBe('0')
  })

  test('old changes are deleted, also if there are more than one statement takes', async () => {
    const sql = await session()
    await connect()
    await sql(`INSERT INTO @.changes SELECT 'counts', n, '', NULL, 0 FROM generate_series(1, 25000) n`)
    await until(async () => (await sql('SELECT count(*) FROM @.changes')) === '0')
    expect(await sql('SELECT revision FROM @.compactions')).toBe('25000')
  })

  test.each(['clear', 'transaction'])('a %s comes after the writes that were called before it', async (call) => {
    const troupe = await connect()
    const map = troupe.map(counts)
    const writes = Array.from({ length: 30 }, (_, at) => map.set('a', at))
    await Promise.all([...writes, call === 'clear' ? map.clear() : troupe.transaction((t) => t.delete(counts, 'a'))])
    expect(await map.get('a')).toBeUndefined()
  })

  test("entities are refused at once with `codec: 'json'`", async () => {
    const cart = defineEntity('cart', { state: () => 0, handlers: { add: () => 1 } })
    const troupe = await connect({ codec: 'json' })
    expect(() => troupe.entity(cart, 'a')).toThrow("the driver 'postgres' cannot run entities")
    const opening = open({ driver: postgres(server.address, { schema, codec: 'json' }), entities: [cart] })
    await expect(opening).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  })
})
