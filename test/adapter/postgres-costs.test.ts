/** The cost of acknowledgements, results and locks in PostgreSQL follows the work. */

import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Database } from '../../src/adapter/postgres/connection/database.ts'
import { defineMap, defineQueue } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Schemas } from './postgres-schemas.ts'

const JOBS = Array.from({ length: 100 }, (_, at) => at)

afterAll(endAll)

/** Returns a function that counts the statements from now on whose text has a pattern. */
function statements(): (pattern: RegExp) => number {
  const attempts = vi.spyOn(Database.prototype, 'attempt')
  onTestFinished(() => attempts.mockRestore())
  return (pattern) => attempts.mock.calls.filter(([{ text }]) => pattern.test(text)).length
}

/** Returns a function that resolves for all its callers when it has had so many. */
function gate(callers: number): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  let left = callers
  return () => {
    if (--left === 0) resolve()
    return promise
  }
}

describe.skipIf(Postgres.programs() === undefined)('the cost of work in PostgreSQL (skipped without it)', () => {
  const schemas = new Schemas()

  test('acknowledgements with effects, history and results share statements, and so do awaited results', async () => {
    const troupe = await schemas.open()
    const [squares, next] = [defineMap<number>('squares'), defineQueue<number>('next')]
    const queue = troupe.queue(defineQueue<number, number>('jobs', { history: true }))
    const sent = await queue.sendAll(JOBS)
    const [count, together] = [statements(), gate(JOBS.length)]
    const results = Promise.all(sent.map(({ id }) => queue.result(id)))
    queue.work(
      async ({ value }, context) => {
        await together()
        context.set(squares, `${value}`, value * value)
        context.emit(next, value)
        context.result(-value)
      },
      { concurrency: JOBS.length },
    )
    expect(await results).toEqual(JOBS.map((value) => -value))
    expect(count(/@\.finish/)).toBeLessThan(10)
    expect(count(/@\.results|@\.messages WHERE queue = \$1 AND id/)).toBe(0)
    expect((await troupe.map(squares).get('9'))?.value).toBe(81)
    expect((await troupe.queue(next).stats()).waiting).toBe(JOBS.length)
  })

  test('a refused acknowledgement has no effect, and does not fail those that share its statement', async () => {
    const troupe = await schemas.open()
    const [marks, full] = [defineMap<number>('marks'), defineQueue<number>('full', { limit: 1 })]
    const queue = troupe.queue(defineQueue<number>('jobs'))
    await Promise.all([queue.sendAll([0, 1, 2, 3]), troupe.queue(full).send(0)])
    const together = gate(4)
    queue.work(
      async ({ value }, context) => {
        await together()
        context.set(marks, `${value}`, 1)
        if (value === 2) context.emit(full, value)
      },
      { concurrency: 4 },
    )
    const marked = () => Array.fromAsync(troupe.map(marks).scan(), ({ key }) => key)
    await until(async () => (await marked()).length >= 3)
    expect(await marked()).toEqual(['0', '1', '3'])
  })

  test('the turn of a lock reads as few rows in a long line as in a short one', async () => {
    await (await schemas.open()).close()
    const sql = await schemas.session()
    const acquire = (holder: string): string => `@.acquire(${holder}, 'a', 1, 1, '', 60000, 0, true)`
    const rows = "SELECT pg_stat_get_xact_tuples_fetched(oid) FROM pg_class WHERE relnamespace = '%'::regnamespace"
    const fetched = async () => Number(await sql(`SELECT sum(n) FROM (${rows.replace('%', schemas.name)}) r(n)`))
    await sql(`SELECT ${acquire('n')} FROM generate_series(1, 500) n`)
    await sql('BEGIN')
    const before = await fetched()
    await sql('SELECT @.release(1, NULL)')
    expect(await sql("SELECT @.next_holder('a')")).toBe('2')
    expect(await sql(`SELECT @.is_held('a', token) FROM ${acquire('2')}`)).toBe(true)
    expect(await sql(`SELECT token FROM ${acquire('501')}`)).toBeNull()
    expect((await fetched()) - before).toBeLessThan(50)
  })

  test('a call that waits behind one that has died gets the lock', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    const first = await troupe.lock('a')
    await sql("SELECT @.acquire(1, name, total, total, '', 60000, 0, true) FROM @.holds WHERE token IS NOT NULL")
    const second = troupe.lock('a')
    await until(async () => (await sql('SELECT count(*) FROM @.holds WHERE token IS NULL')) === '2')
    await first.release()
    await sql('UPDATE @.holds SET expires_at = 1 WHERE holder = 1')
    expect((await second).token).toBeGreaterThan(first.token)
  })
})
