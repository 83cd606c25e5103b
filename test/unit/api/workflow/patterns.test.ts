/** Patterns that need no polling. The workflow of each has at most 15 lines. */

import { beforeEach, expect, test } from 'vitest'
import { defineQuery, defineUpdate, defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { all, DAY, HOUR, never, Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test('an update with a validator gets its answer, or a refusal that leaves no trace', async () => {
  const withdraw = defineUpdate<number, number>('withdraw')
  const account = defineWorkflow('account', async (run) => {
    let balance = 100
    const validate = (cents: number) => {
      if (cents > balance) throw new Error(`only ${balance} are left`)
    }
    run.handle(withdraw, (cents) => (balance -= cents), { validate })
    await run.until(() => balance === 0)
  })
  const run = await stage.run(account)
  const answers = await stage.tell(Promise.allSettled([60, 60, 40].map((cents) => run.update(withdraw, cents))))
  expect(answers).toMatchObject([{ value: 40 }, { reason: { message: 'only 40 are left' } }, { value: 0 }])
  const updates = (await run.history()).filter(({ type }) => type === 'update')
  expect(updates.map(({ value }) => value)).toEqual([60, 40])
})

test('a query reads the present state with an argument, and writes nothing, also after a move and after the end', async () => {
  const count = defineQuery<string, number>('count')
  const cart = defineWorkflow('cart', async (run: WorkflowRun<{ add: string }>) => {
    const items: string[] = []
    run.handle(count, (item) => items.filter((each) => each === item).length)
    while (items.length < 3) items.push(await run.signal('add', { timeout: DAY }))
  })
  const first = stage.open(cart)
  await stage.tell((await stage.start(first, cart)).signal('add', 'tea'))
  const run = (await stage.replace(first, cart)).workflow(cart).run('a')
  const { around } = stage
  stage.around = never
  expect(await stage.tell(run.query(count, 'tea'))).toBe(1)
  stage.around = around
  for (const item of ['jam', 'tea']) await stage.tell(run.signal('add', item))
  await stage.result(run)
  expect(await stage.tell(run.query(count, 'tea'))).toBe(2)
})

test('a mutex lets one run work at a time', async () => {
  const mutex = defineWorkflow('mutex', async (run: WorkflowRun<{ lock: string; unlock: undefined }>) => {
    await run.send({ workflow: 'job', id: await run.signal('lock') }, 'locked')
    await run.signal('unlock')
    return run.continueAsNew(undefined)
  })
  const job = defineWorkflow('job', async (run) => {
    const lock = { workflow: mutex, id: await run.detach(mutex, undefined, { id: 'printer' }) }
    await run.send(lock, 'lock', run.id)
    await run.signal('locked')
    for (const name of ['begin', 'end']) await run.step(name, stage.effect(name, 100))
    await run.send(lock, 'unlock')
  })
  const troupe = stage.open(mutex, job)
  const runs = [await stage.start(troupe, job, undefined, 'a'), await stage.start(troupe, job, undefined, 'b')]
  for (const run of runs) await stage.result(run)
  expect(stage.done).toEqual(['begin', 'end', 'begin', 'end'])
})

test('a cancellation scope undoes its own steps, and the run goes on', async () => {
  const trip = defineWorkflow('trip', async (run) => {
    await run.step(...stage.undoable('hotel'))
    const upgrade = run.scope(async (part) => {
      await part.step(...stage.undoable('suite'))
      return part.signal('accepted')
    })
    void run.sleep(HOUR).then(upgrade.cancel)
    return upgrade.catch((error) => error.code)
  })
  const run = await stage.run(trip)
  await stage.world.pass(HOUR)
  expect([await stage.result(run), stage.done]).toEqual(['CANCELLED', ['hotel', 'suite', 'undo suite']])
})

test('a step whose heartbeat stops resumes at its checkpoint', async () => {
  const copy = (page: number, attempt: number) =>
    page === 3 && attempt === 1 ? never() : stage.effect(`${page}`, 80)()
  const importing = defineWorkflow('import', (run) =>
    run.step(
      'copy',
      async ({ checkpoint = 0, heartbeat, attempt }) => {
        for (let page = Number(checkpoint); page < 5; heartbeat(++page)) await copy(page, attempt)
      },
      { heartbeatTimeout: 100 },
    ),
  )
  const run = await stage.run(importing)
  await stage.result(run)
  expect(stage.done).toEqual(['0', '1', '2', '3', '4'])
  expect((await run.history())[1]?.error?.message).toContain('`heartbeatTimeout` of 100 ms')
})

test('a timer is changed by a signal', async () => {
  const alarm = defineWorkflow('alarm', async (run: WorkflowRun<{ move: number }>) => {
    const began = run.now()
    for (let after: number | undefined = DAY; after !== undefined;)
      after = await run.signal('move', { timeout: Math.max(0, began + after - run.now()), otherwise: undefined })
    return run.now() - began
  })
  const run = await stage.run(alarm)
  await stage.tell(run.signal('move', 5000))
  expect(await stage.result(run)).toBe(5000)
})

test('a streaming agent tells its readers when an answer begins again', async () => {
  const agent = defineWorkflow('agent', (run) =>
    run.step('answer', async ({ write }) => {
      for (const token of ['It', 'is', 'sunny']) write(await stage.effect(token, 100)())
    }),
  )
  const first = stage.open(agent)
  await stage.start(first, agent)
  const reading = all(stage.open().workflow(agent).run('a').stream())
  await stage.world.pass(250)
  await stage.replace(first, agent)
  const entries = await stage.tell(reading)
  expect(entries.map(({ type, value = type }) => value)).toEqual(['It', 'is', 'repeat', 'It', 'is', 'sunny'])
  expect(entries.map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4, 5])
})
