/** Signals that travel with a commit. */

import { beforeEach, expect, test } from 'vitest'
import { z } from 'zod'
import { defineEntity, defineMap, defineQueue, defineWorkflow, type Troupe } from '../../../../src/entry/index.ts'
import { all, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const payments = defineMap<number>('payments')
const order = defineWorkflow(
  'order',
  async (run) => {
    const paid: number[] = []
    while (paid.at(-1) !== 0) paid.push(await run.signal('paid'))
    return paid
  },
  { signals: { paid: z.string().transform(Number) } },
)
const pay = (troupe: Troupe, id: string, ...amounts: string[]): Promise<void> =>
  stage.tell(
    troupe.transaction((t) => {
      for (const amount of amounts) t.signalRun(order, id, 'paid', amount)
    }),
  )
const deadLetters = (troupe: Troupe) => stage.world.until(all(troupe.queue(order.queue).peek({ state: 'dead' })))

test('a transaction, a handler, an entity and a step each signal a run once', async () => {
  const till = defineEntity('till', {
    state: () => 0,
    handlers: { pay: (self) => self.signalRun(order, 'a', 'paid', '3') },
  })
  const payer = defineWorkflow('payer', (run) =>
    run.step('pay', ({ signalRun, attempt }) => {
      signalRun('order', 'a', 'paid', '4')
      if (attempt === 1) throw new Error('declined')
    }),
  )
  const troupe = stage.world.openWith({}, order, payer, till)
  const run = await stage.start(troupe, order)
  await pay(troupe, 'a', '1')
  const jobs = troupe.queue(defineQueue('jobs'))
  jobs.work((_, { signalRun, attempt }) => {
    signalRun(order, 'a', 'paid', '2')
    if (attempt === 1) throw new Error('declined')
  })
  await stage.world.until(jobs.request('job', { timeout: '1m' }))
  await stage.tell(troupe.entity(till, 'till').pay())
  await stage.result(await stage.start(troupe, payer))
  await pay(troupe, 'a', '0')
  expect(await stage.result(run)).toEqual([1, 2, 3, 4, 0])
})

test('a transaction that fails sends no signal', async () => {
  const troupe = stage.open(order)
  const run = await stage.start(troupe, order)
  const failed = troupe.transaction((t) => {
    t.signalRun(order, 'a', 'paid', '1')
    throw new Error('declined')
  })
  await expect(stage.world.until(failed)).rejects.toThrow('declined')
  await pay(troupe, 'a', '0')
  expect(await stage.result(run)).toEqual([0])
})

test.each([
  ['a', 'payed', '1', 'INVALID_ARGUMENT'],
  ['', 'paid', '1', 'INVALID_ARGUMENT'],
  ['a', 'paid', 1, 'VALIDATION'],
])('the signal %j %j %j fails its transaction with %s', async (id, name, value, code) => {
  const troupe = stage.open(order)
  const failed = troupe.transaction((t) => {
    t.set(payments, 'a', 1)
    t.signalRun(order, id, name as 'paid', value as string)
  })
  await expect(stage.world.until(failed)).rejects.toMatchObject({ code })
  expect(await troupe.map(payments).get('a')).toBeUndefined()
})

test('signals wait for a start of the same commit, however long its queue holds it', async () => {
  const troupe = stage.open(order)
  await stage.tell(troupe.queue(order.queue).pause())
  await stage.tell(
    troupe.transaction((t) => {
      t.emit(order.queue, undefined, { key: 'a' })
      for (const amount of ['1', '2', '0']) t.signalRun(order, 'a', 'paid', amount)
    }),
  )
  await stage.world.pass(30_000)
  await stage.tell(troupe.queue(order.queue).resume())
  await stage.world.pass(10_000)
  expect(await stage.result(troupe.workflow(order).run('a'))).toEqual([1, 2, 0])
  expect(await deadLetters(troupe)).toEqual([])
})

test('a signal for a run that has ended becomes a dead letter', async () => {
  const troupe = stage.open(order)
  await stage.start(troupe, order)
  await pay(troupe, 'a', '0')
  await pay(troupe, 'a', '7')
  expect(await deadLetters(troupe)).toMatchObject([
    { key: 'a', value: '7', headers: { 'troupe-signal-name': 'paid' }, lastError: { code: 'CONFLICT' } },
  ])
})

test('a signal for an unknown run starts none, and a redrive delivers its dead letter', async () => {
  const troupe = stage.open(order)
  await pay(troupe, 'a', '7')
  await stage.world.pass(10_000)
  expect(await deadLetters(troupe)).toMatchObject([{ key: 'a', lastError: { code: 'NOT_FOUND' } }])
  expect(await stage.world.until(statesOf(troupe.workflow(order).run('a')))).toEqual([undefined])
  const run = await stage.start(troupe, order)
  await stage.tell(troupe.queue(order.queue).redrive())
  await pay(troupe, 'a', '0')
  expect(await stage.result(run)).toEqual([7, 0])
})

test("a signal whose value breaks the workflow's rules for values becomes a dead letter, and holds up no other", async () => {
  const strict = defineWorkflow('strict', (run) => run.signal('paid') as Promise<number>, { values: 'json' })
  const troupe = stage.open(strict)
  const run = await stage.start(troupe, strict)
  for (const amount of [10n, 7]) await stage.tell(troupe.transaction((t) => t.signalRun('strict', 'a', 'paid', amount)))
  await stage.world.pass(10_000)
  expect(await stage.world.until(all(troupe.queue(strict.queue).peek({ state: 'dead' })))).toMatchObject([{ key: 'a' }])
  expect(await stage.result(run)).toBe(7)
})
