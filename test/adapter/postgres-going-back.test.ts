/** PostgreSQL loses its latest writes, and nothing after that may be harmed. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { afterAll, afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { PostgresMessages } from '../../src/adapter/postgres/queue/messages.ts'
import { Gate } from '../../src/api/workflow/owner/gate.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  isTroupeError,
  open,
} from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { endAll, troupe as run, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { LaggingPostgres, type Way } from './postgres-lagging.ts'

const LONG = { timeout: 120_000 }
const PRICES = defineMap<number>('prices')
const PAYMENTS = defineQueue<number>('payments', { lease: '1h' })
const EVENTS = defineTopic<number>('events', { partitions: 1 })
const Till = defineEntity('till', {
  state: () => [] as number[],
  handlers: { add: (self, order: number) => self.state.push(order), list: (self) => self.state },
})

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('a PostgreSQL that goes back (skipped without it)', () => {
  const ends: (() => unknown)[] = []
  let server: LaggingPostgres
  beforeEach(async () => {
    server = await LaggingPostgres.start()
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
    await server.end()
  })

  async function start(more: Pick<Parameters<typeof open>[0] & object, 'entities' | 'workflows'> = {}) {
    const troupe = await open({ driver: postgres(server.address), entities: [Till], logLevel: 'error', ...more })
    ends.push(() => troupe.close())
    return troupe
  }

  /** Starts a program whose first removals of messages come after a failover. It ends then, and another one starts. */
  async function failOverBeforeRemovals(work: Parameters<typeof start>[0]): Promise<void> {
    const goBack = await server.keep('failover')
    const remove = Reflect.get(PostgresMessages.prototype, 'remove')
    const removals: Promise<boolean>[] = []
    let failover: Promise<void> | undefined
    const spy = vi.spyOn(PostgresMessages.prototype, 'remove')
    spy.mockImplementation(function (this: PostgresMessages, queue, id, options) {
      failover ??= goBack().then(() => until(async () => (await this.time(queue, LONG)) !== undefined))
      removals.push(failover.then(() => remove.call(this, queue, id, { ...options, ...LONG })))
      return new Promise(() => {})
    })
    ends.push(() => spy.mockRestore())
    const program = await start(work)
    await until(() => removals.length > 0)
    await Promise.all(removals)
    spy.mockRestore()
    await program.close()
    await start(work)
  }

  test.each(['failover', 'dump'] as const)('after a %s, a new program gets only higher numbers', async (way) => {
    const draw = async () => {
      const troupe = await start()
      const numbers = [
        BigInt((await troupe.queue(PAYMENTS).send(1, LONG)).id.slice(2)),
        (await troupe.map(PRICES).set('a', 1, LONG)).revision,
        await troupe.withLock('billing', ({ token }) => token),
        (await troupe.topic(EVENTS).publish(1, LONG)).offset,
      ]
      await troupe.close()
      return numbers
    }
    await draw()
    const goBack = await server.keep(way)
    // A standby is some numbers ahead of what it has got.
    await server.primary.run("SELECT nextval('troupe.numbers') FROM generate_series(1, 100)")
    const lost = await draw()
    await goBack()
    const fromSql = BigInt(await server.primary.run("SELECT troupe.send_json('payments', '1')"))
    expect([fromSql, ...(await draw())].map((number, at) => number > (lost[Math.max(0, at - 1)] ?? 0n))).not.toContain(
      false,
    )
    const { stdout } = await run(['doctor', '--engine', server.address])
    expect(stdout).toMatch(/warning.*failed over or was restored/is)
  })

  test('a restart or a crash after a failover does not erase its news', async () => {
    await (await start({ entities: [] })).close()
    const era = (change: string) => server.primary.run(`${change}; SELECT troupe.era()`)
    const micros = await era("UPDATE troupe.eras SET server = 'former'; TRUNCATE troupe.era_marks")
    const news = `failed over or was restored before ${new Date(Number(micros) / 1000).toISOString()}`
    const restart = "UPDATE troupe.era_marks SET started = '2000-01-01'"
    await era(restart)
    const warned = vi.spyOn(process, 'emitWarning')
    ends.push(() => warned.mockRestore())
    const warnings = (text: string) => warned.mock.calls.filter(([words]) => String(words).includes(text)).length
    await start({ entities: [] })
    await expect.poll(() => warnings(news)).toBe(1)
    await era('DELETE FROM troupe.era_marks')
    const { stdout } = await run(['doctor', '--engine', server.address])
    expect(stdout.replaceAll(/\s+/g, ' ')).toContain(news)
  })

  test('a reader begins at an offset that the database has lost', async () => {
    const before = (await start()).topic(EVENTS)
    await before.publish(0, LONG)
    const goBack = await server.keep('failover')
    const { offset } = await before.publish(1, LONG)
    await goBack()
    const topic = (await start()).topic(EVENTS)
    const first = topic
      .subscribe({ from: { offsets: new Map([[0, offset + 1n]]) } })
      [Symbol.asyncIterator]()
      .next()
    await topic.partitions(LONG)
    await topic.publish(2, LONG)
    expect((await first).value).toMatchObject({ records: [{ value: 2 }] })
  })

  test('after the files of a stopped server are put back, readers miss nothing, and entities forget what is lost', async () => {
    const troupe = await start()
    const [topic, till] = [troupe.topic(EVENTS), troupe.entity(Till, 'a').with(LONG)]
    const isUp = () => until(async () => (await troupe.health()).isWritable)
    await Promise.all([topic.publish(0, LONG), till.add(0)])
    const goBack = await server.primary.snapshot()
    await isUp()
    const [{ offset }] = await Promise.all([topic.publish(1, LONG), till.add(1)])
    await goBack()
    await isUp()
    for (const value of [2, 3]) await topic.publish(value, LONG)
    for await (const { records } of topic.subscribe({ from: { offsets: new Map([[0, offset + 1n]]) } })) {
      expect(records.map(({ value }) => value)).toEqual([2, 3])
      break
    }
    // The entity answers from memory until its program has learned of the restart.
    await until(async () => (await till.list()).join() === '0')
  })

  test('a reader that the retention has overtaken does not count the offsets that were left out', async () => {
    const topic = (await start()).topic(defineTopic<number>('short', { partitions: 1, maxRecords: 1 }))
    await topic.publish(0, LONG)
    await topic.reset('late', 'earliest', LONG)
    await (await server.keep('failover'))()
    await until(async () => (await topic.partitions(LONG)).length > 0)
    for (const value of [1, 2]) await topic.publish(value, LONG)
    const onSkipped = vi.fn<() => void>()
    for await (const { records } of topic.subscribe({ group: 'late', onSkipped })) {
      expect(onSkipped.mock.calls).toMatchObject([[{ count: 2, next: records[0]?.offset }]])
      break
    }
  })

  test('programs that begin the first era together do not take it for a crash', async () => {
    await (await start({ entities: [] })).close()
    await server.primary.run('TRUNCATE troupe.eras, troupe.era_marks')
    const client = await new Client(server.address).connect()
    ends.push(() => client.end())
    await client.query("BEGIN; SELECT troupe.era(), pg_advisory_xact_lock(hashtext('troupe.numbers'), 0)")
    const second = server.primary.run('SELECT troupe.era()')
    await until(async () => (await server.primary.run('SELECT count(*) FROM pg_locks WHERE NOT granted')) === '1')
    await client.query('COMMIT')
    expect(await second).toBe('0')
  })

  test('no timer is delivered while its shard has an owner from before a failover, and other locks stay', async () => {
    const troupe = await start({ entities: [] })
    const fence = await troupe.lock('identity/ann@example.com#1', { ttl: '1h' })
    await server.primary.run(`SELECT troupe.send_json('troupe/timers', '1'),
      troupe.acquire(1, 'entity/till@a#1', 1, 1, '', 3600000, 0, false)`)
    await (await server.keep('failover'))()
    const take = "SELECT count(*) FROM troupe.take('troupe/timers', 1, 1, 'worker', false)"
    // One transaction, so that the era is young on any machine.
    expect(await server.primary.run(`TRUNCATE troupe.era_marks; ${take}`)).toBe('0')
    expect(await server.primary.run(`DELETE FROM troupe.holds WHERE holder = 1; ${take}`)).toBe('1')
    await troupe.map(PRICES).set('a', 1, { fence, ...LONG })
  })

  test('a holder loses a lock for which the database only knows that it waits', async () => {
    const troupe = await start({ entities: [] })
    const [one, other] = ["1, 'a', 1, 1, '', 3600000, 0, true", "2, 'a', 1, 1, '', 3600000, 0, true"]
    const carry = 'SELECT id, "isGone" FROM troupe.carry(7, 3600000, \'{2}\')'
    await server.primary.run(`SELECT troupe.acquire(${one}), troupe.acquire(${other})`)
    expect(await server.primary.run(carry)).toBe('')
    expect(await server.primary.run(`TRUNCATE troupe.era_marks; ${carry}`)).toBe('2|t')
    await server.primary.run(`SELECT troupe.acquire(${other})`)
    expect(await server.primary.run(carry)).toBe('')
    expect(await server.primary.run("SELECT troupe.renew('{1,2}')")).toBe('1')

    const { signal } = await troupe.lock('billing', { ttl: '3s' })
    await server.primary.run("UPDATE troupe.holds SET token = NULL WHERE name = 'billing'")
    await until(() => signal.aborted)
  })

  test('a running program forgets what is lost, and goes on', async () => {
    const troupe = await start()
    const warned = vi.spyOn(process, 'emitWarning')
    ends.push(() => warned.mockRestore())
    const prices = troupe.map(PRICES)
    const kept = await prices.set('a', 1, LONG)
    await troupe.entity(Till, 'a').with(LONG).add(1)
    const [taken, settle] = [[] as number[], new AbortController()]
    await troupe.queue(PAYMENTS).send(1, LONG)
    troupe.queue(PAYMENTS).work(async ({ value }) => {
      taken.push(value)
      await until(() => settle.signal.aborted)
    })
    await until(() => taken.length === 1)
    await prices.set('flushed', 1, LONG)
    const goBack = await server.keep('failover')
    settle.abort()
    await until(async () => (await troupe.queue(PAYMENTS).stats()).leased === 0)
    await troupe.entity(Till, 'a').with(LONG).add(2)
    const lost = await prices.set('a', 2, LONG)
    const limited = troupe.queue(defineQueue<number>('limited', { limit: 1 }))
    await limited.send(1, LONG)
    await goBack()

    await troupe.entity(Till, 'a').with(LONG).add(3)
    expect(await troupe.entity(Till, 'a').with(LONG).list()).toEqual([1, 3])
    await until(() => taken.length === 2)
    await limited.send(1, LONG)
    await expect(limited.send(2, LONG)).rejects.toMatchObject({ code: 'FULL' })
    const first = (from: bigint) => prices.watch({ from })[Symbol.asyncIterator]().next()
    await expect(first(lost.revision)).rejects.toMatchObject({ code: 'COMPACTED' })
    expect((await first(kept.revision)).value).toMatchObject({ key: 'flushed' })
    expect((await first(kept.revision - 1n)).value).toMatchObject({ key: 'a' })
    expect(warned.mock.calls.filter(([words]) => String(words).includes('failed over'))).toHaveLength(1)
  })

  test('a parent gets the outcomes whose common commit is lost before their messages are removed', async () => {
    const numbers = [1, 2, 3, 4, 5, 6]
    const child = defineWorkflow('child', async (_, number: number) => number)
    const parent = defineWorkflow('parent', (flow) => Promise.all(numbers.map((number) => flow.child(child, number))))
    const first = await start({ workflows: [parent] })
    const { id } = await first.workflow(parent).start(undefined, LONG)
    await until(async () => (await first.workflow(parent).run(id).status(LONG))?.state === 'waiting')
    await first.close()
    const troupe = await start({ workflows: [child] })
    const ended = () => Array.fromAsync(troupe.workflows.list({ ...LONG, state: 'completed' }))
    await until(async () => (await ended()).length === numbers.length)

    await failOverBeforeRemovals({ workflows: [parent] })
    expect(await troupe.workflow(parent).run(id).result(LONG)).toEqual(numbers)
  })

  test('a gate admits the runs whose common commit is lost before their messages are removed', async () => {
    const numbers = [1, 2, 3, 4, 5, 6]
    const limited = defineWorkflow('limited', async (_, number: number) => number, { runs: { concurrency: 100 } })
    const troupe = await start()
    const runs = await Promise.all(numbers.map((number) => troupe.workflow(limited).start(number, LONG)))
    const stuck = vi.spyOn(Gate.prototype, 'take').mockReturnValue(new Promise(() => {}))
    ends.push(() => stuck.mockRestore())
    const first = await start({ workflows: [limited] })
    const tickets = "SELECT count(*) FROM troupe.messages WHERE key = 'runs'"
    await until(async () => (await server.primary.run(tickets)) === `${numbers.length}`)
    await first.close()
    stuck.mockRestore()
    // A gate takes several messages only if they have waited.
    await sleep(200)
    await failOverBeforeRemovals({ workflows: [limited] })
    expect(await Promise.all(runs.map((each) => each.result(LONG)))).toEqual(numbers)
  })

  test('only unreplicated writes are lost under load, and no key names two effects', {
    timeout: 1_800_000,
  }, async () => {
    const effects = new Map<string, Set<string>>()
    const seen = { paid: new Set(), shipped: new Set(), read: new Set(), grouped: new Set(), watched: new Set() }
    const effect = (key: string, kind: 'paid' | 'shipped', order: number) => {
      effects.set(key, (effects.get(key) ?? new Set<string>()).add(`${kind} ${order}`))
      seen[kind].add(order)
    }
    const shipping = defineWorkflow('shipping', async (flow, order: number) => {
      await flow.sleep(200)
      await flow.step('ship', ({ idempotencyKey }) => effect(idempotencyKey, 'shipped', order))
    })
    const [one, other] = [await start({ workflows: [shipping] }), await start({ workflows: [shipping] })]
    const over = new AbortController()
    const { signal } = over
    ends.push(() => over.abort())
    for (const troupe of [one, other])
      troupe.queue(PAYMENTS).work(({ value }, { idempotencyKey }) => effect(idempotencyKey('pay'), 'paid', value))
    const errors: unknown[] = []
    const follow = (loop: () => Promise<void>) => void loop().catch((error) => signal.aborted || errors.push(error))
    follow(async () => {
      for await (const { records } of other.topic(EVENTS).subscribe({ from: 'earliest', signal }))
        for (const { value } of records) seen.read.add(value)
    })
    follow(async () => {
      // A group that is lost with the latest writes would begin again.
      for await (const batch of other.topic(EVENTS).subscribe({ group: 'books', from: 'earliest', signal })) {
        for (const { value } of batch.records) seen.grouped.add(value)
        await batch.commit().catch(() => {})
      }
    })
    follow(async () => {
      const onStanding = async () => {
        for await (const { value } of other.map(PRICES).scan(LONG)) seen.watched.add(value)
      }
      while (!signal.aborted) {
        try {
          for await (const change of other.map(PRICES).watch({ signal, onStanding }))
            if (change.type === 'set') seen.watched.add(change.value)
        } catch (error) {
          if (!isTroupeError(error, 'COMPACTED')) throw error
        }
      }
    })

    /** The orders that were placed while the server kept all writes. */
    const safe: number[] = []
    let [round, isSafe, next, isLoaded] = [0, true, 0, true]
    const place = async (order: number) => {
      const [begunIn, wasSafe] = [round, isSafe]
      await Promise.all([
        one.queue(PAYMENTS).send(order, LONG),
        one.topic(EVENTS).publish(order, LONG),
        one.map(PRICES).set(`${order}`, order, LONG),
        one
          .entity(Till, `${order % 8}`)
          .with(LONG)
          .add(order),
        one.workflow(shipping).start(order, LONG),
      ])
      if (wasSafe && isSafe && round === begunIn) safe.push(order)
    }
    const customers = [1, 2, 3].map(async () => {
      while (isLoaded)
        await place(next++)
          .catch(() => {})
          .then(() => sleep(30))
    })
    const lacking = (orders: readonly number[]) =>
      Object.entries(seen).flatMap(([name, got]) =>
        orders.filter((order) => !got.has(order)).map((order) => `${name} ${order}`),
      )
    const goesOn = async () => {
      const [begun, from] = [performance.now(), safe.length]
      await until(() => safe.length >= from + 10)
      const orders = [...safe]
      await expect.poll(() => lacking(orders)).toEqual([])
      return Math.round(performance.now() - begun)
    }

    await goesOn()
    const pausesMs: number[] = []
    for (const way of [...Array<Way>(sizeOf('postgres-back', 1)).fill('failover'), 'dump' as const]) {
      isSafe = false
      const goBack = await server.keep(way)
      const from = next
      await until(() => next > from + 20)
      await goBack()
      round++
      isSafe = true
      pausesMs.push(await goesOn())
      if (way === 'failover') await server.mend()
    }
    isLoaded = false
    await Promise.all(customers)

    const tills = await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map((id) => one.entity(Till, `${id}`).with(LONG).list()))
    const stored = await one.map(PRICES).getMany(safe.map(String), LONG)
    expect(safe.filter((order, at) => stored[at] === undefined || !tills[order % 8]?.includes(order))).toEqual([])
    expect(tills.flat()).toEqual([...new Set(tills.flat())])
    expect([...effects].filter(([, named]) => named.size > 1)).toEqual([])
    await expect.poll(() => one.queue(PAYMENTS).stats()).toMatchObject({ waiting: 0, leased: 0 })
    const running = () => one.workflows.list({ state: 'running' })[Symbol.asyncIterator]().next()
    await expect.poll(running).toMatchObject({ done: true })
    expect(errors).toEqual([])
    expect(tills.flat().length).toBeLessThan(next)
    if (!IS_CAMPAIGN) return
    console.log(JSON.stringify({ orders: next, safe: safe.length, pausesMs }))
    expect(Math.max(...pausesMs)).toBeLessThan(10_000)
  })
})
