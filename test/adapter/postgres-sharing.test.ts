/** The statements that calls share on PostgreSQL: those of peers, of concurrent commits, and of locks. */

import { Client } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { type PostgresDriver, postgres } from '../../src/adapter/postgres/postgres.ts'
import { postgresSetup } from '../../src/adapter/postgres/setup/setup.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { AcquireOptions, Fence, Peer, TransactionEffect } from '../../src/contract/contract.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const NOTHING = new Uint8Array(0)
const LOCK: AcquireOptions = {
  permits: 1,
  of: 1,
  ttl: 60_000,
  lockDelay: 0,
  wait: true,
  value: NOTHING,
  ...LONG_TIMEOUT,
}

describe.skipIf(Postgres.programs() === undefined)('the driver for PostgreSQL (skipped without it)', () => {
  const drivers: PostgresDriver[] = []
  let server: Postgres
  let schema = ''
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start()
  })
  beforeEach(() => {
    schema = `test_${++tests}`
  })
  afterEach(() => Promise.all(drivers.splice(0).map((driver) => driver.close())))
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  const sql = (text: string): Promise<string> => server.run(text.replaceAll('@.', `${schema}.`))

  async function connect(): Promise<PostgresDriver> {
    const driver = postgres(server.address, { schema })
    drivers.push(driver)
    await driver.connect?.(LONG_TIMEOUT)
    return driver
  }

  /** Joins with a driver of its own. A message is recorded as its length. */
  async function join() {
    const driver = await connect()
    const peers = new Set<Peer>()
    const events: (string | number)[] = []
    const membership = driver.peers.join('room', NOTHING, {
      joined: (peer) => {
        peers.add(peer)
        events.push('joined')
      },
      left: (peer) => {
        peers.delete(peer)
        events.push('left')
      },
      received: (_, bytes) => void events.push(bytes.length),
      hasRoom: () => {},
    })
    await membership.ready
    const send = (length: number): boolean => [...peers].every((peer) => peer.send(new Uint8Array(length)))
    return { driver, peers, events, send, id: membership.id }
  }

  describe('connects programs', () => {
    test('the schema may have a key word of SQL as its name, but not a name that PostgreSQL keeps for itself', async () => {
      schema = 'both'
      const ann = await join()
      const bob = await join()
      bob.send(3)
      await expect.poll(() => ann.events).toEqual(['joined', 3])
      await server.runFile(postgresSetup({ user: 'test', schema: 'user' }))
      expect(() => postgres(server.address, { schema: 'pg_jobs' })).toThrow("'pg_' at the beginning")
    })

    test('the messages of a program that joins, sends and closes arrive, and leave no parcel behind', async () => {
      const ann = await join()
      const bob = await join()
      for (const length of [1, 2 * 1024 * 1024]) bob.send(length)
      await bob.driver.close()
      await until(() => ann.events.includes('left'))
      expect(ann.events).toEqual(['joined', 1, 2 * 1024 * 1024, 'left'])
      await sql('UPDATE @.members SET expires_at = 0 WHERE room IS NULL')
      await until(async () => (await sql('SELECT (SELECT count(*) FROM @.parcels), count(*) FROM @.members')) === '0|1')
    })

    test('no message is lost or doubled while the server ends the connections of statements', async () => {
      const ann = await join()
      const bob = await join()
      let sent = 0
      const sending = setInterval(() => bob.send(sent % 100) && sent++, 1)
      for (let round = 0; round < 5; round++) {
        const before = ann.events.length
        await until(() => ann.events.length > before + 10)
        await sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
          WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND application_name NOT LIKE 'troupe.%'`)
      }
      clearInterval(sending)
      await until(() => ann.events.length > sent)
      expect(ann.events).toEqual(['joined', ...Array.from({ length: sent }, (_, at) => at % 100)])
    })

    test('a program whose listening connection has closed is removed, although its presence has not expired', async () => {
      const ann = await join()
      await sql("SELECT @.join_room(7, 'room', '\\x00000000')")
      await until(() => ann.events.includes('joined'))
      await sql("UPDATE @.members SET listener = 'closed', expires_at = @.clock() + 3600000 WHERE id = 7")
      await expect.poll(() => ann.events).toEqual(['joined', 'left'])
    })

    test('after a crash of the server, both programs see the other one leave and join again', async () => {
      const ann = await join()
      const bob = await join()
      await until(() => ann.peers.size === 1)
      await server.kill()
      await server.restart()
      await until(() => [ann, bob].every(({ events }) => events.length === 3))
      bob.send(5)
      await until(() => ann.events.includes(5))
      expect(ann.events).toEqual(['joined', 'left', 'joined', 5])
      expect([...ann.peers].map(({ id }) => id)).toEqual([bob.id])
    })
  })

  describe('shares a statement among concurrent commits', () => {
    const set = (key: string, more: object = {}): TransactionEffect => ({
      type: 'set',
      map: 'm',
      key,
      value: Uint8Array.of(1),
      ...more,
    })
    const send = (limit: number, more: object = {}): TransactionEffect => ({
      type: 'send',
      queue: { name: 'q', rules: defineQueue('q', { limit }).rules },
      message: {
        key: '',
        payload: Uint8Array.of(1),
        headers: {},
        priority: 0,
        delay: 0,
        ttl: Infinity,
        deduplication: undefined,
        ...more,
      },
    })
    const keys = (): Promise<string> => sql("SELECT string_agg(encode(key, 'escape'), '' ORDER BY key) FROM @.entries")

    /** Commits together, and returns the revision or the error code of each commit. */
    async function commitAll(
      { transactions }: PostgresDriver,
      commits: readonly (readonly TransactionEffect[])[],
      fences: readonly Fence[] = [],
    ): Promise<unknown[]> {
      const results = commits.map((effects, at) =>
        transactions.commit({ map: 'm', key: '' }, effects, {
          ...LONG_TIMEOUT,
          ...(fences[at] && { fence: fences[at] }),
        }),
      )
      return Promise.all(
        results.map((result) =>
          result.then(
            ({ revision }) => revision,
            ({ code }) => code,
          ),
        ),
      )
    }

    test('each commit gets the revision of its own last change, and one transaction writes them all', async () => {
      const driver = await connect()
      const gone = { type: 'delete', map: 'm', key: 'absent' } as const
      const revisions = await commitAll(driver, [[set('a'), set('b')], [set('c'), gone], [set('d')]])
      const stored = await Promise.all(['a', 'b', 'c', 'd'].map((key) => driver.maps.get('m', key, {})))
      const [a = 0n, ...others] = stored.map((entry) => entry.value && entry.revision)
      expect(revisions).toEqual(others)
      expect(revisions[0]).toBe(a + 1n)
      expect(await sql('SELECT count(DISTINCT xmin::text) FROM @.entries')).toBe('1')
    })

    test('a failed condition or an outdated fence refuses only its own commit, with its messages', async () => {
      const driver = await connect()
      const hold = await driver.locks.acquire('lock', LOCK)
      const commits = [
        [set('a'), send(9)],
        [set('b'), send(9)],
        [set('c'), set('d', { ifRevision: 5n }), send(9)],
        [set('e'), send(9)],
      ]
      const results = await commitAll(driver, commits, [hold, { name: 'lock', token: hold.token - 1n }])
      expect(results).toEqual([expect.any(BigInt), 'FENCED', 'CONFLICT', expect.any(BigInt)])
      expect([await keys(), await sql('SELECT count(*) FROM @.messages')]).toEqual(['ae', '2'])
    })

    test('a commit sees the change of an earlier one in the same batch', async () => {
      const absent = { type: 'expect', map: 'm', key: 'a', ifRevision: 0n } as const
      const commits = [[set('a', { ifRevision: 0n })], [set('a', { ifRevision: 0n })], [absent, set('b')], [set('c')]]
      const results = await commitAll(await connect(), commits)
      expect(results).toEqual([expect.any(BigInt), 'CONFLICT', 'CONFLICT', expect.any(BigInt)])
      expect(await keys()).toBe('ac')
    })

    test('a full queue refuses only the commit that finds no room', async () => {
      const commits = ['a', 'b', 'c'].map((key) => [set(key), send(2)])
      expect(await commitAll(await connect(), commits)).toEqual([expect.any(BigInt), expect.any(BigInt), 'FULL'])
      expect(await keys()).toBe('ab')
    })

    test.each([
      ['shared commits replace', (effects: TransactionEffect[]) => effects.map((effect) => [effect])],
      ['one commit replaces', (effects: TransactionEffect[]) => [effects]],
    ])('%s debounced messages without holding one during the wait for another', async (_, commitsOf) => {
      const driver = await connect()
      const timer = (id: string) => send(9, { deduplication: { id, mode: 'debounce', window: 0 } })
      await commitAll(driver, commitsOf([timer('b'), timer('a')]))
      const other = new Client(server.address)
      onTestFinished(() => other.end())
      await other.connect()
      await other.query(`BEGIN; SELECT FROM ${schema}.messages ORDER BY id LIMIT 1 FOR UPDATE`)
      const committing = commitAll(driver, commitsOf([timer('a'), timer('b')]))
      await until(async () => (await sql("SELECT count(*) FROM pg_stat_activity WHERE query ~ '[.]busy_rows'")) !== '0')
      const { rowCount } = await other.query(`SELECT FROM ${schema}.messages FOR UPDATE`)
      await other.query('COMMIT')
      expect(rowCount).toBe(2)
      for (const revision of await committing) expect(revision).toBeTypeOf('bigint')
      expect(await sql('SELECT count(*) FROM @.messages')).toBe('2')
    })

    test('shared commits set, keep and remove the expiry of keys', async () => {
      const driver = await connect()
      await commitAll(driver, [[set('a', { ttl: 3_600_000 })], [set('b', { ttl: 3_600_000 })]])
      await commitAll(driver, [[set('a', { keepTtl: true })], [set('b')]])
      expect(await sql('SELECT expires_at IS NOT NULL FROM @.entries ORDER BY key')).toBe('t\nf')
    })
  })

  describe('keeps locks', () => {
    const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

    test('a holder whose event loop was blocked for longer than the `ttl` knows of its loss before any timer', async () => {
      const hold = await (await connect()).locks.acquire('lock', { ...LOCK, ttl: 1000 })
      block(1000)
      expect(hold.lost.reason).toMatchObject({ code: 'LEASE_LOST' })
    })

    test('the renewer stops renewing a lock after its `pauseLimit`', async () => {
      const driver = await connect()
      const hold = await driver.locks.acquire('lock', { ...LOCK, ttl: 1000, pauseLimit: 700 })
      for (let left = 600; left > 0 && !hold.lost.aborted; left--) block(100)
      expect(hold.lost.aborted).toBe(true)
    })

    test('a lock with a `pauseLimit` gets longer terms from a server that answers more slowly than its `ttl`', async () => {
      const driver = await connect()
      await sql(`CREATE FUNCTION @.slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END';
        CREATE TRIGGER slow BEFORE INSERT ON @.holds FOR EACH ROW EXECUTE FUNCTION @.slow()`)
      const hold = await driver.locks.acquire('lock', { ...LOCK, ttl: 1000, pauseLimit: 60_000 })
      expect(hold.lost.aborted).toBe(false)
    })

    test('a waiting call renews its place in the line', async () => {
      const driver = await connect()
      const first = await driver.locks.acquire('lock', LOCK)
      const second = driver.locks.acquire('lock', { ...LOCK, ttl: 1000 })
      const ends = new Set([''])
      await until(async () => ends.add(await sql('SELECT expires_at FROM @.holds WHERE token IS NULL')).size > 3)
      await first.release({})
      expect((await second).token).toBeGreaterThan(first.token)
    })
  })
})
