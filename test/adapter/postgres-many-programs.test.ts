/** More programs than shards share a definition on PostgreSQL (decision 157). */

import { afterAll, describe, expect, test } from 'vitest'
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
      FROM ${schemas.name}.holds WHERE token IS NOT NULL AND name LIKE 'entity/%'`)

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
})
