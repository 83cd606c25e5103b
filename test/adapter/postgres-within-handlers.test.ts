/** A handler's `commit` in a transaction of the application counts only if that transaction commits. */

import { once } from 'node:events'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineQueue, open, type QueueOptions, workDue } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const FAILING_COMMIT = 'INSERT INTO twins VALUES (1), (1); COMMIT'
const EMPTY = { waiting: 0, leased: 0, delayed: 0, dead: 0 }
let server: Postgres
let names = 0

/** By default, no lease expires during a test, and the first failure makes a dead letter. */
async function start(options: QueueOptions = {}) {
  const engine = postgres(server.address)
  await engine.connect?.(LONG_TIMEOUT)
  const troupe = await open({ driver: engine })
  onTestFinished(() => troupe.close())
  const name = `jobs-${names++}`
  const queue = troupe.queue(defineQueue<number>(name, { lease: 3_600_000, maxAttempts: 1, ...options }))
  const client = await new Client(server.address).connect()
  onTestFinished(() => client.end())
  const failures: string[] = []
  const onFailure = ({ message }: { readonly message: string }): void => void failures.push(message)
  const transact = async (commit: () => Promise<unknown>, end: string): Promise<void> => {
    await client.query('BEGIN')
    await engine.within(client, commit)
    await client.query(end)
  }
  return { engine, troupe, name, queue, client, failures, onFailure, transact }
}

