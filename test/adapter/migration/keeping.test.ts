/** A migration keeps all rules and idempotency keys, and creates nothing by mistake. */

import { randomBytes } from 'node:crypto'
import { Client } from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { inSchema } from '../../../src/adapter/postgres/connection/database.ts'
import { postgres } from '../../../src/adapter/postgres/postgres.ts'
import { CARRIED } from '../../../src/adapter/postgres/schema/locks.ts'
import type { QueueRules, TopicRules } from '../../../src/contract/contract.ts'
import { type CompleteDriver, completeDriver } from '../../../src/contract/middleware/complete.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  open,
  type Troupe,
} from '../../../src/entry/index.ts'
import { driverOfUrl } from '../../../src/tool/cli/client/engine-url.ts'
import { endAll, until } from '../../process/os-process.ts'
import { Postgres } from '../../process/postgres.ts'
import { RELEASED } from '../postgres-released.ts'
import { all, closeAll, closedLater, type Engine, engineOf, LONG_TIMEOUT, MigratingTerminal, migrate } from './stage.ts'

const having = (part: string): unknown => expect.stringContaining(part)
const SWITCHED = [0, having('switched to')]
const DAY = 86_400_000
const orders = defineQueue<string>('orders', { maxAttempts: 1 })
/** No value is the default. A new rule does not compile until it is here. */
const QUEUE_RULES: Required<Omit<QueueRules, 'omitted'>> = {
  order: 'none',
  maxAttempts: 7,
  leaseMs: 8000,
  limit: 9,
  overflow: 'block',
  concurrency: 10,
  keyConcurrency: 2,
  rate: 11,
  ratePeriodMs: 12_000,
  keyRate: 13,
  keyRatePeriodMs: 14_000,
  deadKeepMs: 15_000,
  single: true,
  keyWeights: { 'é\0': 16 },
  keyLimit: 900,
  attemptMs: 17_000,
}
const TOPIC_RULES: Required<Omit<TopicRules, 'omitted'>> = {
  partitions: 3,
  keepMs: DAY,
  keepBytes: 100_000,
  keepCount: 5,
  compact: true,
}

async function driverOf({ url }: Engine): Promise<CompleteDriver> {
  const [, node] = url.split('troupe://')
  const driver = await (node === undefined ? driverOfUrl(url) : new MigratingTerminal().openDriver([node]))
  return closedLater(completeDriver(driver))
}

async function rulesIn(engine: Engine): Promise<unknown> {
  const { migration, topicAdmin, schedules } = await driverOf(engine)
  const plans = (await schedules.schedules(LONG_TIMEOUT)).map((each) => ({ ...each, payload: [...each.payload] }))
  expect(await migration?.expiry?.('plain', 'yearly', LONG_TIMEOUT)).toBe(400 * DAY)
  return [await migration?.queues(LONG_TIMEOUT), await topicAdmin.topics(LONG_TIMEOUT), plans]
}

/** Adds a message, and lets it and all dead letters fail. Notes their idempotency keys. */
async function failAll(troupe: Troupe, keys: Map<string, Set<string>>): Promise<void> {
  const queue = troupe.queue(orders)
  const count = keys.size + 1
  for (const { headers } of await all(queue.deadLetters())) expect(headers).toEqual({})
  await queue.redrive()
  await queue.send(`${count}`, LONG_TIMEOUT)
  const worker = queue.work(({ value, headers }, { idempotencyKey }) => {
    keys.set(value, new Set([...(keys.get(value) ?? []), idempotencyKey('charge'), ...Object.keys(headers)]))
    throw new Error('the mail server is down')
  })
  await until(async () => (await queue.stats()).dead === count)
  await worker.drain()
}

