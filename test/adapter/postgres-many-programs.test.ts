/** More programs than shards share a definition on PostgreSQL (decision 157). */

import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { hashText } from '../../src/base/binary/hash.ts'
import { placedShards } from '../../src/contract/convention/placed-shards.ts'
import { defineEntity, defineWorkflow } from '../../src/entry/index.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Schemas } from './postgres-schemas.ts'

const PATIENT = { timeout: 120_000 }
const IDS = Array.from({ length: 100 }, (_, at) => `${at}`)

afterAll(endAll)

describe.skipIf(Postgres.programs() === undefined)('many programs on PostgreSQL (skipped without it)', () => {
  const schemas = new Schemas()
  /** Opens a program that sees only two shards, so that three programs are many. */
  async function open(options: Parameters<Schemas['open']>[0] = {}) {
    const driver = schemas.driver()
    const shards = placedShards(2, (key) => hashText(key) & 1)
    const { isDivisible = false } = await driver.transactions.shards('', {})
    driver.transactions.shards = async () => ({ ...shards, isDivisible })
    return schemas.open(options, driver)
  }
  const owners = async (): Promise<string> =>
    schemas.server.run(`SELECT count(*) FILTER (WHERE total = 1 AND name NOT LIKE '%#%/%'), count(*) FILTER (WHERE total = 4)
      FROM ${schemas.name}.holds WHERE token IS NOT NULL AND expires_at > ${schemas.name}.clock() AND name LIKE 'entity/%'`)

  test('more programs than shards run entities, and no call is lost or doubled while shards divide and join', async () => {
    const counterOf = (program: number) =>
      defineEntity('counter', {
        state: () => ({ n: 0 }),
        handlers: { add: (self) => ++self.state.n },
        queries: { read: (self) => ({ n: self.state.n, program }) },
      })
    const start = (at: number) => open({ entities: [counterOf(at)] })
    const caller = await open()
    const known = counterOf(0)
    const counter = (id: string) => caller.entity(known, id).with(PATIENT)
    const programs = await Promise.all([0, 1].map(start))
    let isCalling = true
    const calling = IDS.slice(0, 4).map(async (id) => {
      for (let n = 1; isCalling; n++) {
        expect(await counter(id).add()).toBe(n)
        expect((await counter(id).read()).n).toBe(n)
      }
    })
    await until(async () => (await owners()) === '2|0')
    for (let at = 2; at < 5; at++) programs.push(await start(at))
    await until(async () => (await owners()) === '0|8', PATIENT.timeout)
    const running = async () => new Set(await Promise.all(IDS.map(async (id) => (await counter(id).read()).program)))
    await until(async () => (await running()).size > 3, PATIENT.timeout)
    await Promise.all(programs.splice(1).map((troupe) => troupe.close()))
    await until(async () => (await owners()) === '2|0', PATIENT.timeout)
    isCalling = false
    await Promise.all(calling)
  })

  test('the owners of parts continue the runs of a program that has ended', async () => {
    const begun = new Set<string>()
    const flowOf = (hangs: boolean) =>
      defineWorkflow('flow', async (run, id: string) => {
        await run.step('work', async () => {
          if (hangs) await new Promise(() => begun.add(id))
        })
        return id
      })
    const [hanging, ending] = [flowOf(true), flowOf(false)]
    const first = await open({ workflows: [hanging] })
    const ids = IDS.slice(0, 60)
    await Promise.all(ids.map((id) => first.workflow(hanging).start(id, { id, ...PATIENT })))
    await until(() => begun.size === ids.length)
    const programs: (typeof first)[] = []
    for (let at = 0; at < 3; at++) programs.push(await open({ workflows: [ending] }))
    await first.close()
    await until(async () => (await owners()) === '0|8', PATIENT.timeout)
    const runs = (await open()).workflow(ending)
    const running = () => Array.fromAsync(programs[0]?.workflows.list({ state: ['running'] }) ?? [])
    await until(async () => (await running()).length === 0, PATIENT.timeout)
    expect(await Promise.all(ids.map((id) => runs.run(id).result(PATIENT)))).toEqual(ids)
  })

  test('long steps and handlers delay no others while shards divide and join, and each runs once', async () => {
    const gates = new Map(IDS.slice(0, 16).map((id) => [id, Promise.withResolvers<void>()]))
    const begun: string[] = []
    const work = async (id: string): Promise<string> => {
      if (gates.has(id)) begun.push(id)
      await gates.get(id)?.promise
      return id
    }
    const flow = defineWorkflow('flow', (run, id: string) => run.step('work', () => work(id)))
    const worker = defineEntity('worker', {
      state: () => ({ n: 0 }),
      handlers: { work: (_, id: string) => work(id), add: (self) => ++self.state.n },
    })
    const start = () => open({ workflows: [flow], entities: [worker] })
    const first = await start()
    onTestFinished(() => {
      for (const gate of gates.values()) gate.resolve()
    })
    const run = async (id: string) => (await first.workflow(flow).start(id, { id, ...PATIENT })).result(PATIENT)
    const entity = (id: string) => first.entity(worker, id).with(PATIENT)
    const both = (id: string) => Promise.all([run(id), entity(id).work(id)])
    const long = new Map(Array.from(gates.keys(), (id) => [id, both(id)]))
    await until(() => begun.length === 2 * gates.size, PATIENT.timeout)
    /** Other work ends, and so does long work whose neighbours go on. */
    const goesOn = async (others: string[], ending: string[]): Promise<void> => {
      await Promise.all(others.map(both))
      for (const id of ending) gates.get(id)?.resolve()
      for (const id of ending) expect([await long.get(id), await entity(id).add()]).toEqual([[id, id], 1])
    }
    const lists = `SELECT count(*) FROM ${schemas.name}.entries WHERE map LIKE 'troupe/stragglers/%'`
    const others = [await start()]
    // One shard has stragglers of an earlier move when it divides.
    await until(async () => (await schemas.server.run(lists)) !== '0', PATIENT.timeout)
    others.push(await start())
    await until(async () => (await owners()).endsWith('|16'), PATIENT.timeout)
    await goesOn(IDS.slice(20, 40), IDS.slice(0, 4))
    await Promise.all(others.map((troupe) => troupe.close()))
    await until(async () => (await owners()).endsWith('|0'), PATIENT.timeout)
    await goesOn(IDS.slice(40, 60), IDS.slice(4, 8))
    await goesOn([], IDS.slice(8, 16))
    expect(begun).toHaveLength(2 * gates.size)
    await until(async () => (await schemas.server.run(lists)) === '0', PATIENT.timeout)
  })

  test('a part commits only with a permit of its shard, which cannot end during the commit', async () => {
    const driver = schemas.driver()
    await schemas.open({}, driver)
    const sql = await schemas.session()
    const value = Uint8Array.of(1, 1)
    const options = { permits: 1, of: 1, lockDelay: 0, wait: false, value, ttl: 600_000, ...PATIENT }
    const whole = 'entity/counter@counter#7'
    const fence = await driver.locks.acquire(`${whole}/1`, options)
    const permit = await driver.locks.acquire(whole, { ...options, of: 4 })
    const place = { map: 'm', key: 'a' }
    const commit = () => driver.transactions.commit(place, [{ type: 'set', ...place, value }], { fence, ...PATIENT })
    await sql('BEGIN')
    await sql("SELECT @.lock_keys('{m}', '{a}')")
    const committed = commit()
    await schemas.untilBlocked()
    const ending = `SELECT count(*) FROM (SELECT FROM @.holds WHERE token = ${permit.token} FOR UPDATE SKIP LOCKED) free`
    const mayEnd = await sql(ending)
    await sql('COMMIT')
    await committed
    expect(mayEnd).toBe('0')
    await permit.release({})
    await driver.locks.acquire(whole, options)
    await expect(commit()).rejects.toMatchObject({ code: 'FENCED' })
  })
})
