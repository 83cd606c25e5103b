/** Moves all data between Troupe's own engine and PostgreSQL. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { FacetDriver, Migration } from '../../../src/contract/contract.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  type QueueDefinition,
  TroupeError,
  type WorkflowRun,
} from '../../../src/entry/index.ts'
import { endAll, until } from '../../process/os-process.ts'
import { Postgres } from '../../process/postgres.ts'
import { all, closeAll, type Engine, engineOf, type Kind, LONG_TIMEOUT, MigratingTerminal, migrate } from './stage.ts'

const DAY = 86_400_000
const users = defineMap<unknown>('users')
const events = defineMap<number>('events', { sharding: 'range' })
const likes = defineMap<number>('likes', { consistency: 'eventual', merge: 'last-writer-wins' })
const jobs = defineQueue<string>('jobs', {
  maxAttempts: 3,
  retry: (error) => (error instanceof RangeError ? 'reject' : DAY),
})
const pages = defineQueue<number>('pages')
const volumes = defineQueue<string>('volumes')
const news = defineTopic<number>('news', { partitions: 3 })
const having = (part: string | RegExp): unknown =>
  typeof part === 'string' ? expect.stringContaining(part) : expect.stringMatching(part)

let server: Postgres

async function pair(from: Kind, to: Kind): Promise<{ source: Engine; target: Engine; before: Troupe }> {
  const [source, target] = [await engineOf(from, server), await engineOf(to, server, 3)]
  return { source, target, before: await source.open() }
}

async function move(source: Engine, target: Engine, ...flags: readonly string[]): Promise<void> {
  expect(await migrate(source.url, target.url, ...flags)).toEqual([0, having('switched to')])
}

/** Takes so many messages, and lets `settle` deal with each. */
async function take<Value>(troupe: Troupe, queue: QueueDefinition<Value>, count: number): Promise<Value[]> {
  const values: Value[] = []
  const worker = troupe.queue(queue).work(({ value }) => void values.push(value))
  await until(() => values.length >= count)
  await worker.drain()
  return values
}

async function entriesOf(troupe: Troupe): Promise<Record<string, unknown>> {
  return Object.fromEntries((await all(troupe.map(users).scan())).map(({ key, value }) => [key, value]))
}

