/** Runs that start in a transaction of the application, and steps that commit in one. */

import { join } from 'node:path'
import { Pool, type PoolClient } from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import {
  defineQueue,
  defineWorkflow,
  open,
  type StepContext,
  type StepOptions,
  type WorkflowRun,
} from '../../src/entry/index.ts'
import { type PostgresDriver, postgres } from '../../src/entry/postgres.ts'
import { endAll, OsProcess, root, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
type Step = readonly [work: (context: StepContext) => Promise<unknown>, options?: StepOptions<unknown>]

const steps = new Map<string, Step>()
const booking = defineWorkflow('booking', async (run) => {
  const [work, options] = steps.get(run.id) as Step
  const result = await run.step('book', work, { retry: () => 0, ...options })
  await run.sleep(1)
  return result
})
const greet = async (run: WorkflowRun, name: string) => [name, await run.signal('word'), await run.signal('word')]
const greeting = defineWorkflow('greeting', greet)
const unattended = defineWorkflow('unattended', async (_run, name: string) => name)

let server: Postgres
let pool: Pool
let engine: PostgresDriver
let troupe: Awaited<ReturnType<typeof start>>
const start = () => open({ driver: engine, workflows: [booking, greeting] })

async function transact<Result>(work: (client: PoolClient) => Promise<Result>, end = 'COMMIT'): Promise<Result> {
  const client = await pool.connect()
  await client.query('BEGIN')
  try {
    const result = await work(client)
    await client.query(end)
    return result
  } finally {
    await client.query('ROLLBACK')
    client.release()
  }
}

const within = <Result>(call: () => Promise<Result>, end?: string) =>
  transact((client) => engine.within(client, call), end)
const booked = (id: string) => server.run(`SELECT attempt FROM bookings WHERE id = '${id}'`)

async function book(client: PoolClient, id: string, { attempt, commit }: StepContext): Promise<number> {
  await client.query('INSERT INTO bookings VALUES ($1, $2)', [id, attempt])
  return engine.within(client, () => commit(attempt))
}

async function resultOf(id: string, ...step: Step): Promise<unknown> {
  steps.set(id, step)
  return (await troupe.workflow(booking).start(undefined, { id, ...LONG_TIMEOUT })).result()
}

/** Books in a transaction that stays open. */
async function bookOpenly(id: string, context: StepContext, open: PoolClient[]): Promise<never> {
  const client = await pool.connect()
  await client.query('BEGIN')
  await book(client, id, context)
  open.push(client)
  throw new Error('given up')
}

async function finish([client]: PoolClient[], end: string): Promise<void> {
  await client?.query(end)
  client?.release()
}

describe.skipIf(Postgres.programs() === undefined)('runs and `within` (skipped without PostgreSQL)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
    await server.run('CREATE TABLE bookings (id text, attempt int)')
    pool = new Pool({ connectionString: server.address }).on('error', () => {})
    pool.on('connect', (client) => client.on('error', () => {}))
    engine = postgres(server.address)
    await engine.connect?.(LONG_TIMEOUT)
    troupe = await start()
  })
  afterAll(async () => {
    await troupe?.close()
    await server?.end()
    await endAll()
  })

  test('a start and its signals take effect in order with the commit, and hold up no other run', async () => {
    const workflow = troupe.workflow(greeting)
    for (const end of ['ROLLBACK', 'COMMIT']) {
      expect(await workflow.run('a').status()).toBeUndefined()
      await transact(async (client) => {
        await engine.within(client, () => workflow.start(end, { id: 'a' }))
        for (const word of ['one', 'one', 'two'])
          await engine.within(client, () => workflow.run('a').signal('word', word, { deduplicate: word }))
        await workflow.start('other', LONG_TIMEOUT)
      }, end)
    }
    expect(await workflow.run('a').result()).toEqual(['COMMIT', 'one', 'two'])
    await expect(within(() => workflow.run('a').signal('word'))).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(within(() => workflow.run('b').signal('word'))).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  test('a run exists from the commit on, and keeps its id, also while no program executes its workflow', async () => {
    const workflow = troupe.workflow(unattended)
    expect(await (await within(() => workflow.start('Ann'))).status()).toBeDefined()
    expect(await (await within(() => workflow.start('Ann'))).cancel()).toBe(true)
    await within(() => workflow.start('Ann', { id: 'a' }))
    await expect(within(() => workflow.start('Bob', { id: 'a' }))).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(within(() => workflow.start('Bob', { id: 'a' }))).rejects.toMatchObject({ code: 'CONFLICT' })
    await within(() => workflow.start('Ann', { id: 'a' }))
  })

  test('a `commit` with more than 1,000,000 bytes fails its step, and its transaction books nothing', async () => {
    const heavy = resultOf('heavy', ({ commit }) =>
      transact(async (client) => {
        await client.query("INSERT INTO bookings VALUES ('heavy', 1)")
        return engine.within(client, () => commit('x'.repeat(1_000_000)))
      }),
    )
    await expect(heavy).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect(await booked('heavy')).toBe('')
  })

  test('the results of `commit` leave a history that has reached 8 MiB', async () => {
    const own = postgres(server.address)
    const think = ({ commit }: StepContext) =>
      transact((client) => own.within(client, () => commit('x'.repeat(990_000))))
    const agent = defineWorkflow('agent', async (run) => {
      let length = 0
      for (let turn = 0; turn < 10; turn++) length += (await run.step('think', think)).length
      return length
    })
    await using program = await open({ driver: own, workflows: [agent] })
    const run = await program.workflow(agent).start(undefined, LONG_TIMEOUT)
    expect(await run.result(LONG_TIMEOUT)).toBe(9_900_000)
    expect((await run.history(LONG_TIMEOUT)).filter((event) => 'valueBytes' in event)).toHaveLength(1)
  })

  test.for(['greeting', 'absent'])('a signal from outside follows committed ones, in the workflow %s', async (name) => {
    const definition = name === 'greeting' ? greeting : defineWorkflow(name, greet)
    const run = await troupe.workflow(definition).start('Ann', LONG_TIMEOUT)
    await within(() => run.signal('word', 'one'))
    await run.signal('word', 'two', LONG_TIMEOUT)
    const late = await open({ driver: postgres(server.address), workflows: [defineWorkflow('absent', greet)] })
    onTestFinished(() => late.close())
    expect(await run.result()).toEqual(['Ann', 'one', 'two'])
  })

  test('a run takes signals although another open transaction starts it too', async () => {
    const workflow = troupe.workflow(unattended)
    await transact(async (client) => {
      await engine.within(client, () => workflow.start('Ann', { id: 'both' }))
      await within(async () => {
        await workflow.start('Bob')
        await (await workflow.start('Ann', { id: 'both' })).signal('word')
      })
      expect(await workflow.run('both').status()).toBeDefined()
    }, 'ROLLBACK')
  })

  test('a step whose transaction is rolled back runs again, even if it has returned', async () => {
    const result = await resultOf('back', (context) =>
      transact((client) => book(client, 'back', context), context.attempt === 1 ? 'ROLLBACK' : 'COMMIT'),
    )
    expect([result, await booked('back')]).toEqual([2, '2'])
  })

  test('a step repeats its transaction after a rollback, also to a savepoint', async () => {
    const result = await resultOf('again', async (context) => {
      await transact((client) => book(client, 'again', context), 'ROLLBACK')
      await transact(async (client) => {
        await client.query('SAVEPOINT first')
        await book(client, 'again', context)
        await client.query('ROLLBACK TO first')
        await book(client, 'again', context)
      })
    })
    expect([result, await booked('again')]).toEqual([1, '1'])
  })

  test('a step whose COMMIT fails has the error of the COMMIT', async () => {
    const twins =
      'CREATE TEMP TABLE twins (id int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO twins VALUES (1), (1)'
    const work = (context: StepContext) => transact((client) => book(client, 'twins', context), `${twins}; COMMIT`)
    await expect(resultOf('twins', work, { maxAttempts: 1 })).rejects.toThrow('duplicate key')
  })

  test('a step that has committed is done, even if the answer was lost', async () => {
    const result = await resultOf('lost', async (context) => {
      await transact((client) => book(client, 'lost', context))
      throw new Error('connection lost')
    })
    expect([result, await booked('lost')]).toEqual([1, '1'])
  })

  test('an attempt that goes on after its timeout cannot commit', async () => {
    let late: StepContext | undefined
    const hang = (context: StepContext) => {
      late = context
      return new Promise(() => {})
    }
    await expect(resultOf('late', hang, { attemptTimeout: 1, maxAttempts: 1 })).rejects.toMatchObject({
      code: 'TIMEOUT',
    })
    await expect(transact((client) => book(client, 'late', late as StepContext))).rejects.toMatchObject({
      code: 'FENCED',
    })
  })

  test.for([
    ['COMMIT', 1],
    ['ROLLBACK', 2],
  ] as const)('the next attempt waits for the %s of an earlier one, and other runs do not', async ([end, winner]) => {
    const open: PoolClient[] = []
    const result = resultOf(end, (context) =>
      context.attempt === 1
        ? bookOpenly(end, context, open)
        : transact((client) => book(client, end, context).catch(() => 0)),
    )
    await until(async () => (await server.run('SELECT 1 FROM pg_locks WHERE NOT granted AND objsubid = 1')) !== '')
    expect(await resultOf(`beside ${end}`, (context) => transact((client) => book(client, '', context)))).toBe(1)
    await finish(open, end)
    expect([await result, await booked(end)]).toEqual([winner, `${winner}`])
  })

  test('a step does not fail while the transaction of its last attempt can still commit', async () => {
    const open: PoolClient[] = []
    const result = resultOf('last', (context) => bookOpenly('last', context, open), { maxAttempts: 1 })
    await until(() => open.length > 0)
    await resultOf('beside last', async () => 0)
    await finish(open, 'COMMIT')
    expect(await result).toBe(1)
  })

  test('a cancelled run undoes a step that has committed between two attempts', async () => {
    const open: PoolClient[] = []
    const undone: unknown[] = []
    const options = { retry: () => 3_600_000, undo: (value: unknown) => void undone.push(value) }
    const result = resultOf('undone', (context) => bookOpenly('undone', context, open), options).catch(
      (error) => error.code,
    )
    const run = troupe.workflow(booking).run('undone')
    await until(async () => open.length > 0 && (await run.status())?.state === 'waiting')
    await run.cancel(LONG_TIMEOUT)
    await finish(open, 'COMMIT')
    expect([await result, undone]).toEqual(['CANCELLED', [1]])
  })

  test('a migration finds a claim without a record, which expires if its run is killed', async () => {
    const claims = () => server.run("SELECT count(*) FROM troupe.entries WHERE map ~ '/step@' AND expires_at IS NULL")
    await resultOf('earlier', ({ commit }) => within(commit))
    let end: ((value: unknown) => void) | undefined
    const rest = () => new Promise((resolve) => (end = resolve))
    const result = resultOf('claimed', ({ commit }) => within(commit).then(rest)).catch((error) => error.code)
    await until(() => end !== undefined)
    const changed = await transact(async (client) => {
      await client.query("UPDATE troupe.marks SET state = 'frozen'")
      return client.query('SELECT FROM troupe.changes_since(NULL, 10) WHERE key IS NOT NULL')
    }, 'ROLLBACK')
    await troupe.workflow(booking).run('claimed').kill(LONG_TIMEOUT)
    end?.(0)
    expect([changed.rowCount, await result]).toEqual([1, 'CANCELLED'])
    await expect.poll(claims).toBe('0')
  })

  test('`commit` is refused outside of `within`, and beside effects that a crash would lose', async () => {
    await expect(resultOf('bare', ({ commit }) => commit())).rejects.toThrow('needs a transaction')
    const mixed = resultOf('mixed', ({ commit, emit }) => {
      emit(defineQueue('mails'), 1)
      return within(commit)
    })
    await expect(mixed).rejects.toThrow('cannot use both')
  })

  test.for(['killed', 'stopped'])('the SQL of a step happens once if its program is %s at the commit', async (id) => {
    const program = new OsProcess(process.execPath, [join(root, 'test/adapter/postgres-step.mjs'), server.address, id])
    await program.says('there')
    let attempts = 0
    const driver = postgres(server.address)
    const definition = defineWorkflow(id, async (run) =>
      run.step('book', ({ commit }) =>
        transact(async (client) => {
          await client.query('INSERT INTO bookings VALUES ($1, 2)', [id])
          attempts++
          process.kill(Number(program.pid), 'SIGCONT')
          return driver.within(client, () => commit('new'))
        }),
      ),
    )
    const next = await open({ driver, workflows: [definition] })
    onTestFinished(() => next.close())
    expect(await next.workflow(definition).run(id).result()).toBe('old')
    expect([await booked(id), attempts > 0]).toEqual(['1', id === 'stopped'])
  })
})
