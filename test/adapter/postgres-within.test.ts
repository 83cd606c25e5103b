/** Calls in a transaction of the application, on a connection of `pg`. */

import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap, defineQueue, defineTopic, open, type ProcessSelf } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Pgbouncer } from './pgbouncer.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
let server: Postgres
let names = 0

async function connect(address = server.address) {
  const engine = postgres(address)
  await engine.connect?.(LONG_TIMEOUT)
  const troupe = await open({ driver: engine })
  onTestFinished(() => troupe.close())
  const queue = troupe.queue(defineQueue<number>(`jobs-${names++}`))
  const stored = async (): Promise<unknown[]> => {
    const values: unknown[] = []
    for await (const { value } of queue.peek()) values.push(value)
    return values
  }
  return { within: engine.within.bind(engine), troupe, queue, stored }
}

async function begin(sql = 'BEGIN', address = server.address): Promise<Client> {
  const client = new Client(address).on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  await client.query(sql)
  return client
}

describe.skipIf(Postgres.programs() === undefined)('`within` (skipped without PostgreSQL)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  test('one message needs one statement, and many messages share theirs in order', async () => {
    const { within, queue, stored } = await connect()
    const client = await begin()
    const query = vi.spyOn(client, 'query')
    const many = Array.from({ length: 100 }, (_, at) => at)
    await within(client, () => queue.send(-1))
    await within(client, () => queue.sendAll(many))
    expect(query).toHaveBeenCalledTimes(2)
    await client.query('COMMIT')
    expect(await stored()).toEqual([-1, ...many])
  })

  test('calls that nobody awaits use the connection one at a time, and never after the end of `within`', async () => {
    const { within, queue, stored } = await connect()
    const client = await begin()
    let [running, most] = [0, 0]
    const runSql = async (text: string, values: string[]) => {
      most = Math.max(most, ++running)
      return (await client.query(text, values).finally(() => running--)).rows
    }
    let late: Promise<unknown> | undefined
    const ended: Promise<void> = within({ runSql }, () => {
      for (const value of [1, 2, 3]) void queue.send(value, { deduplicate: `${value}` })
      late = ended.then(() => queue.send(4)).catch((error) => error.code)
    })
    await ended
    expect([running, most, await late]).toEqual([0, 1, 'CONFLICT'])
    await client.query('COMMIT')
    expect(await stored()).toEqual([1, 2, 3])
  })

  test.for(['COMMIT', 'ROLLBACK'])('after a %s in the function, no call joins the next transaction', async (end) => {
    const { within, queue, stored } = await connect()
    const client = await begin()
    const runSql = async (text: string, values: string[]) => (await client.query(text, values)).rows
    for (const transaction of [client, { runSql }])
      await within(transaction, async () => {
        await client.query(end)
        await expect(queue.send(1)).rejects.toMatchObject({ code: 'CONFLICT' })
        await client.query('BEGIN; SELECT pg_current_xact_id()')
        await expect(queue.send(2)).rejects.toMatchObject({ code: 'CONFLICT' })
      })
    await client.query('COMMIT')
    expect(await stored()).toEqual([])
  })

  test('a call on a connection that the server has closed fails for certain', async () => {
    const { within, queue } = await connect()
    const client = await begin()
    const closed = new Promise((resolve) => client.once('end', resolve))
    await client.query('SET idle_in_transaction_session_timeout = 1')
    await closed
    await expect(within(client, () => queue.send(1))).rejects.toMatchObject({ code: 'CONFLICT', outcome: 'failed' })
  })

  test('a nested `within` has its own transaction', async () => {
    const { within, queue, stored } = await connect()
    const [outer, inner] = [await begin(), await begin()]
    await within(outer, async () => {
      await within(inner, () => queue.send(1))
      await inner.query('ROLLBACK')
      await within(outer, () => queue.send(2))
      await queue.send(3)
    })
    await outer.query('COMMIT')
    expect(await stored()).toEqual([2, 3])
  })

  test('a second Troupe with the same address joins the transaction', async () => {
    const [{ within }, { queue, stored }] = [await connect(), await connect()]
    const client = await begin()
    await within(client, () => queue.send(1))
    await client.query('ROLLBACK; BEGIN')
    await within(client, () => queue.send(2))
    await expect(within(client, () => queue.purge())).rejects.toThrow('outside of `within`')
    await client.query('COMMIT')
    expect(await stored()).toEqual([2])
  })

  test('a call that is given up while it waits for a deduplication id frees the connection', async () => {
    const { within, queue } = await connect()
    const [first, second] = [await begin(), await begin()]
    await within(first, () => queue.send(1, { deduplicate: 'a' }))
    const caller = new AbortController()
    const sending = within(second, () => queue.send(2, { ...LONG_TIMEOUT, deduplicate: 'a', signal: caller.signal }))
    await until(async () => (await server.run('SELECT 1 FROM pg_locks WHERE NOT granted')) !== '')
    caller.abort('enough')
    await expect(sending).rejects.toBe('enough')
    await second.query('ROLLBACK')
  })

  test("a serialization failure keeps its SQLSTATE, also in a handler's commit", async () => {
    const { within, queue } = await connect()
    await queue.send(1)
    const client = await begin('SELECT')
    const failure = await new Promise((resolve) =>
      queue.work(async (_, { commit, extend }) => {
        await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT')
        await extend(60_000)
        resolve(await within(client, commit).catch((error) => error))
      }),
    )
    expect(failure).toMatchObject({ details: { sqlState: '40001' }, cause: { code: '40001' } })
  })

  test('reads work, and calls that a rollback could not undo are refused', async () => {
    const { within, troupe, queue, stored } = await connect()
    const map = troupe.map(defineMap<number>('notes'))
    await map.set('a', 1)
    const lock = await troupe.lock('held')
    const actor = await troupe.spawn(async (self: ProcessSelf) => {
      await self.receive()
    })
    const client = await begin()
    const calls = [
      () => map.remember('b', () => 1),
      () => queue.request(1),
      () => queue.purge(),
      () => troupe.lock('other'),
      () => lock.release(),
      () => troupe.schedule(defineQueue('ticks'), 'tick', { every: 1000 }, { value: 1 }),
      () => troupe.spawn(async () => {}),
      () => troupe.actors.group('all').broadcast(1),
      () => troupe.workflow('any').run('a').cancel(),
      () => actor.send(1),
    ]
    for (const call of calls) await expect(within<unknown>(client, call)).rejects.toThrow('outside of `within`')
    expect(await within(client, () => map.get('a'))).toMatchObject({ value: 1 })
    await client.query('COMMIT')
    expect(await stored()).toEqual([])
  })

  test('a worker and a history that begin in `within` outlive the transaction', async () => {
    const { within, troupe } = await connect()
    const definition = defineQueue<number>('recorded', { history: true })
    const client = await begin()
    await within(client, () => void troupe.queue(definition).work((_, { result }) => result(7)))
    await client.query('ROLLBACK')
    expect(await troupe.queue(definition).request(1, LONG_TIMEOUT)).toBe(7)
  })

  test('the driver notifies after the commit, and the transaction does not', async () => {
    const { within, queue } = await connect()
    const other = await connect()
    other.queue.work(() => {})
    const senders = new Set<number>()
    const listener = await begin('LISTEN troupe')
    listener.on('notification', ({ payload, processId }) => payload?.includes(queue.name) && senders.add(processId))
    const client = await begin()
    await until(async () => {
      await within(client, () => queue.send(1))
      await client.query('COMMIT; BEGIN')
      return senders.size > 0
    })
    expect(senders).not.toContain((await client.query('SELECT pg_backend_pid() AS id')).rows[0].id)
  })

  test('a record holds up no publisher, even if its transaction checks constraints at once', async () => {
    const { within, troupe } = await connect()
    const topic = troupe.topic(defineTopic<number>('events', { partitions: 1 }))
    await within(await begin('BEGIN; SET CONSTRAINTS ALL IMMEDIATE'), () => topic.publish(1))
    expect(await topic.publish(2)).toMatchObject({ offset: 0n })
  })

  test.skipIf(!Pgbouncer.isHere)(
    'transactions that hold all connections of a pooler can use a new queue and topic',
    async () => {
      const bouncer = await Pgbouncer.before(server)
      onTestFinished(() => bouncer.end())
      const { within, troupe, queue, stored } = await connect(bouncer.address)
      const topic = troupe.topic(defineTopic<number>('pooled'))
      for (const client of [await begin('BEGIN', bouncer.address), await begin('BEGIN', bouncer.address)]) {
        await within(client, () => Promise.all([queue.send(1, LONG_TIMEOUT), topic.publish(1, LONG_TIMEOUT)]))
        await client.query('COMMIT')
      }
      expect(await stored()).toEqual([1, 1])
    },
  )
})