describe.skipIf(Postgres.programs() === undefined)(
  '`troupe migrate` (these tests are skipped without PostgreSQL)',
  () => {
    beforeAll(async () => {
      server = await Postgres.start()
    })
    afterEach(closeAll)
    afterAll(async () => {
      await server?.end()
      await endAll()
    })

    test("a feed that Troupe's engine cannot have refuses the migration before it has begun", async () => {
      const { source, target, before } = await pair('postgres', 'troupe')
      await before.map(defineMap('events', { sharding: 'range', feed: news })).set('a', 1)
      expect(await migrate(source.url, target.url)).toEqual([expect.any(Number), having('cannot have a `feed`')])
      await (await target.open()).map(users).set('ann', 1)
    })

    describe.each<[Kind, Kind]>([
      ['troupe', 'postgres'],
      ['postgres', 'troupe'],
    ])('from %s to %s', (from, to) => {
      test('feeds move, and send each change and each end of a key once, also during the switch', async () => {
        const { source, target, before } = await pair(from, to)
        const changes = defineTopic<number>('changes', { partitions: 3 })
        const fed = defineMap('users', { feed: changes })
        await before.map(defineMap('stock', { feed: pages })).set('tea', 1)
        await (await before.lease({ ttl: DAY })).set(fed, 'online', 0)
        const keys = Array.from({ length: 600 }, (_, at) => `k${at}`)
        await Promise.all(keys.map((key, at) => before.map(fed).set(key, 0, { ...LONG_TIMEOUT, ttl: 1 + 10 * at })))
        await before.map(fed).set('ann', 1)

        await move(source, target)
        const after = await target.open()
        await after.map(users).set('ann', 2)
        await after.map(defineMap('stock')).set('tea', 2)
        expect(await take(after, pages, 2)).toEqual([1, 2])
        const sent: Record<string, string> = {}
        const wanted = Object.fromEntries([...keys, 'online'].map((key) => [key, 'set 0, expired 0, ']))
        const read = async (): Promise<void> => {
          for await (const { records } of after.topic(changes).subscribe({ from: 'earliest' }))
            for (const { key, headers, value } of records)
              sent[key] = `${sent[key] ?? ''}${headers['troupe-change']} ${value}, `
        }
        read().catch(() => {})
        await expect.poll(() => sent, LONG_TIMEOUT).toEqual({ ...wanted, ann: 'set 1, set 2, ' })
      })

      test('a leased key of a fed map ends after the move, also if no other key has a `ttl`', async () => {
        const { source, target, before } = await pair(from, to)
        await (await before.lease({ ttl: DAY })).set(defineMap('users', { feed: pages }), 'online', 7)
        await move(source, target)
        const after = await target.open()
        await until(async () => (await after.map(users).get('online')) === undefined)
        expect(await take(after, pages, 2)).toEqual([7, 7])
      })

      test('keys keep their values and ends, revisions and tokens grow, and the source is barred', async () => {
        const { source, target, before } = await pair(from, to)
        const values = { 'a\0b': new Map([[1n, new Date(5)]]), '🙂': new Uint8Array(1_000_000), é: null }
        for (const [key, value] of Object.entries(values)) await before.map(users).set(key, value, LONG_TIMEOUT)
        const { revision } = await before.map(users).set('session', 1, { ttl: DAY })
        await Promise.all(Array.from({ length: 2500 }, (_, at) => before.map(events).set(`${at}`, at, LONG_TIMEOUT)))
        await (await source.open({ namespace: 'shop' })).map(users).set('bob', 2)
        const released = await before.lock('door')
        await released.release()
        await before.lock('gate', { ttl: DAY })
        const lease = await before.lease({ ttl: DAY })
        await lease.set(users, 'online', true)

        await move(source, target)
        const after = await target.open()
        expect(await entriesOf(after)).toEqual({ ...values, session: 1 })
        const session = await after.map(users).get('session')
        expect(session?.ttl).toBeGreaterThan(DAY / 2)
        expect(session?.revision).toBeGreaterThan(revision)
        expect(await all(after.map(events).scan())).toHaveLength(2500)
        expect(await entriesOf(await target.open({ namespace: 'shop' }))).toEqual({ bob: 2 })
        expect((await after.lock('door')).token).toBeGreaterThan(released.token)
        await expect(after.lock('gate', { wait: false })).rejects.toMatchObject({ code: 'LOCKED' })

        const moved = { code: 'MIGRATED', message: having(target.url.replace(/^.*\/\/(.*@)?/, '')) }
        await expect(before.map(users).set('late', 1, LONG_TIMEOUT)).rejects.toMatchObject(moved)
        await expect(before.map(users).get('session', LONG_TIMEOUT)).rejects.toMatchObject(moved)
        await expect(before.queue(jobs).send('late', LONG_TIMEOUT)).rejects.toMatchObject(moved)
        await expect(before.topic(news).publish(1, LONG_TIMEOUT)).rejects.toMatchObject(moved)
        await expect(before.lock('other', LONG_TIMEOUT)).rejects.toMatchObject(moved)
        expect(await before.health(LONG_TIMEOUT)).toMatchObject({
          isReady: false,
          reasons: expect.arrayContaining([having('MIGRATED')]),
        })
        expect(await after.health(LONG_TIMEOUT)).toMatchObject({ isReady: true, isWritable: true })
      })

      test('messages keep their order, delays, attempts, errors, deduplication ids and flows', async () => {
        const { source, target, before } = await pair(from, to)
        const queue = before.queue(jobs)
        await queue.send('done', { deduplicate: { id: 'once', window: DAY } })
        await queue.sendAll(['fails', 'behind'], { key: 'k' })
        await queue.send('dies')
        const worker = queue.work(({ value }) => {
          if (value === 'dies') throw new RangeError('no way')
          if (value === 'fails') throw new Error('not now')
        })
        await until(async () => {
          const { dead, delayed, leased } = await queue.stats()
          return dead === 1 && delayed === 1 && leased === 0
        })
        await worker.drain()
        await queue.send('later', { delay: DAY, deduplicate: { id: 'later' } })
        await queue.sendAll(['1', '2', '3'], { key: 'n' })
        await before
          .queue(volumes)
          .sendFlow('atlas', (children) => [1, 2].map((page) => children.send(pages, page, { key: 'p' })))
        const renderer = before.queue(pages).work(({ value }, context) =>
          value === 1
            ? context.result('first')
            : before
                .queue(pages)
                .pause()
                .then(() => Promise.reject(new Error('later'))),
        )
        await until(async () => (await before.queue(pages).stats()).isPaused)
        await renderer.drain()
        await before.queue(volumes).pause()
        await queue.pause({ key: 'stopped' })
        await queue.send('held', { key: 'stopped' })
        const delayed = await all(queue.peek({ state: 'delayed' }))

        await move(source, target)
        const after = await target.open()
        const copy = after.queue(jobs)
        const kept = (each: (typeof delayed)[number]): unknown[] => [
          each.value,
          each.attempts,
          Math.round(each.dueAt / 1000),
          each.lastError?.message,
        ]
        expect((await all(copy.peek({ state: 'delayed' }))).map(kept).map(String).sort()).toEqual(
          delayed.map(kept).map(String).sort(),
        )
        expect(await all(copy.deadLetters())).toMatchObject([{ value: 'dies', lastError: { message: 'no way' } }])
        for (const id of ['once', 'later'])
          expect(await copy.send('again', { deduplicate: { id } })).toMatchObject({ isDuplicate: true })
        expect(await take(after, jobs, 3)).toEqual(['1', '2', '3'])
        expect(await copy.stats()).toMatchObject({ waiting: 2, delayed: 2, dead: 1, holds: [{ key: 'stopped' }] })

        expect(await after.queue(volumes).stats()).toMatchObject({ isPaused: true })
        await after.queue(volumes).resume()
        await after.queue(pages).resume()
        after.queue(pages).work((_, context) => context.result('second'))
        const children = new Promise((resolve) =>
          after.queue(volumes).work(async (_, context) => resolve(await context.children())),
        )
        expect(await children).toEqual(['first', 'second'])
      })

      test('records keep their offsets, and groups and schedules go on', async () => {
        const { source, target, before } = await pair(from, to)
        for (let at = 0; at < 12; at++) await before.topic(news).publish(at, { key: `${at % 4}` })
        const seen: number[] = []
        const read = async (troupe: Troupe, count: number): Promise<void> => {
          for await (const batch of troupe.topic(news).subscribe({ group: 'mail', batch: 1 })) {
            seen.push(...batch.records.map(({ value }) => value))
            await batch.commit()
            if (seen.length >= count) break
          }
        }
        await read(before, 5)
        await before.schedule(jobs, 'nightly', { every: DAY }, { value: 'report' })
        await before.schedule(jobs, 'resting', { cron: '0 3 * * *' }, { value: 'rest' })
        await before.schedules.pause(jobs, 'resting')
        const schedules = await before.schedules.list()
        const partitions = await before.topic(news).partitions()

        await move(source, target)
        const after = await target.open()
        expect(await after.topic(news).partitions()).toMatchObject(
          partitions.map(({ first, end, records }) => ({ first, end, records })),
        )
        await read(after, 12)
        expect(seen.toSorted((one, other) => one - other)).toEqual(Array.from({ length: 12 }, (_, at) => at))
        const times = (all: typeof schedules): unknown[] =>
          all.map(({ id, isPaused, nextAt = 0 }) => [id, isPaused, Math.round(nextAt / 1000)].join()).sort()
        expect(times(await after.schedules.list())).toEqual(times(schedules))
        await after.schedules.resume(jobs, 'resting')
        expect((await after.schedules.list()).find(({ id }) => id === 'resting')?.nextAt).toBeGreaterThan(0)
      })

      test('entities keep their timers, runs go on, and a waiting start keeps the id of its run', async () => {
        const { source, target } = await pair(from, to)
        let steps = 0
        const order = defineWorkflow(
          'order',
          async (run: WorkflowRun<{ paid: number }>) =>
            (await run.step('count', () => ++steps)) + (await run.signal('paid')),
        )
        const idle = defineWorkflow('idle', async () => 'started')
        const cart = defineEntity('cart', {
          state: () => ({ reminders: 0 }),
          handlers: {
            add: (self) => self.setTimer('remind', { delay: 1 }),
            remind: (self) => {
              self.state.reminders++
            },
          },
          queries: { read: (self) => self.state.reminders },
        })
        const before = await source.open({ workflows: [order], entities: [cart] })
        const started = await before.workflow(order).start(undefined, { id: 'a', ...LONG_TIMEOUT })
        await until(async () => (await started.status())?.state === 'waiting')
        await before.queue(cart.timers).pause()
        await before.entity(cart, 'ann').with(LONG_TIMEOUT).add()
        const { id } = await before.queue(idle.queue).send(undefined)

        await move(source, target)
        const after = await target.open({ workflows: [order, idle], entities: [cart] })
        await after.workflow(order).run('a').signal('paid', 10, LONG_TIMEOUT)
        expect([await after.workflow(order).run('a').result(LONG_TIMEOUT), steps]).toEqual([11, 1])
        await after.queue(cart.timers).resume()
        await until(async () => (await after.entity(cart, 'ann').with(LONG_TIMEOUT).read()) === 1)
        await until(async () => (await all(after.workflows.list({ workflow: 'idle' }))).some((run) => run.id === id))
      })

      test('a run keeps the large result of a step, also one above the limit of a message on PostgreSQL', async () => {
        const { source, target } = await pair(from, to)
        const length = 65 * 2 ** 20
        let steps = 0
        const agent = defineWorkflow('agent', async (run) => {
          const context = await run.step('think', () => Buffer.alloc(length, `step ${++steps}.`))
          await run.signal('go')
          return Buffer.alloc(length, 'step 1.').equals(context)
        })
        const before = await source.open({ workflows: [agent] })
        const started = await before.workflow(agent).start(undefined, { id: 'a', ...LONG_TIMEOUT })
        await until(async () => (await started.status())?.state === 'waiting')
        await move(source, target)
        const run = (await target.open({ workflows: [agent] })).workflow(agent).run('a')
        await run.signal('go', undefined, LONG_TIMEOUT)
        expect([await run.result(LONG_TIMEOUT), steps]).toEqual([true, 1])
      })

      test('the way back replaces the old data, and a prepared target lets its programs wait', async () => {
        const { source, target, before } = await pair(from, to)
        await before.map(users).setMany([
          ['stays', 1],
          ['goes', 2],
          ['changes', 3],
        ])
        await before.queue(jobs).send('handled')
        await before.topic(news).publish(1, { key: 'k' })
        expect(await migrate(source.url, target.url, '--prepare')).toEqual([0, having('prepared')])
        await before.map(users).set('added', 4)
        let isOpen = false
        const opening = target.open({ waitForCluster: 600_000 }).finally(() => {
          isOpen = true
        })
        expect([await migrate(source.url, target.url, '--check'), isOpen]).toEqual([[0, having('keys: 4')], false])
        await move(source, target)
        const between = await opening
        await between.map(users).delete('goes')
        const { revision } = await between.map(users).set('changes', 30)
        await take(between, jobs, 1)
        await between.topic(news).publish(2, { key: 'k' })

        await move(target, source)
        const back = await source.open()
        expect(await entriesOf(back)).toEqual({ stays: 1, changes: 30, added: 4 })
        expect((await back.map(users).get('changes'))?.revision).toBeGreaterThan(revision)
        expect(await back.queue(jobs).stats()).toMatchObject({ waiting: 0, isPaused: false })
        expect((await back.topic(news).partitions()).reduce((sum, { records }) => sum + records, 0)).toBe(2)
        await expect(between.map(users).set('late', 1)).rejects.toMatchObject({ code: 'MIGRATED' })
      })

      test('a run that dies at any change of a mark is finished by the next one', async () => {
        const { source, target, before } = await pair(from, to)
        await before.queue(jobs).sendAll(['1', '2'], { key: 'k' })
        await before.map(users).set('ann', 1)
        const terminal = new MigratingTerminal()
        let [allowed, exitCode] = [0, 1]
        for (; exitCode !== 0; allowed++) {
          terminal.change = dyingAfter(allowed)
          ;[exitCode] = await terminal.migrate(source.url, target.url)
          expect(allowed).toBeLessThan(12)
        }
        expect(allowed).toBeGreaterThan(2)
        expect(terminal.out.join('\n')).toMatch(/keys without ttl +\d+ +(\w{16}) +\d+ +\1.*messages +2/s)
        const after = await target.open()
        expect(await entriesOf(after)).toEqual({ ann: 1 })
        expect(await after.queue(jobs).stats()).toMatchObject({ waiting: 2, isPaused: false })
        await expect(before.map(users).set('late', 1)).rejects.toMatchObject({ code: 'MIGRATED' })
      })
    })

    test('--cancel opens a frozen source again, and leaves the target empty', async () => {
      const { source, target, before } = await pair('troupe', 'postgres')
      await before.map(users).set('ann', 1)
      await before.queue(jobs).send('1')
      const terminal = new MigratingTerminal()
      terminal.change = dyingAfter(3)
      expect(await terminal.migrate(source.url, target.url)).toEqual([expect.any(Number), having('add --cancel')])
      expect(await before.health(LONG_TIMEOUT)).toMatchObject({ isReady: true, isWritable: false })
      const waiting = before.map(users).set('bob', 2, LONG_TIMEOUT)
      expect(await migrate(source.url, target.url, '--cancel')).toEqual([0, having('deleted the copies')])
      await waiting
      expect(await take(before, jobs, 1)).toEqual(['1'])
      const other = await target.open()
      expect([await entriesOf(other), await other.cluster.queues()]).toEqual([{}, []])
    })

    test('a switch that the target refuses opens the source again by itself', async () => {
      const { source, target, before } = await pair('troupe', 'postgres')
      await before.queue(pages).send(1)
      await server.run(`ALTER TABLE ${target.url.replace(/^.*=/, '')}.messages ADD CONSTRAINT refuses CHECK (false)`)
      expect(await migrate(source.url, target.url)).toEqual([expect.any(Number), having('refuses')])
      expect(await take(before, pages, 1)).toEqual([1])
    })

    test('only --force opens a source whose data has moved', async () => {
      const { source, target, before } = await pair('postgres', 'postgres')
      await before.map(users).set('ann', 1)
      await move(source, target)
      expect(await migrate(source.url, target.url)).toEqual([0, having(/keys without ttl.*already/s)])
      expect(await migrate(source.url, target.url, '--cancel')).toEqual([1, having('--force')])
      expect(await migrate(source.url, target.url, '--cancel', '--force')).toEqual([0, having('takes writes')])
      await before.map(users).set('bob', 2)
      expect(await entriesOf(await target.open())).toEqual({ ann: 1 })
    })

    test('nothing begins with a target that has data, is the source, or cannot keep a map', async () => {
      const { source, target, before } = await pair('troupe', 'postgres')
      await before.map(likes).set('a', 1)
      expect(await migrate(source.url, target.url)).toEqual([
        1,
        having(/map 'likes' with 1 keys stays behind.*--accept-losses/s),
      ])
      await (await target.open()).queue(jobs).pause()
      expect(await migrate(target.url, `${target.url}&connections=2`)).toEqual([2, having('the same engine')])
      expect((await migrate(source.url, `${target.url}_json&codec=json`, '--accept-losses'))[1]).toContain(
        'cannot keep every value',
      )
      await (await target.open()).map(users).set('ann', 1)
      expect((await migrate(source.url, target.url, '--accept-losses'))[1]).toContain('has data already (1 keys)')
      await before.map(users).set('bob', 2)
    })

    test('the bar also stops plain SQL, and a transaction that began before it', async () => {
      const { source, target, before } = await pair('postgres', 'postgres')
      const schema = source.url.replace(/^.*=/, '')
      await before.queue(jobs).send('1')
      const { Client } = await import('pg')
      const client = new Client({ connectionString: server.address })
      await client.connect()
      await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1')
      await move(source, target)
      const send = `SELECT ${schema}.send_json('jobs', '1')`
      await expect(client.query(send)).rejects.toMatchObject({ code: '40001' })
      await client.end()
      await expect(server.run(send)).rejects.toThrow('has moved to')
      const triggers = `SELECT count(*) FROM pg_trigger WHERE tgname = 'barred' AND tgrelid::regclass::text LIKE '${target.url.replace(/^.*=/, '')}.%'`
      expect(await server.run(triggers)).toBe('0')
    })
  },
)

/** Lets so many marks take effect. Then all calls for the migration fail, as if its process had been killed. */
function dyingAfter(allowed: number): (driver: FacetDriver) => FacetDriver {
  let marks = 0
  return (driver) => {
    const real = driver.migration as Migration
    const alive = async (): Promise<void> => {
      if (marks > allowed) throw new TroupeError('UNREACHABLE', 'the test has cut the connection')
    }
    const mark: Migration['mark'] = async (...given) => {
      marks++
      await alive()
      await real.mark(...given)
    }
    const migration = new Proxy(real, {
      get: (_, name: keyof Migration) => (name === 'mark' ? mark : real[name]?.bind(real)),
    })
    return { ...driver, migration }
  }
}
