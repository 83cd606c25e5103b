/** The writers of a map in PostgreSQL do not wait for each other, and watches still miss nothing (decision 156). */

import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Database } from '../../src/adapter/postgres/connection/database.ts'
import { defineMap, defineWorkflow } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Schemas } from './postgres-schemas.ts'

const counts = defineMap<number>('counts')
/** Begins a write of the number 1, whose commit is slow. */
const slowWrite = (key: string, map = 'counts'): string =>
  `BEGIN; SELECT @.write('${map}', '{${key}}', ARRAY['\\x0101'::bytea], '{NULL}', NULL, NULL, NULL)`

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('the writers of a map in PostgreSQL (skipped without it)', () => {
  const schemas = new Schemas()
  type Opened = Awaited<ReturnType<Schemas['open']>>

  function watch(troupe: Opened, options: { readonly prefix?: string; readonly from?: string } = {}) {
    const seen: { key: string; revision: bigint; cursor: string; value?: number }[] = []
    const standing = Promise.withResolvers<void>()
    const ended = (async () => {
      for await (const change of troupe.map(counts).watch({ ...options, onStanding: standing.resolve }))
        seen.push(change)
    })().catch((error: unknown) => error)
    return { seen, standing: standing.promise, ended, keys: () => seen.map(({ key }) => key).join('') }
  }

  test('only the calls for its key wait for a commit, and a watch gets all changes in the order of revisions', async () => {
    const [troupe, other, sql] = [await schemas.open(), await schemas.open(), await schemas.session()]
    const [map, watched] = [troupe.map(counts), watch(troupe)]
    await watched.standing
    await sql(slowWrite('a'))
    const same = other.map(counts).increment('a', 1)
    await map.set('b', 1)
    await map.increment('c', 1)
    await troupe.transaction((t) => t.set(counts, 'd', 1))
    await map.set('e', 1, { ttl: 1 })
    await until(async () => (await schemas.server.run(`SELECT count(*) FROM ${schemas.name}.entries`)) === '3')
    await schemas.untilBlocked(2)
    expect(watched.keys()).toBe('')
    await sql('COMMIT')
    expect((await same).value).toBe(2)
    await until(() => watched.seen.length === 7)
    expect(watched.keys()).toBe('abcdeea')
  })

  test('a run starts and ends while a commit to the index of runs is under way', async () => {
    const quick = defineWorkflow('quick', (run) => run.step('work', () => 7))
    const [troupe, sql] = [await schemas.open({ workflows: [quick] }), await schemas.session()]
    await (await troupe.workflow(quick).start()).result()
    await sql(slowWrite('other', String(await sql("SELECT map FROM @.entries WHERE map LIKE '%/index@%'"))))
    expect(await (await troupe.workflow(quick).start()).result()).toBe(7)
  })

  test('a watch waits neither for a transaction of the application nor for the writers of another map', async () => {
    const [troupe, foreign, other] = [await schemas.open(), await schemas.session(), await schemas.session()]
    await foreign("BEGIN; SELECT pg_current_xact_id(), @.send_json('jobs', '1'), @.claim_key('counts', 'z', '', true)")
    await other(slowWrite('a', 'others'))
    const watched = watch(troupe)
    await watched.standing
    await troupe.map(counts).set('b', 1)
    await expect.poll(watched.keys).toBe('b')
  })

  test('a watch stands only when a scan finds the changes that it will not show', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    await sql(slowWrite('a'))
    await troupe.map(counts).set('b', 1)
    const found = watch(troupe).standing.then(() => troupe.map(counts).get('a'))
    await schemas.untilBlocked()
    await troupe.map(counts).set('c', 1)
    await sql('COMMIT')
    expect(await found).toMatchObject({ value: 1 })
  })

  test('a cursor is refused if the database has lost an earlier change that was committed later', async () => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    const first = watch(troupe)
    await first.standing
    await sql(slowWrite('a'))
    await troupe.map(counts).set('b', 1)
    await sql('COMMIT')
    await until(() => first.keys() === 'ab')
    const from = first.seen[1]?.cursor ?? ''
    await sql('DELETE FROM @.era_marks')
    await troupe.map(counts).set('c', 1)
    const whole = watch(troupe, { from })
    await until(() => whole.keys() === 'c')
    await sql("DELETE FROM @.changes WHERE key = 'a'")
    expect(await watch(troupe, { from }).ended).toMatchObject({ code: 'COMPACTED' })
  })

  test.each([
    ['stays behind it', 'SELECT'],
    ['passes it', `${slowWrite('later')}; COMMIT`],
  ])('a watch learns of the loss of a change that only it has read, if the shared reader %s', async (_, afterwards) => {
    const [troupe, sql] = [await schemas.open(), await schemas.session()]
    const attempt = Reflect.get(Database.prototype, 'attempt')
    const [attempts, lost] = [vi.spyOn(Database.prototype, 'attempt'), Promise.withResolvers<void>()]
    onTestFinished(() => attempts.mockRestore())
    let [isHeld, reads] = [false, 0]
    attempts.mockImplementation(async function (this: Database, ...call) {
      // The late watch has a prefix, and the shared reader has none.
      if (!call[0].text.includes('read_changes') || String(call[1][4]) !== '') return attempt.apply(this, call)
      if (isHeld) await lost.promise
      reads++
      return attempt.apply(this, call).finally(() => reads--)
    })
    const first = watch(troupe)
    await first.standing
    const { revision: from } = await troupe.map(counts).set('a', 1)
    await until(() => first.keys() === 'a')
    isHeld = true
    await until(() => reads === 0)
    await sql(`${slowWrite('lost')}; COMMIT`)
    const late = troupe.map(counts).watch({ prefix: 'l', from })[Symbol.asyncIterator]()
    expect((await late.next()).value).toMatchObject({ key: 'lost' })
    const next = late.next().catch((error: unknown) => error)
    await sql("DELETE FROM @.changes WHERE key = 'lost'; DELETE FROM @.era_marks; SELECT @.era()")
    await sql(afterwards)
    lost.resolve()
    expect(await next).toMatchObject({ code: 'COMPACTED' })
  })

  test('the calls for a busy key leave no dead locks under an old snapshot, and old locks are removed', async () => {
    const [troupe, sql, old] = [await schemas.open(), await schemas.session(), await schemas.session()]
    await old('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM @.about')
    await sql(`DO $$ BEGIN FOR each IN 1 .. 500 LOOP PERFORM @.lock_keys('{counts}', '{a}'); COMMIT; END LOOP; END $$`)
    expect(await sql("SELECT pg_relation_size('@.key_locks') / current_setting('block_size')::int")).toBe('1')
    await old('COMMIT')

    await troupe.map(counts).set('a', 1)
    await sql("SELECT @.lock_keys('{counts}', array_agg(int4send(n))) FROM generate_series(1, 6000) n")
    await sql('UPDATE @.key_locks SET added_at = 0')
    await old(slowWrite('a'))
    const same = troupe.map(counts).increment('a', 1)
    await schemas.untilBlocked()
    await sql("INSERT INTO @.guards VALUES ('others', '', 0, 0)")
    await until(async () => (await sql('SELECT count(*) FROM @.key_locks')) === '1')
    await old('COMMIT')
    expect((await same).value).toBe(2)
  })

  test('many leases end in several statements, each of which locks its keys at once', async () => {
    await (await schemas.open()).close()
    const sql = await schemas.session()
    await sql(`INSERT INTO @.holds (holder, ttl, expires_at) SELECT n, 1, 0 FROM generate_series(1, 3500) n;
      INSERT INTO @.entries SELECT 'counts', n::text::bytea, '', n, nullif(n, 0) FROM generate_series(0, 3500) n`)
    await sql('BEGIN; SELECT @.end_leases()')
    expect(await sql('SELECT count(*) FROM @.entries')).toBe('2501')
    expect(await sql("SELECT count(*)::int FROM pg_locks WHERE locktype = 'advisory'")).toBeLessThan(10)
    await sql('COMMIT')
    await schemas.open()
    await until(async () => (await sql('SELECT count(*) FROM @.entries')) === '1')
    expect(await sql('SELECT count(DISTINCT key) FROM @.changes WHERE value IS NULL')).toBe('3500')
  })

  test('a watch gets each change of concurrent programs once, and transactions keep their totals', async () => {
    const programs = await Promise.all([0, 1, 2, 3].map(() => schemas.open()))
    const watches = programs.map((troupe) => watch(troupe))
    await Promise.all(watches.map(({ standing }) => standing))
    const work = async (troupe: Opened, at: number): Promise<void> => {
      for (let round = 0; round < 40; round++) {
        const keys = Array.from({ length: 20 }, (_, n) => `${(n * (at + 1) + round) % 50}`)
        await Promise.all([
          ...keys.map((key) => troupe.map(counts).increment(key, 1)),
          troupe.transaction(async (t) => t.set(counts, 'all', ((await t.get(counts, 'all')) ?? 0) + 1), {
            timeout: '2m',
          }),
        ])
      }
    }
    await Promise.all(programs.map(work))
    for (const { seen } of watches) {
      await until(() => seen.length >= 4 * 40 * 21)
      for (const changes of Map.groupBy(seen, ({ key }) => key).values())
        expect(changes.map(({ value }) => value)).toEqual(changes.map((_, at) => at + 1))
    }
    expect(await schemas.server.run('SELECT sum(deadlocks) FROM pg_stat_database')).toBe('0')
  })

  test('the watches of a program share their reads, and a slow one misses nothing', async () => {
    const troupe = await schemas.open()
    const map = troupe.map(counts)
    const watches = Array.from({ length: 100 }, (_, at) => watch(troupe, { prefix: `${at}/` }))
    const slow = map.watch({ prefix: 'slow/', from: 0n })[Symbol.asyncIterator]()
    const begun = slow.next()
    await Promise.all(watches.map(({ standing }) => standing))
    await map.setMany(watches.map((_, at) => [`${at}/a`, 1]))
    await until(() => watches.every(({ seen }) => seen.length === 1))
    const attempts = vi.spyOn(Database.prototype, 'attempt')
    onTestFinished(() => attempts.mockRestore())
    await Promise.all([map.set('7/b', 1), map.set('slow/', 0), begun])
    await until(() => watches[7]?.seen.length === 2)
    expect(attempts.mock.calls.filter(([{ text }]) => text.includes('read_changes')).length).toBeLessThan(10)
    const values = Array.from({ length: 6000 }, (_, at) => at)
    await map.setMany([...values.map((at) => [`slow/${at}`, at] as const), ['7/c', 1]])
    await until(() => watches[7]?.seen.length === 3)
    for (const value of values) expect((await slow.next()).value).toMatchObject({ value })
    await map.set('slow/', -1)
    expect((await slow.next()).value).toMatchObject({ value: -1 })
  })

  test('writers share a map only when the programs of 0.5.0 are gone, which are refused from then on', async () => {
    const sql = await schemas.session()
    await (await schemas.open()).close()
    expect(await sql('SELECT a.least FROM @.about a')).toBe(6)
    const age = 'UPDATE @.sightings SET at = 0 WHERE id = 0'
    await sql(`UPDATE @.about SET least = 1; SELECT @.refuse_former(); ${age};
      SELECT @.poll(false, '{silence}', '{""}', '{0}', '{0}', '{0}'); SELECT @.refuse_former()`)
    // The former program stays for as long as the test needs.
    await sql('UPDATE @.sightings SET at = at + 3600000 WHERE id = 0')
    await sql(slowWrite('a'))
    const troupe = await schemas.open()
    const other = troupe.map(counts).set('b', 1)
    await schemas.untilBlocked()
    await Promise.all([sql('COMMIT'), other])
    const { seen } = watch(troupe, { from: '0' })
    await until(() => seen.length === 2)
    expect(seen.map(({ cursor }) => cursor)).toEqual(seen.map(({ revision }) => `${revision}`))
    await sql(age)
    await until(async () => (await sql('SELECT a.least FROM @.about a')) === 6)
  })
})
