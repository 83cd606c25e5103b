/** Migrations that are interrupted, cancelled, repeated or held up. */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { FacetDriver, Migration } from '../../../src/contract/contract.ts'
import { defineMap, defineQueue, defineTopic, open } from '../../../src/entry/index.ts'
import { driverOfUrl } from '../../../src/tool/cli/client/engine-url.ts'
import { listening } from '../../job-cases.ts'
import { endAll, until } from '../../process/os-process.ts'
import { Postgres } from '../../process/postgres.ts'
import { Pgbouncer } from '../pgbouncer.ts'
import { PostgresPair } from '../postgres-pair.ts'
import { all, closeAll, closedLater, engineOf, LONG_TIMEOUT, MigratingTerminal, migrate } from './stage.ts'

const users = defineMap<number>('users')
const mails = defineQueue<string>('mails')
const pages = defineQueue<string>('pages')
const having = (part: string): unknown => expect.stringContaining(part)
const SWITCHED = [0, having('switched to')]

/** Returns a terminal in which these functions replace those of a cluster's `migration`. */
function terminalWith(replace: (real: Migration) => Partial<Migration>): MigratingTerminal {
  const terminal = new MigratingTerminal()
  terminal.change = (driver): FacetDriver => {
    const real = driver.migration as Migration
    const own = replace(real)
    const get = (_: unknown, name: keyof Migration): unknown => own[name] ?? real[name]?.bind(real)
    return { ...driver, migration: new Proxy<Migration>(real, { get }) }
  }
  return terminal
}

