/** `within` with the real database libraries. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { installIn } from '../../bench/harness/built.mjs'
import { defineQueue, defineTopic, defineWorkflow, open } from '../../src/entry/index.ts'
import { type PostgresDriver, postgres } from '../../src/entry/postgres.ts'
import { endAll, OsProcess, root, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { LIBRARY_NAMES, type Libraries, type Library } from './database-library.ts'

const FOLDER = join(root, 'tools/libraries')
const LONG_TIMEOUT = { timeout: 120_000 }
const ODD = `a "b" \\ ',{}? $1 é`
const SETTINGS = ["search_path = ''", 'bytea_output = escape', 'array_nulls = off', 'standard_conforming_strings = off']

let server: Postgres
let libraries: Libraries
let library: Library
let engine: PostgresDriver
let troupe: Awaited<ReturnType<typeof start>>

const echo = defineWorkflow('echo', async (run) => {
  const word = await run.signal('word')
  return run.step('book', ({ commit }) => library.transact((tx) => engine.within(tx, () => commit(word))))
})
const start = () => open({ driver: engine, workflows: [echo] })

async function succeeds(words: readonly string[], environment = {}): Promise<void> {
  const { code, stdout, stderr } = await new OsProcess(process.execPath, words, environment).ended
  if (code !== 0) throw new Error(stdout + stderr)
}

describe.skipIf(Postgres.programs() === undefined)('database libraries (skipped without PostgreSQL)', () => {
  beforeAll(async () => {
    if (!existsSync(join(FOLDER, 'node_modules/.package-lock.json')) && !installIn(FOLDER))
      throw new Error('npm could not install the libraries')
    // Prisma would look for updates, and download an engine that `generate` does not use.
    const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
    const prisma = join(FOLDER, 'node_modules/prisma/build/index.js')
    await succeeds([prisma, 'generate', '--no-hints', '--schema', join(FOLDER, 'schema.prisma')], offline)
    libraries = (await import(join(FOLDER, 'libraries.ts'))).LIBRARIES
    server = await Postgres.start()
    await server.run(
      'CREATE TABLE orders (name text); CREATE TABLE twins (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)',
    )
    engine = postgres(server.address)
    await engine.connect?.(LONG_TIMEOUT)
    troupe = await start()
  })
  afterAll(async () => {
    await troupe?.close()
    await server?.end()
    await endAll()
  })

  test('the type of each transaction fits `within`', () =>
    expect(succeeds([join(root, 'node_modules/@typescript/native/bin/tsc'), '-p', FOLDER])).resolves.toBeUndefined())

  describe.each(LIBRARY_NAMES)('%s', (title) => {
    const name = title.replaceAll(/\W/g, '-')
    beforeAll(async () => {
      library = await libraries[title](server.address)
    })
    afterAll(() => library.end())

    test('messages, records, runs and steps commit with the SQL, whatever the settings of the session', async () => {
      const queue = troupe.queue(defineQueue<string>(name))
      const topic = troupe.topic(defineTopic<string>(name, { partitions: 1 }))
      const order = (end: string) =>
        library.transact(async (tx, run) => {
          for (const setting of SETTINGS) await run(`SET LOCAL ${setting}`)
          await engine.within(tx, async () => {
            await queue.sendAll([end, ODD], { key: ODD, headers: { odd: ODD } })
            await topic.publish(end)
            await (await troupe.workflow(echo).start(undefined, { id: name })).signal('word', end)
          })
          await run(`INSERT INTO public.orders VALUES ('${name}')`)
          if (end === 'rollback') throw new Error(end)
        })
      await expect(order('rollback')).rejects.toThrow(/^rollback$/)
      await order('commit')
      const stored: unknown[] = []
      for await (const { value, key, headers } of queue.peek()) stored.push(value, key, headers.odd)
      expect(stored).toEqual(['commit', ODD, ODD, ODD, ODD, ODD])
      expect(await topic.publish('next')).toMatchObject({ offset: 1n })
      expect(await troupe.workflow(echo).run(name).result()).toBe('commit')
      expect(await server.run(`SELECT count(*) FROM orders WHERE name = '${name}'`)).toBe('1')
    })

    test('a handler recognises a serialization failure, and commits in its next transaction', async () => {
      const queue = troupe.queue(defineQueue<number>(`handled-${name}`))
      let failure: unknown
      const worker = queue.work(async (_, { commit, extend, emit, result }) => {
        emit(defineQueue('next'), 1)
        result(7)
        const failing = library.transact(async (tx, run) => {
          await run('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ')
          await run('SELECT 1')
          await extend(60_000)
          await engine.within(tx, commit)
        })
        failure = await failing.catch((error) => error)
        await library.transact((tx) => engine.within(tx, commit))
      })
      expect(await queue.request(1, LONG_TIMEOUT)).toBe(7)
      expect(failure).toMatchObject({ details: { sqlState: '40001' }, cause: { code: '40001' } })
      await worker.drain()
    })

    test('a handler repeats a transaction whose COMMIT has failed, and fails with the error of its last one', async () => {
      const queue = troupe.queue(defineQueue<number>(`repeated-${name}`, { retry: () => 0, lease: 3_600_000 }))
      const failures: string[] = []
      const worker = queue.work(
        async (_, { attempt, commit, result }) => {
          const transact = (rows: string) =>
            library.transact(async (tx, run) => {
              await run(`INSERT INTO twins VALUES ${rows}`)
              await engine.within(tx, commit)
            })
          result(attempt)
          await transact('(1), (1)').catch(() => transact(attempt === 1 ? '(1), (1)' : '(NULL)'))
        },
        { onFailure: (error) => void failures.push(error.message) },
      )
      expect(await queue.request(1, LONG_TIMEOUT)).toBe(2)
      await worker.drain()
      expect(failures).toEqual([expect.stringMatching(/duplicate key|unique|validation error|query: commit/i)])
    })

    test('pools and transactions that have ended are refused', async () => {
      const queue = troupe.queue(defineQueue<number>('refused'))
      const send = (given: unknown) => engine.within(given as never, () => queue.send(1))
      for (const pool of library.pools) await expect(send(pool)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      const ended: unknown[] = []
      await library.transact(async (tx) => ended.push(tx))
      await expect(send(ended[0])).rejects.toMatchObject({ outcome: 'failed' })
      await library.transact((tx) => Promise.reject(ended.push(tx))).catch(() => {})
      await expect(send(ended[1])).rejects.toMatchObject({ outcome: 'failed' })
      expect(await queue.stats()).toMatchObject({ waiting: 0 })
    })
  })

  test('a call in a transaction that Prisma has rolled back after its timeout fails for certain, and names the cause', async () => {
    const prisma = await libraries.Prisma(server.address)
    onTestFinished(async () => {
      await prisma.end()
    })
    const queue = troupe.queue(defineQueue<number>('expired'))
    let failure: unknown
    const expire = async (tx: never): Promise<void> => {
      const open = "SELECT 1 FROM pg_stat_activity WHERE state = 'idle in transaction'"
      await until(async () => (await server.run(open)) === '')
      failure = await engine.within(tx, () => queue.send(1)).catch((error) => error)
    }
    const [client] = prisma.pools as [{ $transaction(work: typeof expire, options: object): Promise<void> }]
    await client.$transaction(expire, { timeout: 1, maxWait: 120_000 }).catch(() => {})
    expect(failure).toMatchObject({ code: 'CONFLICT', outcome: 'failed', message: expect.stringContaining('expired') })
  })
})