describe.skipIf(Postgres.programs() === undefined)('a migration (skipped without PostgreSQL)', () => {
  let server: Postgres
  const hasSchema = async (name: string): Promise<boolean> =>
    (await server.run(`SELECT to_regnamespace('${name}')`)) !== ''
  beforeAll(async () => {
    server = await Postgres.start('autovacuum=off')
  })
  afterEach(closeAll)
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  test('keeps each rule of queues, topics, groups and schedules in both directions', async () => {
    const [own, other] = [await engineOf('troupe', server), await engineOf('postgres', server)]
    const [troupe, driver] = [await own.open(), await driverOf(own)]
    const content = { key: 'k', payload: new Uint8Array(1), headers: {} }
    const message = { ...content, delay: 0, ttl: Infinity, priority: 0, deduplication: undefined }
    for (const [name, value] of Object.entries(QUEUE_RULES)) {
      const rules = { ...orders.rules, single: name === 'rate' || name === 'concurrency', [name]: value } as QueueRules
      await driver.queues.send({ name, rules }, message, LONG_TIMEOUT)
    }
    await driver.queueAdmin.pause('limit', true, LONG_TIMEOUT)
    await driver.topics.publish({ name: 'news', rules: TOPIC_RULES }, content, LONG_TIMEOUT)
    const plain = troupe.topic(defineTopic('plain'))
    await plain.publish(1, LONG_TIMEOUT)
    for await (const batch of plain.subscribe({ group: 'yearly', from: 'earliest', retention: 400 * DAY })) {
      await batch.commit()
      break
    }
    const options = {
      value: 'v',
      headers: { a: 'b' },
      missed: 'all',
      overlap: 'skip',
      until: Date.now() + 999 * DAY,
    } as const
    await troupe.schedule(orders, 'yearly', { cron: '0 3 1 1 *', timeZone: 'Asia/Tokyo' }, options)
    const before = await rulesIn(own)
    for (const [source, target] of [
      [own, other],
      [other, own],
    ] as const) {
      expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
      expect(await rulesIn(target)).toEqual(before)
    }
  })

  test('asks before it guesses `single` for a queue of older programs, also after a move to another schema', async () => {
    const [first, second, last] = [
      await engineOf('postgres', server),
      await engineOf('postgres', server),
      await engineOf('troupe', server),
    ]
    await (await first.open()).queue(orders).send('1', { key: 'k' })
    await server.run(`UPDATE ${first.url.replace(/^.*=/, '')}.queues SET is_single = NULL`)
    expect(await migrate(first.url, second.url)).toEqual(SWITCHED)
    expect(await migrate(second.url, last.url)).toEqual([1, having("'orders' moves without `single`")])
    await (await second.open()).queue(orders).send('2')
    expect(await migrate(second.url, last.url)).toEqual(SWITCHED)
  })

  test('keeps the idempotency key of each message through several moves, and gives it to no other message', async () => {
    const keys = new Map<string, Set<string>>()
    let source = await engineOf('postgres', server)
    await failAll(await source.open(), keys)
    for (const [kind, ...flags] of [['postgres', '--queues', '*'], ['troupe'], ['postgres']] as const) {
      const target = await engineOf(kind, server)
      expect(await migrate(source.url, target.url, ...flags)).toEqual(SWITCHED)
      await failAll(await target.open(), keys)
      source = target
    }
    const used = [...keys.values()].flatMap((each) => [...each])
    expect([used.length, new Set(used).size]).toEqual([4, 4])
  })

  test.for([
    ['postgres', 'troupe'],
    ['troupe', 'postgres'],
    ['troupe', 'troupe'],
  ] as const)(
    'keeps the place of a replaced message, and the owner of a redriven id, from %s to %s',
    async ([from, to]) => {
      const [source, target] = [await engineOf(from, server), await engineOf(to, server)]
      const replacing = (id: string) => ({ key: 'k', deduplicate: { id, mode: 'replace' } }) as const
      const before = (await source.open()).queue(orders)
      await before.send('redriven', replacing('a'))
      const worker = before.work(() => Promise.reject(new Error('no way')))
      await until(async () => (await before.stats()).dead === 1)
      await worker.drain()
      for (const value of ['a1', 'b1', 'c1', 'b2']) await before.send(value, replacing(value.charAt(0)))
      await before.redrive()
      expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
      const [after, handled] = [(await target.open()).queue(orders), [] as string[]]
      await after.send('a2', replacing('a'))
      after.work(({ value }) => void handled.push(value))
      await until(() => handled.length === 4)
      expect(handled).toEqual(['redriven', 'c1', 'b2', 'a2'])
    },
  )

  test('keeps the idempotency keys of steps and timers', async () => {
    const keys = new Map<string, Set<string>>()
    const fail = (kind: string, key: string): never => {
      keys.set(kind, new Set(keys.get(kind)).add(key))
      throw new Error('the bank is down')
    }
    const payment = defineWorkflow('payment', (run) =>
      run.step('pay', (step) => fail('step', step.idempotencyKey), { maxAttempts: 1000 }),
    )
    const account = defineEntity('account', {
      state: () => ({}),
      handlers: {
        open: (self) => self.setTimer('charge', { delay: 1 }),
        charge: (self) => fail('timer', self.idempotencyKey('fee')),
      },
    })
    const definitions = { workflows: [payment], entities: [account] }
    let source = await engineOf('postgres', server)
    let troupe = await source.open(definitions)
    await troupe.workflow(payment).start(undefined)
    await troupe.entity(account, 'ann').open()
    await until(() => keys.size === 2)
    const first = new Map(keys)
    for (const kind of ['troupe', 'postgres'] as const) {
      await troupe.close()
      keys.clear()
      const target = await engineOf(kind, server)
      expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
      troupe = await target.open(definitions)
      await until(() => keys.size === 2)
      expect(keys).toEqual(first)
      source = target
    }
  })

  test('keeps long keys, ids and names, and `ifDead`, in both directions', async () => {
    const [own, other] = [await engineOf('troupe', server), await engineOf('postgres', server)]
    const [long, users, flows] = [randomBytes(2700).toString('base64'), defineMap('users'), defineQueue('flows')]
    const options = { key: long, deduplicate: { id: long, window: DAY } }
    const before = await own.open()
    await before.queue(flows).sendFlow(1, (children) => children.send(orders, '1', { ...options, ifDead: 'fail' }), {
      name: long.slice(0, 2048),
    })
    await before.lock(long, { ttl: DAY })
    expect(await migrate(own.url, other.url)).toEqual(SWITCHED)
    const [between, { migration }] = [await other.open(), await driverOf(other)]
    const since = await migration?.changes(undefined, LONG_TIMEOUT)
    await between.map(users).set(long, 1)
    expect((await migration?.changes(since?.position, LONG_TIMEOUT))?.keys).toContainEqual({ map: 'users', key: long })
    expect(await between.queue(orders).send('2', options)).toMatchObject({ isDuplicate: true })
    expect(await migrate(other.url, own.url)).toEqual(SWITCHED)
    const after = await own.open()
    await expect(after.lock(long, { wait: false })).rejects.toMatchObject({ code: 'LOCKED' })
    after.queue(orders).work(() => Promise.reject(new Error('no way')))
    await until(async () => (await after.queue(flows).stats()).dead === 1)
    expect(await all(after.queue(orders).deadLetters())).toMatchObject([{ key: long }])
    expect(await after.queue(orders).send('3', options)).toMatchObject({ isDuplicate: true })
  })

  test('drops a duplicate whose sender could not wait for its id, also during the switch', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    const schema = source.url.replace(/^.*=/, '')
    const driver = postgres(server.address, { schema })
    const queue = closedLater(await open({ driver })).queue(orders)
    const clients = [new Client(server.address), new Client(server.address)]
    for (const [at, client] of clients.entries()) {
      await client.connect()
      await client.query('BEGIN')
      for (const id of [`${at}`, 'same']) await driver.within(client, () => queue.send(id, { deduplicate: id }))
    }
    const switched = migrate(source.url, target.url)
    await until(async () => (await server.run(`SELECT state FROM ${schema}.marks`)) === 'frozen')
    for (const client of clients) await client.query('COMMIT').finally(() => void client.end())
    expect(await switched).toEqual(SWITCHED)
    expect(await (await target.open()).queue(orders).stats()).toMatchObject({ waiting: 3 })
  })

  test('gives a lock that is renewed with its program only the rest of its term', async () => {
    const source = await engineOf('postgres', server)
    await source.open({ workflows: [defineWorkflow('idle', async () => 1)] })
    const carried = `SELECT count(*) > 0 FROM ${source.url.replace(/^.*=/, '')}.holds WHERE expires_at = ${CARRIED}`
    await until(async () => (await server.run(carried)) === 't')
    const { migration } = await driverOf(source)
    const longest = async (): Promise<number> =>
      Math.max(0, ...((await migration?.holds(LONG_TIMEOUT)) ?? []).map(({ ms }) => ms))
    await until(async () => (await longest()) > 0)
    expect(await longest()).toBeLessThan(DAY)
  })

  test('writes nothing with --check, although a message is due and a key has expired', async () => {
    const source = await engineOf('postgres', server)
    const troupe = await source.open()
    await troupe.queue(orders).send('due', { delay: 1, key: 'k' })
    await troupe.topic(defineTopic('news')).publish(1)
    await troupe.map(defineMap('sessions')).set('ann', 1, { ttl: 1 })
    await troupe.close()
    await until(
      async () =>
        (await server.run("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'")) === '1',
    )
    const transactions = (): Promise<string> => server.run('SELECT pg_snapshot_xmax(pg_current_snapshot())')
    const before = await transactions()
    for (const flags of [[], ['--queues', '*', '--topics', '*']])
      expect(await migrate(source.url, `${server.address}?schema=fresh`, '--check', ...flags)).toEqual([
        0,
        having('messages: 1'),
      ])
    expect(await transactions()).toBe(before)
    expect(await migrate(source.url, `${server.address}?schema=fresh`)).toEqual(SWITCHED)
  })

  test('upgrades older tables, but not with --check, and polls them without JIT', async () => {
    const client = new Client(server.address)
    await client.connect()
    const data = `ALTER TABLE @.about REPLICA IDENTITY FULL; UPDATE @.about SET version = 3, codec = 'troupe';
      INSERT INTO @.queues (name) VALUES ('orders')`
    await client
      .query(inSchema('older', `CREATE SCHEMA older; ${RELEASED.slice(0, 3).join('\n')} ${data}`))
      .finally(() => void client.end())
    const words = [`${server.address}?schema=older`, `${server.address}?schema=newer`]
    for (const flags of [[], ['--queues', '*', '--topics', '*']])
      expect(await migrate(...words, '--check', ...flags)).toEqual([0, having('messages: 0')])
    expect(await server.run('SELECT version FROM older.about')).toBe('3')
    expect(await migrate(...words)).toEqual(SWITCHED)
    expect(await server.run("SELECT proconfig FROM pg_proc WHERE oid = 'older.changes_since'::regproc")).toContain(
      'jit=off',
    )
  })

  test('refuses a source without data, and creates neither side', async () => {
    const empty = [await engineOf('postgres', server), await engineOf('troupe', server)]
    for (const { url } of [...empty, { url: `${server.address}?schema=typo` }])
      expect((await migrate(url, `${server.address}?schema=next`))[1]).toContain('has no data of Troupe')
    expect([await hasSchema('typo'), await hasSchema('next')]).toEqual([false, false])
  })
})