describe.skipIf(Postgres.programs() === undefined)('mishaps of a migration (skipped without PostgreSQL)', () => {
  let server: Postgres
  beforeAll(async () => {
    server = await Postgres.start('autovacuum_naptime=1')
  })
  afterEach(closeAll)
  afterAll(async () => {
    await server?.end()
    await endAll()
  })

  test('neither a cancelled nor a repeated move to a broker deletes what programs have sent there', async () => {
    const [source, broker] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    const [before, after] = [await source.open(), await broker.open()]
    await before.queue(mails).send('moves')
    expect(await migrate(source.url, broker.url, '--queues', '*')).toEqual(SWITCHED)
    await after.queue(mails).send('only here')
    await before.queue(pages).send('new queue')
    expect(await migrate(source.url, broker.url, '--queues', '*', '--cancel', '--force')).toEqual([0, having('takes')])
    expect(await after.queue(mails).stats()).toMatchObject({ waiting: 2 })
    expect((await migrate(source.url, broker.url, '--queues', '*'))[1]).toContain("in the queue 'mails' already")
    expect(await after.queue(mails).stats()).toMatchObject({ waiting: 2 })
  })

  test.each([
    ['an engine', { compact: true }, []],
    ['a broker', {}, ['--topics', '*']],
  ])('a purge that the copy in %s would miss fails, until the migration is cancelled', async (_, rules, words) => {
    const [source, target] = [await engineOf('troupe', server), await engineOf('postgres', server)]
    const troupe = await source.open({ namespace: 'shop' })
    const topic = troupe.topic(defineTopic('news', rules))
    for (const key of ['ann', 'bob']) await topic.publish(1, { key })
    const failing = terminalWith(() => ({ highest: () => Promise.reject(new Error('broken')) }))
    expect((await failing.migrate(source.url, target.url, ...words))[1]).toContain('broken')
    await expect(topic.purge({ key: 'ann' })).rejects.toMatchObject({ code: 'CONFLICT', outcome: 'failed' })
    expect(await troupe.topic(defineTopic('other')).purge({ key: 'ann' })).toBe(0)
    expect((await migrate(source.url, target.url, ...words, '--cancel'))[0]).toBe(0)
    expect(await topic.purge({ key: 'ann' })).toBe(1)
  })

  test('a purge notices the migration of the topics, also if the maps are in another engine', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    const troupe = closedLater(await open({ drivers: { topics: await driverOfUrl(source.url) } }))
    const topic = troupe.topic(defineTopic('news', { compact: true }))
    await topic.publish(1, { key: 'ann' })
    expect((await migrate(source.url, target.url, '--prepare'))[0]).toBe(0)
    await expect(topic.purge({ key: 'ann' })).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  test('a move to a broker names the hooks and histories that stay behind', async () => {
    const [source, broker] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    const troupe = await source.open({ namespace: 'shop' })
    const queue = troupe.queue(defineQueue('films', { history: true, retry: () => 'reject' }))
    const hook = queue.onDeadLetter(() => {})
    await listening({ pass: () => sleep(25) }, troupe, 'hook/films', 'history/films')
    await hook.close()
    queue.work(() => Promise.reject(new Error('no codec')))
    await queue.send('dies')
    await until(async () => (await all(queue.history())).length === 1)
    await troupe.topic(defineTopic('premieres')).publish(1)
    const history = having("The history of the queue 'shop~films' stays behind")
    const refused = await migrate(source.url, broker.url, '--queues', '*')
    expect(refused).toEqual([1, history])
    expect(refused).toEqual([1, having("1 dead letters of the queue 'shop~films' wait for their hook")])
    expect(await migrate(source.url, broker.url, '--topics', '*')).toEqual([1, history])
  })

  test('a repeated command gives the last mark to all shards again, because a run may die between two', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('troupe', server, 1)]
    await (await source.open()).map(users).set('ann', 1)
    expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
    const states: string[] = []
    const terminal = terminalWith((real) => ({
      mark: (subjects, mark, call) => real.mark(subjects, mark, call).then(() => void states.push(mark.state)),
    }))
    expect([await terminal.migrate(source.url, target.url), states]).toEqual([[0, having('already')], ['open']])
  })

  test('a flow whose child has lost its link in the target stops the switch', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('troupe', server, 1)]
    await (await source.open()).queue(pages).sendFlow('atlas', (children) => children.send(mails, 'child'))
    const terminal = terminalWith((real) => ({
      load: (items, call) =>
        real.load(
          items.map((item) => (item.type === 'message' ? { ...item, parents: [] } : item)),
          call,
        ),
    }))
    expect((await terminal.migrate(source.url, target.url))[1]).toContain('the digest of the messages')
    expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
  })

  test.each(['keys', 'messages', 'holds'] as const)(
    'an interruption while the command reads %s lets the source go on',
    async (step) => {
      const [source, target] = [await engineOf('troupe', server, 1), await engineOf('postgres', server)]
      const before = await source.open()
      await before.map(users).set('ann', 1)
      await before.queue(mails).send('waits')
      const terminal = terminalWith((real) => ({
        [step]: (...given: unknown[]): unknown => {
          terminal.interrupt()
          return Reflect.apply(real[step], real, given)
        },
      }))
      expect(await terminal.migrate(source.url, target.url)).toEqual([1, having('interrupted')])
      await before.map(users).set('bob', 2, LONG_TIMEOUT)
      expect(await before.queue(mails).stats()).toMatchObject({ waiting: 1, isPaused: false })
    },
  )

  test('a cancellation in the pause wins against the switch, and the target never opens with the copies', async () => {
    const [source, target] = [await engineOf('troupe', server, 1), await engineOf('postgres', server)]
    const before = await source.open()
    await before.map(users).set('ann', 1)
    const terminal = terminalWith((real) => ({
      mark: async (subjects, mark, call) => {
        if (mark.state === 'moved') await migrate(source.url, target.url, '--cancel')
        await real.mark(subjects, mark, call)
      },
    }))
    expect((await terminal.migrate(source.url, target.url))[1]).toContain('FENCED')
    await before.map(users).set('bob', 2, LONG_TIMEOUT)
    expect(await (await target.open()).map(users).get('ann')).toBeUndefined()
  })

  test('a cancelled way back leaves the old engine barred', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    const before = await source.open()
    await before.map(users).set('ann', 1)
    expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
    await migrate(target.url, source.url, '--prepare')
    await migrate(target.url, source.url, '--prepare')
    expect(await migrate(target.url, source.url, '--cancel')).toEqual([0, having('deleted the copies')])
    await expect(before.map(users).set('late', 1, LONG_TIMEOUT)).rejects.toMatchObject({ code: 'MIGRATED' })
    expect(await migrate(target.url, source.url)).toEqual(SWITCHED)
  })

  test('autovacuum gives way to the switch', async () => {
    const [source, target] = [await engineOf('postgres', server), await engineOf('postgres', server)]
    await (await source.open()).queue(mails).send('1')
    const entries = `${source.url.replace(/^.*=/, '')}.entries`
    await server.run(
      `ALTER TABLE ${entries} SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)`,
    )
    await server.run(`INSERT INTO ${entries} SELECT 'm', n::text::bytea, repeat('x', 1500)::bytea, n
      FROM generate_series(1, 20000) n; DELETE FROM ${entries}`)
    const running = `SELECT count(*) FROM pg_stat_progress_vacuum WHERE relid = '${entries}'::regclass`
    await until(async () => (await server.run(running)) === '1')
    expect(await migrate(source.url, target.url)).toEqual(SWITCHED)
  })

  test.skipIf(!Pgbouncer.isHere)('data moves behind pgbouncer, with a synchronous standby', async () => {
    const pair = await PostgresPair.start('pooler')
    closedLater({ close: () => pair.end() })
    const [from = '', to = ''] = ['one', 'two'].map((schema) => `${pair.address}?schema=${schema}`)
    const program = async (url: string): Promise<Troupe> => {
      const driver = await driverOfUrl(url)
      await driver.connect?.(LONG_TIMEOUT)
      return closedLater((await open({ driver })) as Troupe)
    }
    const before = await program(from)
    await before.map(users).set('ann', 1, LONG_TIMEOUT)
    await before.queue(pages).sendFlow('atlas', (children) => children.send(mails, 'child'))
    await before.topic(defineTopic<number>('news')).publish(1, LONG_TIMEOUT)
    await before.schedule(mails, 'nightly', { every: 86_400_000 }, { value: 'report' })
    expect(await migrate(from, to)).toEqual(SWITCHED)
    expect(await (await program(to)).map(users).get('ann', LONG_TIMEOUT)).toMatchObject({ value: 1 })
    await expect(before.map(users).set('late', 1, LONG_TIMEOUT)).rejects.toMatchObject({ code: 'MIGRATED' })
  })
})
