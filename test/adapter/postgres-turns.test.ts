/** Every transaction on PostgreSQL ends, whoever else wants its keys. */

import { Client } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { required } from '../../src/base/assert.ts'
import { TURN_LIMIT_MS } from '../../src/base/limit.ts'
import type { Reserved, Turn } from '../../src/contract/contract.ts'
import { defineMap, defineQueue, defineWorkflow, open } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Pgbouncer } from './pgbouncer.ts'

const accounts = defineMap<number>('accounts')
const jobs = defineQueue<number>('jobs')
const BOB: Reserved = { map: 'accounts', key: 'bob', isWritten: true }
const LONG_TIMEOUT = { timeout: 120_000 }
const WAYS = Pgbouncer.isHere ? ['directly', 'behind pgbouncer'] : ['directly']

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined).each(WAYS)('turns in PostgreSQL, %s (skipped without it)', (way) => {
  const ends: (() => unknown)[] = []
  let server: Postgres
  let address: string
  let schema = ''
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start('max_connections=200')
    address = way === 'directly' ? server.address : (await Pgbouncer.before(server)).address
  })
  beforeEach(async () => {
    schema = `test_${++tests}`
    await (await connect()).troupe.close()
    // No turn lapses while the clock stands still, however slow the machine is.
    await setClock(0)
  })
  afterEach(() => Promise.all(ends.splice(0).map((end) => end())))
  afterAll(() => server?.end())

  async function setClock(time: number): Promise<void> {
    await server.run(`CREATE OR REPLACE FUNCTION ${schema}.clock() RETURNS bigint LANGUAGE sql AS 'SELECT ${time}'`)
  }

  async function connect() {
    const driver = postgres(address, { schema })
    const troupe = await open({ driver })
    ends.push(() => troupe.close())
    const reserve = async (...keys: Reserved[]): Promise<Turn> =>
      required(await driver.transactions.reserve?.(keys, TURN_LIMIT_MS, LONG_TIMEOUT), 'a turn')
    return { driver, troupe, map: troupe.map(accounts), reserve }
  }

  async function begin(): Promise<Client> {
    const client = new Client({ connectionString: address })
    await client.connect()
    ends.push(() => client.end())
    await client.query('BEGIN')
    return client
  }

  async function untilInLine(count: number): Promise<void> {
    await until(async () => (await server.run(`SELECT count(DISTINCT id) FROM ${schema}.tickets`)) === `${count}`)
  }

  test('sixteen programs on two hot keys commit in at most three runs on average', async () => {
    const programs = await Promise.all(Array.from({ length: 16 }, connect))
    let runs = 0
    const transfers = [...programs, ...programs].map(async ({ troupe }) => {
      for (let call = 0; call < 3; call++) {
        await troupe.transaction(async ({ get, set }) => {
          runs++
          const [ann = 0, bob = 0] = await Promise.all([get(accounts, 'ann'), get(accounts, 'bob')])
          set(accounts, 'ann', ann - 1)
          set(accounts, 'bob', bob + 1)
        }, LONG_TIMEOUT)
      }
    })
    await Promise.all(transfers)
    expect(await programs[0]?.map.get('bob')).toMatchObject({ value: 96 })
    expect(runs / 96).toBeLessThanOrEqual(3)
    await untilInLine(0)
  })

  test.each([
    ['get', 'its own'],
    ['get', 'another'],
    ['scan', 'its own'],
  ])('a function with `%s` commits in its second run, while %s program increments', async (how, whose) => {
    const own = await connect()
    const { map } = whose === 'another' ? await connect() : own
    const increments: Promise<unknown>[] = []
    await own.troupe.transaction(async ({ get, scan, set }) => {
      const bob = how === 'get' ? await get(accounts, 'bob') : (await scan(accounts, { prefix: 'b' }))[0]?.value
      increments.push(map.increment('bob', 1, LONG_TIMEOUT))
      await (increments.length === 1 ? increments[0] : untilInLine(2))
      set(accounts, 'bob', 10 * (bob ?? 0))
    }, LONG_TIMEOUT)
    expect(await Promise.all(increments)).toMatchObject([{ value: 1 }, { value: 11 }])
  })

  test('the step of a workflow commits in its second run, while another program increments', async () => {
    const { map } = await connect()
    const increments: Promise<unknown>[] = []
    const raise = defineWorkflow('raise', (run, factor: number) =>
      run.step('raise', async ({ get, set }) => {
        const bob = (await get(accounts, 'bob')) ?? 0
        increments.push(map.increment('bob', 1, LONG_TIMEOUT))
        await (increments.length === 1 ? increments[0] : untilInLine(2))
        set(accounts, 'bob', factor * bob)
      }),
    )
    await using troupe = await open({ driver: postgres(address, { schema }), workflows: [raise] })
    await (await troupe.workflow(raise).start(10, LONG_TIMEOUT)).result(LONG_TIMEOUT)
    expect(await Promise.all(increments)).toMatchObject([{ value: 1 }, { value: 11 }])
  })

  test('the writes of a held key keep their order, and those of other keys do not wait', async () => {
    const { map, reserve } = await connect()
    const turn = await reserve(BOB)
    const writes: ReturnType<typeof map.set>[] = []
    const writeUpTo = async (count: number): Promise<void> => {
      while (writes.length < count) {
        writes.push(map.set('bob', writes.length, LONG_TIMEOUT))
        await map.increment('ann')
      }
    }
    await writeUpTo(10)
    expect(await map.get('bob')).toBeUndefined()
    turn.release()
    await writeUpTo(20)
    const revisions = (await Promise.all(writes)).map(({ revision }) => Number(revision))
    expect(revisions).toEqual(revisions.toSorted((one, other) => one - other))
    expect(await map.get('bob')).toMatchObject({ value: 19 })
  })

  test('a write, a commit and a handler wait for an earlier turn, and a later turn waits for them', async () => {
    const { troupe, map, reserve } = await connect()
    const range = { ...BOB, key: 'b', until: 'c' }
    const first = await reserve(range)
    const commit = (key: string): Promise<void> => troupe.transaction((t) => t.set(accounts, key, 1), LONG_TIMEOUT)
    const waiting = Promise.all([map.set('b1', 1, LONG_TIMEOUT), commit('b2')])
    await Promise.all([commit('a'), commit('c'), troupe.queue(jobs).send(1)])
    troupe.queue(jobs).work((_, context) => context.set(accounts, 'b3', 1))
    await untilInLine(4)
    const second = (await connect()).reserve(range)
    await untilInLine(5)
    const values = () => Promise.all(['b1', 'b2', 'b3'].map(async (key) => (await map.get(key))?.value))
    expect(await values()).toEqual([undefined, undefined, undefined])
    first.release()
    await second
    expect(await values()).toEqual([1, 1, 1])
    await waiting
  })

  test('a write that gives up leaves the line, and never takes effect', async () => {
    const { map, reserve } = await connect()
    const [turn, abort, reason] = [await reserve(BOB), new AbortController(), new Error('enough')]
    const write = map.set('bob', 7, { ...LONG_TIMEOUT, signal: abort.signal })
    await untilInLine(2)
    abort.abort(reason)
    await expect(write).rejects.toBe(reason)
    await untilInLine(1)
    turn.release()
    expect(await map.increment('bob')).toMatchObject({ value: 1 })
  })

  test('turns that only read share a key, and those of a program that is gone lapse', async () => {
    const [gone, { map }] = [await connect(), await connect()]
    const read = { ...BOB, isWritten: false }
    await Promise.all([gone.reserve(read), gone.reserve(read)])
    gone.reserve(BOB).catch(() => {})
    await untilInLine(3)
    await gone.troupe.close()
    const write = map.increment('bob', 1, LONG_TIMEOUT)
    await untilInLine(4)
    await setClock(TURN_LIMIT_MS)
    expect(await write).toMatchObject({ value: 1 })
  })

  test('the transaction of a user who may only read runs again without a turn', async () => {
    const { map } = await connect()
    await server.run(`CREATE ROLE reader LOGIN; GRANT USAGE ON SCHEMA ${schema} TO reader;
      GRANT SELECT ON ALL TABLES IN SCHEMA ${schema} TO reader`)
    await using reader = await open({ driver: postgres(server.address.replace('test@', 'reader@'), { schema }) })
    const found = await reader.transaction(async ({ scan }) => {
      const entries = await scan(accounts)
      if (entries.length === 0) await map.set('bob', 1, LONG_TIMEOUT)
      return entries
    }, LONG_TIMEOUT)
    expect(found).toMatchObject([{ key: 'bob' }])
  })

  test.each(['get', 'scan'])('a commit comes after the held write of a key that `%s` has read', async (how) => {
    const { troupe, map, reserve } = await connect()
    const turn = await reserve(BOB)
    const write = map.set('bob', 7, LONG_TIMEOUT)
    let hasRun = false
    const copy = troupe.transaction(async ({ get, scan, set }) => {
      const bob = how === 'get' ? await get(accounts, 'bob') : (await scan(accounts, { prefix: 'b' }))[0]?.value
      set(accounts, 'ann', bob ?? 0)
      hasRun = true
    }, LONG_TIMEOUT)
    await until(() => hasRun)
    await untilInLine(2)
    turn.release()
    await Promise.all([write, copy])
    expect(await map.get('ann')).toMatchObject({ value: 7 })
  })

  test("a handler's commit comes after the held writes of its key", async () => {
    const { troupe, map, reserve } = await connect()
    const [fence, turn] = [await troupe.lock('writer', { ttl: 600_000 }), await reserve(BOB)]
    // Each write with a fence needs a statement of its own.
    const writes = Array.from({ length: 20 }, () => map.set('bob', 1, { ...LONG_TIMEOUT, fence }))
    let hasRun = false
    troupe.queue(jobs).work(({ value }, { set }) => {
      set(accounts, 'bob', value)
      hasRun = true
    })
    await troupe.queue(jobs).send(2, LONG_TIMEOUT)
    await until(() => hasRun)
    turn.release()
    await Promise.all(writes)
    await until(async () => (await server.run(`SELECT count(*) FROM ${schema}.messages`)) === '0')
    expect(await map.get('bob')).toMatchObject({ value: 2 })
  })

  test('`clear` is refused in a transaction of the application, whose rollback could not undo it', async () => {
    const { driver, map } = await connect()
    await map.set('bob', 1, LONG_TIMEOUT)
    await expect(driver.within(await begin(), () => map.clear())).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    expect(await map.get('bob')).toMatchObject({ value: 1 })
  })

  test('each kind of write keeps its place behind a held one', async () => {
    const { map, reserve } = await connect()
    const turn = await reserve(BOB)
    const add = () => map.increment('bob', 1, LONG_TIMEOUT)
    const writes = [
      () => map.set('bob', 10, LONG_TIMEOUT),
      () => map.delete('bob', LONG_TIMEOUT),
      () => map.setMany([['bob', 20]], LONG_TIMEOUT),
      () => map.update('bob', (value = 0) => 2 * value, LONG_TIMEOUT),
      () => map.clear(LONG_TIMEOUT),
    ].map(async (write) => (await Promise.all([write(), add()]))[1].value)
    await untilInLine(2)
    turn.release()
    expect(await Promise.all(writes)).toEqual([11, 1, 21, 43, 1])
  })

  test('the held writes of a program that closes fail', async () => {
    const [{ reserve }, { troupe, map }] = [await connect(), await connect()]
    await reserve(BOB)
    const write = () => map.increment('bob', 1, LONG_TIMEOUT).catch(({ code }) => code)
    const first = write()
    await untilInLine(2)
    const second = write()
    await troupe.close()
    expect([await first, await second]).toEqual(['CLOSED', 'CLOSED'])
  })

  test('a transaction of the application commits during a turn on a whole map', async () => {
    const { driver, troupe, reserve } = await connect()
    await reserve({ ...BOB, key: '', until: '' })
    const client = await begin()
    await driver.within(client, () => troupe.queue(jobs).send(1))
    await client.query('COMMIT')
    expect(await troupe.queue(jobs).stats()).toMatchObject({ waiting: 1 })
  })
})
