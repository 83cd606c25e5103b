/** Runs under slow commits, deploys, and errors or results that are hard to store. */

import { beforeEach, expect, test } from 'vitest'
import * as z from 'zod'
import { codecOf } from '../../../../src/api/data/values.ts'
import { HISTORY_LIMIT_BYTES } from '../../../../src/api/workflow/definition/limits.ts'
import { newHead } from '../../../../src/api/workflow/history/changes.ts'
import { changeFor } from '../../../../src/api/workflow/history/commands.ts'
import { Draft } from '../../../../src/api/workflow/history/draft.ts'
import { RunHistory } from '../../../../src/api/workflow/history/history.ts'
import type { RunStore } from '../../../../src/api/workflow/history/store.ts'
import { RunValues } from '../../../../src/api/workflow/history/values.ts'
import { defineWorkflow, TroupeError, type WorkflowRun } from '../../../../src/entry/index.ts'
import { failing, HOUR, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test('a sleep that ends while its run cannot commit does not interrupt the run', async () => {
  let commits = 0
  stage.around = (commit) => (++commits === 2 ? Promise.reject(new TroupeError('NO_QUORUM', 'no leader')) : commit())
  const run = await stage.run(defineWorkflow('w', (run) => run.sleep(50)))
  await stage.result(run)
  expect((await run.history()).map(({ type }) => type)).toEqual(['start', 'done', 'end'])
  expect(stage.warnings).toEqual([])
})

test('a deploy that renames a step in line frees the place of the former step', async () => {
  const named = (name: string, work: () => unknown) =>
    defineWorkflow('w', (run) => run.step(name, work), { steps: { concurrency: 1 } })
  const first = stage.open(named('former', never))
  for (const id of ['a', 'b']) await stage.start(first, named('former', never), undefined, id)
  const runs = (await stage.replace(first, named('next', stage.effect('next')))).workflow('w')
  await stage.world.pass(1000)
  expect(await statesOf(runs.run('a'), runs.run('b'))).toEqual(['completed', 'completed'])
})

test('runs that were killed in line use none of the rate', async () => {
  const hourly = defineWorkflow('w', async () => {}, { runs: { rate: { limit: 1, per: HOUR } } })
  const troupe = stage.open(hourly)
  for (const id of 'abcd') await stage.start(troupe, hourly, undefined, id)
  const runs = (await stage.replace(troupe)).workflow(hourly)
  for (const id of 'bc') await stage.tell(runs.run(id).kill())
  await stage.world.pass(HOUR)
  stage.open(hourly)
  await stage.world.pass(1000)
  expect(await statesOf(runs.run('d'))).toEqual(['completed'])
})

test('a run in line ends at its `timeout` although its program has ended after the start', async () => {
  const code = (run: WorkflowRun) => run.step('hold', () => stage.world.sleep(HOUR))
  const timed = defineWorkflow('w', code, { runs: { concurrency: 1 }, timeout: 1000 })
  const first = stage.open(timed)
  await stage.start(first, timed)
  let commits = 0
  stage.around = (commit) => (++commits > 1 ? never() : commit())
  await stage.start(first, timed, undefined, 'b')
  stage.around = (commit) => commit()
  const next = await stage.replace(first, timed)
  await stage.world.pass(1100)
  expect(await next.workflow(timed).run('b').status()).toMatchObject({ state: 'failed', error: { code: 'TIMEOUT' } })
})

test('the cancellation of a stuck run survives the end of its program', async () => {
  const stuck = defineWorkflow(
    'w',
    async (run, key: string) => (key === 'bad' ? run.step('work', () => {}) : run.continueAsNew('bad')),
    { key: (key) => (key === 'bad' ? failing('no key')() : key), steps: { perKey: { concurrency: 1 } } },
  )
  const first = stage.open(stuck)
  const run = await stage.start(first, stuck, 'good')
  expect(await statesOf(run)).toEqual(['stuck'])
  let commits = 0
  stage.around = (commit) => (++commits > 1 ? never() : commit())
  await stage.tell(run.cancel())
  stage.around = (commit) => commit()
  const next = await stage.replace(first, stuck)
  expect(await statesOf(next.workflow(stuck).run('a'))).toEqual(['cancelled'])
})

test('a repeated start does not report the state of its run again', async () => {
  const straying = defineWorkflow('w', never)
  const troupe = stage.open(straying)
  await stage.start(troupe, straying)
  await stage.world.pass(11_000)
  await stage.start(troupe, straying)
  expect(stage.warnings).toMatchObject([{ code: 'RUN_PAUSED' }])
})

test('a run can be cancelled while its step meets an overload in each attempt', async () => {
  const overloaded = (): Promise<never> => Promise.reject(new TroupeError('OVERLOADED', 'too many calls'))
  const run = await stage.run(defineWorkflow('w', (run) => run.step('call', overloaded)))
  await stage.tell(run.cancel())
  await stage.world.pass(1000)
  expect(await statesOf(run)).toEqual(['cancelled'])
  expect(stage.warnings).toMatchObject([
    { message: expect.stringContaining("step 'call' begins again: TroupeError OVERLOADED") },
  ])
})

const UNREADABLE: [string, () => unknown][] = [
  ['a proxy whose traps throw', () => new Proxy({}, new Proxy({}, { get: () => failing('a trap') }))],
  ['an error without a class', () => Object.create(Object.create(Error.prototype, { constructor: { value: null } }))],
  ['an error whose getter throws', () => Object.defineProperty(new Error(), 'message', { get: failing('a getter') })],
  ['a huge error', () => Object.assign(new Error('x'.repeat(100_000)), { body: 'x'.repeat(100_000) })],
  ['undefined', () => undefined],
]

test.each(UNREADABLE)('a step or a function that throws %s fails its run', async (_, make) => {
  const fail = (): never => {
    throw make()
  }
  const throwing = defineWorkflow('w', async (run, isInStep: boolean) =>
    isInStep ? run.step('work', fail, { maxAttempts: 1 }) : fail(),
  )
  const troupe = stage.open(throwing)
  const runs = [await stage.start(troupe, throwing, true), await stage.start(troupe, throwing, false, 'b')]
  expect(await statesOf(...runs)).toEqual(['failed', 'failed'])
})

test('a child whose schema throws fails, and its parent learns why', async () => {
  const child = defineWorkflow('child', async () => {}, { input: z.string().transform((text) => new URL(text).host) })
  const parent = defineWorkflow('w', (run) => run.child(child, 'no address'))
  const run = await stage.start(stage.open(parent, child), parent)
  expect(await run.status()).toMatchObject({
    state: 'failed',
    error: { code: 'VALIDATION', message: expect.stringContaining('Invalid URL') },
  })
})

test('the schema checks and completes the input of `continueAsNew`, and a fix continues a refused one', async () => {
  const input = z.object({ round: z.number().max(1), note: z.string().default('none') })
  const continuing = (round: number) =>
    defineWorkflow('w', async (run, given) => (given.round > 0 ? given.note : run.continueAsNew({ round })), { input })
  const first = stage.open(continuing(2))
  const run = await stage.start(first, continuing(2), { round: 0 })
  expect(await run.status()).toMatchObject({ state: 'paused', error: { code: 'VALIDATION' } })
  expect(await stage.result((await stage.replace(first, continuing(1))).workflow('w').run('a'))).toBe('none')
})

test('a full history stores no further results of children', () => {
  const history = Object.assign(new RunHistory(), { bytes: HISTORY_LIMIT_BYTES })
  const head = newHead(0, 1)
  const draft = new Draft({ workflow: 'w', id: 'a', head, history }, 0)
  const values = new RunValues(codecOf())
  const parent = { workflow: 'w', id: 'a', nonce: head.nonce, call: 'child 1 c' }
  const outcome = { type: 'outcome', parent, isDone: true, value: values.encode('large', 'a result') } as const
  changeFor(outcome, { values } as RunStore, () => {}).plan(draft)
  expect(draft.records.map((record) => record.type === 'failed' && values.decodeError(record.error))).toMatchObject([
    { code: 'TOO_LARGE' },
  ])
})
