/** An open transaction of the application holds up only those who use one of its deduplication ids. */

import { randomBytes } from 'node:crypto'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { defineMap, defineQueue, open, type QueueOptions } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const OLD_SNAPSHOT = 'ISOLATION LEVEL REPEATABLE READ; SELECT'

describe.skipIf(Postgres.programs() === undefined)('queues in PostgreSQL (skipped without it)', () => {
  let server: Postgres
  let tests = 0
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  async function start(options: QueueOptions = {}, name = `jobs-${++tests}`) {
    const engine = postgres(server.address, { codec: 'json' })
    await engine.connect?.(LONG_TIMEOUT)
    const troupe = await open({ driver: engine })
    onTestFinished(() => troupe.close())
    const definition = defineQueue<string>(name, options)
    const jobs = troupe.queue(definition)
    const begin = async (mode = '') => {
      const client = await new Client(server.address).connect()
      onTestFinished(() => client.end())
      await client.query(`BEGIN ${mode}`)
      const within = <Result>(call: () => Promise<Result>) => engine.within(client, call)
      const send: typeof jobs.send = (value, given) => within(() => jobs.send(value, { ...LONG_TIMEOUT, ...given }))
      return { within, send, sql: (text: string) => client.query(text) }
    }
    const work = (): string[] => {
      const handled: string[] = []
      jobs.work(({ value }) => void handled.push(value), { concurrency: 1 })
      return handled
    }
    return { troupe, definition, jobs, begin, work, name }
  }

  const whenOneWaits = () => expect.poll(() => server.run('SELECT count(*) FROM pg_locks WHERE NOT granted')).toBe('1')

  test.each<QueueOptions>([{}, { limit: 3 }, { limit: 2, overflow: 'drop-oldest' }])(
    'an open transaction holds up no sender, worker or starting program of a queue with the rules %j',
    async (options) => {
      const { jobs, begin, name } = await start(options)
      await jobs.sendAll(['a', 'b'])
      const [one, other] = [await begin(), await begin()]
      await one.send('open', { key: 'ann' })
      const later = await start(options, name)
      const handled = later.work()
      await expect.poll(() => handled).toEqual(['a', 'b'])
      await other.send('c', { key: 'ann' })
      await other.sql('COMMIT')
      await expect.poll(() => handled).toEqual(['a', 'b', 'c'])
      await one.sql('COMMIT')
      await expect.poll(() => handled).toEqual(['a', 'b', 'c', 'open'])
    },
  )

  test.each(['READ COMMITTED', 'REPEATABLE READ'])(
    'two transactions at %s send to new queues in opposite order',
    async (level) => {
      const { begin, name } = await start()
      const [one, other] = [await begin(`ISOLATION LEVEL ${level}`), await begin(`ISOLATION LEVEL ${level}`)]
      const send = (queue: string): string => `SELECT troupe.send_json('${name}.${queue}', '1')`
      await Promise.all([one.sql(send('a')), other.sql(send('b'))])
      await Promise.all([one.sql(send('b')), other.sql(send('a'))])
      await one.sql('COMMIT')
      await other.sql('COMMIT')
      expect(await server.run(`SELECT waiting FROM troupe.count(NULL) WHERE name LIKE '${name}.%'`)).toBe('2\n2')
    },
  )

  test('serializable transactions that send do not conflict', async () => {
    const { jobs, begin } = await start()
    await jobs.send('first')
    const both = [await begin('ISOLATION LEVEL SERIALIZABLE'), await begin('ISOLATION LEVEL SERIALIZABLE')]
    for (const each of both) await each.send('later', { key: 'ann' })
    for (const each of both) await each.sql('COMMIT')
    expect((await jobs.stats()).waiting).toBe(3)
  })

  test.each([
    ['COMMIT', ['a1', 'b2', 'last']],
    ['ROLLBACK', ['a1', 'b1', 'last']],
  ])(
    'transactions with ids in opposite order do not deadlock, and each id has one message after a %s',
    async (end, expected) => {
      const { begin, work } = await start()
      const handled = work()
      const [one, other] = [await begin(), await begin()]
      const as = (id: string) => ({ key: 'ann', deduplicate: { id, window: 3_600_000 } })
      await one.send('a1', as('a'))
      await other.send('b2', as('b'))
      await Promise.all([one.send('b1', as('b')), other.send('a2', as('a'))])
      await one.send('last', { key: 'ann' })
      await one.sql('COMMIT')
      await expect.poll(() => handled).toEqual(['a1'])
      await other.sql(end)
      await expect.poll(() => handled).toEqual(expected)
    },
  )

  test('the first id of a transaction waits for another one, and learns that it is a duplicate', async () => {
    const { begin } = await start()
    const [one, other] = [await begin(), await begin()]
    const { id } = await one.send('a', { deduplicate: 'a' })
    const second = other.send('a', { deduplicate: 'a' })
    await whenOneWaits()
    await one.sql('COMMIT')
    expect(await second).toMatchObject({ id, isDuplicate: true })
  })

  test('calls that wait for an id hold up only the later messages of their key', async () => {
    const { troupe, definition, jobs, begin, work } = await start()
    const users = defineMap<number>('users')
    const handled = work()
    const one = await begin()
    await one.send('undone', { deduplicate: 'a' })
    await one.send('undone', { deduplicate: 'b' })
    const commit = (id: string) =>
      troupe.transaction(async (t) => {
        t.set(users, id, 1)
        t.emit(definition, id, { deduplicate: id })
      }, LONG_TIMEOUT)
    const waiting = Promise.all([
      jobs.send('a', { key: 'ann', deduplicate: 'a', ...LONG_TIMEOUT }),
      jobs.send('after a', { key: 'ann', ...LONG_TIMEOUT }),
      commit('b'),
    ])
    await Promise.all([jobs.send('plain', LONG_TIMEOUT), commit('c'), troupe.map(users).set('d', 1, LONG_TIMEOUT)])
    await expect.poll(() => handled.toSorted()).toEqual(['c', 'plain'])
    await one.sql('ROLLBACK')
    await waiting
    await expect.poll(() => handled.length).toBe(5)
    expect(handled.filter((value) => value.endsWith('a'))).toEqual(['a', 'after a'])
  })

  test('a message whose id an open transaction uses holds up no acknowledgement of another', async () => {
    const { jobs, begin } = await start()
    for (const id of ['a', 'b', 'c']) await jobs.send(id, { deduplicate: id })
    const ends: (() => void)[] = []
    jobs.work(() => new Promise<void>((end) => void ends.push(end)), { concurrency: 3 })
    await expect.poll(() => ends.length).toBe(3)
    const one = await begin()
    await one.send('again', { deduplicate: 'a' })
    for (const end of ends) end()
    await expect.poll(async () => (await jobs.stats()).leased).toBe(1)
    await one.sql('COMMIT')
    await expect.poll(async () => (await jobs.stats()).leased).toBe(0)
  })

  test("transactions that acknowledge a message, and send each other's id, do not deadlock", async () => {
    const { jobs, begin, name } = await start()
    const both = [await begin(), await begin()]
    for (const each of both) await each.sql("SET deadlock_timeout = '1h'")
    for (const id of ['0', '1']) await jobs.send(id, { deduplicate: id })
    let ended = 0
    jobs.work(async ({ value }, { commit }) => {
      await both[Number(value)]?.within(commit).then(() => ended++)
    })
    await expect.poll(() => ended).toBe(2)
    await Promise.all(
      both.map((each, at) =>
        each.send('next', { deduplicate: { id: `${1 - at}`, mode: 'replace' }, delay: 3_600_000 }),
      ),
    )
    for (const each of both) await each.sql('COMMIT')
    await expect
      .poll(() => server.run(`SELECT count(deduplication) FROM troupe.messages WHERE queue = '${name}'`))
      .toBe('2')
  })

  test('the children of a flow end in transactions that are open together', async () => {
    const { jobs, definition, begin } = await start()
    const parent = await start()
    const handled = parent.work()
    const both = [await begin(), await begin()]
    await parent.jobs.sendFlow('all', (children) => void ['0', '1'].map((at) => children.send(definition, at)))
    let ended = 0
    jobs.work(async ({ value }, { commit }) => {
      await both[Number(value)]?.within(commit).then(() => ended++)
    })
    await expect.poll(() => ended).toBe(2)
    for (const each of both) await each.sql('COMMIT')
    await expect.poll(() => handled).toEqual(['all'])
  })

  test.each(['follower', 'flow'])('an acknowledgement with an old snapshot loses no later %s', async (kind) => {
    const { jobs, definition, begin } = await start({ retry: () => 0 })
    await jobs.send('first', { deduplicate: 'a' })
    const handled: string[] = []
    jobs.work(async ({ value, attempt }, { commit }) => {
      handled.push(value)
      if (value !== 'first' || attempt > 1) return
      const old = await begin(OLD_SNAPSHOT)
      if (kind === 'follower') await jobs.send(kind, { deduplicate: { id: 'a', mode: 'requeue' } })
      else await jobs.sendFlow(kind, (children) => children.send(definition, 'child', { deduplicate: 'a' }))
      try {
        await old.within(commit)
      } finally {
        await old.sql('COMMIT')
      }
    })
    await expect.poll(() => handled).toContain(kind)
  })

  test('a sender with an old snapshot does not double a message whose window is over', async () => {
    const { jobs, begin } = await start()
    const once = { deduplicate: { id: 'a', window: 0 } }
    const old = await begin(OLD_SNAPSHOT)
    await jobs.send('a', once)
    await jobs.stats()
    await expect(old.send('a', once)).rejects.toMatchObject({ details: { sqlState: '40001' } })
  })

  test('a purge that waits for an open transaction holds up no worker', async () => {
    const { jobs, begin, work } = await start()
    await jobs.send('free')
    await jobs.send('held', { deduplicate: 'a' })
    const one = await begin()
    await one.send('again', { deduplicate: 'a' })
    const purged = jobs.purge('waiting', LONG_TIMEOUT)
    await whenOneWaits()
    const handled = work()
    await expect.poll(() => handled).toEqual(['free'])
    await one.sql('COMMIT')
    await purged
  })

  test('a schedule that must replace a message of an open transaction holds up no other', async () => {
    const { troupe, definition, jobs, begin } = await start()
    const other = await start()
    const one = await begin()
    await troupe.schedule(definition, 'held', { every: 1000 }, { value: '', overlap: 'replace' })
    await new Promise((resolve) => jobs.work((_, { commit }) => one.within(commit).then(resolve)))
    await troupe.schedule(other.definition, 'free', { every: 1000 }, { value: '' })
    const handled = other.work()
    await expect.poll(() => handled.length).toBeGreaterThan(1)
  })

  test('overdue messages come in the order of their times, and before later ones', async () => {
    const { jobs, work, name } = await start()
    for (const hours of [3, 2, 1]) await jobs.send(`${hours}`, { delay: hours * 3_600_000 })
    await server.run(`UPDATE troupe.messages SET due_at = due_at - 36000000 WHERE queue = '${name}';
      UPDATE troupe.visits SET at = at - 36000000 WHERE queue = '${name}'`)
    await jobs.send('4', { key: 'ann' })
    await jobs.send('5')
    await jobs.send('0', { priority: 9 })
    const handled = work()
    await expect.poll(() => handled.join('')).toBe('012345')
  })

  test('keys and ids that differ only after 4,000 bytes stay whole and distinct', async () => {
    const { jobs } = await start({ perKey: { rate: { limit: 100, per: 1000 } } })
    const stem = randomBytes(3000).toString('base64')
    const keys = [`${stem}a`, `${stem}b`]
    for (const key of [...keys, ...keys]) await jobs.send('long', { key, deduplicate: key, delay: 1 })
    const seen: string[] = []
    jobs.work(({ key }) => void seen.push(key), { concurrency: 1 })
    await expect.poll(() => jobs.stats()).toMatchObject({ waiting: 0, delayed: 0, leased: 0 })
    expect(seen).toEqual(keys)
  })
})