describe.skipIf(Postgres.programs() === undefined)('handlers and `within` (skipped without PostgreSQL)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
    await server.run('CREATE TABLE twins (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)')
  })
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  test('if the COMMIT fails, the attempt fails at once with its error', async () => {
    const { queue, failures, onFailure, transact } = await start()
    queue.work((_, { commit }) => transact(commit, FAILING_COMMIT), { onFailure })
    const { id } = await queue.send(1)
    await until(() => failures.length > 0)
    expect(failures).toEqual([expect.stringContaining('duplicate key')])
    expect(await queue.inspect(id)).toMatchObject({ state: 'dead', lastError: { message: failures[0] } })
  })

  test('a worker that closes gives back a message whose transaction is rolled back', async () => {
    const { queue, transact } = await start()
    let isRolledBack = false
    const worker = queue.work(async (_, { commit, signal }) => {
      await transact(commit, 'ROLLBACK')
      isRolledBack = true
      await once(signal, 'abort')
    })
    await queue.send(1)
    await until(() => isRolledBack)
    await worker.close()
    expect(await queue.stats()).toMatchObject({ ...EMPTY, waiting: 1 })
  })

  test('`workDue` counts a job that has committed in a transaction', async () => {
    const { name, queue, client } = await start()
    await queue.send(1)
    const driver = postgres(server.address)
    const done = await workDue({ driver }, (troupe) => {
      troupe.queue(defineQueue(name, { lease: 3_600_000, maxAttempts: 1 })).work(async (_, { commit }) => {
        await client.query('BEGIN')
        await driver.within(client, commit)
        await client.query('COMMIT')
      })
    })
    expect(done).toMatchObject({ jobs: 1, failures: 0 })
  })

  test('the attempt of a handler that returns after a rollback fails, also after one to a savepoint', async () => {
    const { engine, queue, client, failures, onFailure } = await start()
    queue.work(
      async ({ value }, { commit }) => {
        await client.query('BEGIN; SAVEPOINT first')
        await engine.within(client, commit)
        await client.query(value === 1 ? 'ROLLBACK' : 'ROLLBACK TO first; COMMIT')
      },
      { onFailure, concurrency: 1 },
    )
    await queue.sendAll([1, 2])
    await until(() => failures.length === 2)
    for (const failure of failures) expect(failure).toContain('was rolled back')
    expect(await queue.stats()).toMatchObject({ ...EMPTY, dead: 2 })
  })

  test('a rollback keeps the event of the start', async () => {
    const { queue, transact } = await start({ history: true })
    queue.work((_, { commit }) => transact(commit, 'ROLLBACK'))
    await queue.send(1)
    const types: string[] = []
    for await (const { type } of queue.events({ from: 'earliest' })) if (types.push(type) === 3) break
    expect(types.sort()).toEqual(['dead', 'failed', 'started'])
  })

  test('a handler repeats its transaction, which commits its effects once', async () => {
    const { troupe, queue, failures, onFailure, transact } = await start({ history: true })
    const mails = defineQueue<number>('mails')
    let late: unknown
    const worker = queue.work(
      async (_, { commit, emit, result }) => {
        emit(mails, 1)
        result(7)
        await transact(commit, 'ROLLBACK')
        late = await (async () => emit(mails, 2))().catch((error) => error.message)
        await transact(commit, FAILING_COMMIT).catch(() => transact(commit, 'COMMIT'))
      },
      { onFailure },
    )
    expect(await queue.request(1, LONG_TIMEOUT)).toBe(7)
    await worker.drain()
    expect([failures, late]).toEqual([[], expect.stringContaining('before the transaction')])
    expect(await troupe.queue(mails).stats()).toMatchObject({ waiting: 1 })
  })

  test('after a rollback, a `commit` outside of `within` acknowledges the message', async () => {
    const { queue, transact } = await start()
    await queue.send(1)
    await new Promise((resolve) =>
      queue.work((_, { commit }) => transact(commit, 'ROLLBACK').then(commit).then(resolve)),
    )
    expect(await queue.stats()).toMatchObject(EMPTY)
  })

  test('if only the answer to the COMMIT is lost, a second transaction is refused, and the attempt does not fail', async () => {
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const retry = vi.fn<() => number>(() => 0)
    const { queue, failures, onFailure, transact } = await start({ retry, maxAttempts: 2 })
    let refusal: unknown
    const worker = queue.work(
      async (_, { commit }) => {
        await transact(commit, 'COMMIT')
        refusal = await transact(commit, 'COMMIT').catch((error) => error.code)
        throw new Error('connection lost')
      },
      { onFailure },
    )
    await queue.send(1)
    await until(() => refusal !== undefined)
    await worker.drain(LONG_TIMEOUT)
    expect([refusal, failures, retry.mock.calls]).toEqual(['FENCED', [], []])
    expect(warnings.mock.calls.map(([warning]) => String(warning)).join()).toContain(
      'the error of its handler is ignored',
    )
    expect(await queue.stats()).toMatchObject(EMPTY)
  })

  test.for([
    ['COMMIT', 0],
    ['ROLLBACK', 1],
  ] as const)(
    'a %s after the end of the handler decides, and other messages do not wait for it',
    async ([end, dead]) => {
      const { queue, client, failures, onFailure, transact } = await start()
      const handled: number[] = []
      const worker = queue.work(
        async ({ value }, { commit }) => {
          if (value === 1) await transact(commit, 'SELECT')
          handled.push(value)
        },
        { onFailure, concurrency: 1 },
      )
      await queue.sendAll([1, 2])
      await until(() => handled.length === 2)
      expect(failures).toEqual([])
      await client.query(end)
      await worker.drain(LONG_TIMEOUT)
      expect(failures).toHaveLength(dead)
      expect(await queue.stats()).toMatchObject({ ...EMPTY, dead })
    },
  )

  test('a transaction keeps its message beyond the end of the lease, and the handler is not aborted', async () => {
    const { name, queue, client, transact } = await start({ lease: 1000, maxAttempts: 100, retry: () => 0 })
    const isOver = `SELECT 1 FROM troupe.messages WHERE queue = '${name}' AND lease_ends + 1000 < troupe.clock()`
    await queue.send(1)
    const isAborted = await new Promise((resolve) =>
      queue.work(async (_, { commit, signal }) => {
        await transact(commit, 'SELECT')
        // On a slow machine, the lease may have ended before the commit.
        const wasAborted = signal.aborted
        await until(async () => (await server.run(isOver)) !== '')
        await client.query('COMMIT')
        resolve(signal.aborted && !wasAborted)
      }),
    )
    expect([isAborted, await queue.stats()]).toMatchObject([false, EMPTY])
  })

  test('a renewal of the lease waits for the transaction, and succeeds after its rollback', async () => {
    const { name, queue, client, transact } = await start()
    const hoursLeft = `SELECT round((lease_ends - troupe.clock()) / 3600000.0) FROM troupe.messages WHERE queue = '${name}'`
    await queue.send(1)
    const left = await new Promise((resolve) =>
      queue.work(async (_, { commit, extend }) => {
        await transact(commit, 'SELECT')
        await Promise.all([extend(5 * 3_600_000), client.query('ROLLBACK')])
        resolve(await server.run(hoursLeft))
      }),
    )
    expect(left).toBe('5')
  })

  test('in a batch, only the messages fail whose commits were rolled back', async () => {
    const { queue, failures, onFailure, transact } = await start()
    await queue.sendAll([1, 2, 3])
    const worker = queue.workBatches(
      async (messages, { of }) => {
        const commitOf = (some: typeof messages) => () => Promise.all(some.map((message) => of(message).commit()))
        await transact(commitOf(messages), 'ROLLBACK')
        await transact(commitOf(messages.slice(0, 1)), 'COMMIT')
        await transact(commitOf(messages.slice(1)), FAILING_COMMIT)
      },
      { onFailure, size: 3, linger: 3_600_000 },
    )
    await until(() => failures.length === 2)
    await worker.drain(LONG_TIMEOUT)
    expect(failures).toEqual([expect.stringContaining('duplicate key'), expect.stringContaining('duplicate key')])
    expect(await queue.stats()).toMatchObject({ ...EMPTY, dead: 2 })
  })

  test('a received message can be settled again after a rollback', async () => {
    const { queue, transact } = await start()
    await queue.send(1)
    for await (const message of queue.receive()) {
      await transact(() => message.acknowledge(), 'ROLLBACK')
      await transact(() => message.acknowledge(), 'ROLLBACK')
      await message.reject(new Error('no'))
      break
    }
    expect(await queue.stats()).toMatchObject({ ...EMPTY, dead: 1 })
  })
})
