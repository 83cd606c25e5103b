/** Everyday mistakes name their cause. */

import { expect, test } from 'vitest'
import { defineQueue, defineTopic, defineWorkflow, type Troupe } from '../../../../src/entry/index.ts'
import { all, Stage } from '../workflow/stage.ts'
import { openWorld } from './world.ts'

const jobs = defineQueue<number>('jobs')

async function failureOf(prepare: (troupe: Troupe) => unknown): Promise<unknown> {
  const { troupe, pass } = openWorld()
  await prepare(troupe)
  const request = troupe.queue(jobs).request(1, { timeout: 1000 })
  const failure = request.catch((error) => error)
  await pass(1001)
  return Promise.race([failure, Promise.resolve('the request still waits')])
}

test.each<[string, (troupe: Troupe) => unknown]>([
  ["queue 'jobs' has no worker", (troupe) => troupe.queue(defineQueue('jbos')).work(() => {})],
  ["queue 'jobs' is paused", (troupe) => troupe.queue(jobs).pause()],
])('a request that times out says that %s', async (cause, prepare) => {
  expect(await failureOf(prepare)).toMatchObject({ code: 'OUTCOME_UNKNOWN', message: expect.stringContaining(cause) })
})

test('a request to a slow worker does not blame a missing one', async () => {
  const failure = await failureOf((troupe) => troupe.queue(jobs).work(() => new Promise(() => {})))
  expect(failure).toMatchObject({ code: 'OUTCOME_UNKNOWN', message: expect.not.stringContaining('worker') })
})

test('the wait for a run that no program executes names the option `workflows`', async () => {
  const stage = new Stage()
  const run = await stage.start(
    stage.open(),
    defineWorkflow('w', async () => 1),
  )
  await expect(stage.world.until(run.result({ timeout: 1000 }))).rejects.toThrow('`workflows`')
})

const napping = defineWorkflow('nap', (run, at: number) => run.sleep(new Date(at)))

test.each<[string, (troupe: Troupe, at: number) => Promise<unknown>]>([
  ['send', (troupe, at) => troupe.queue(jobs).send(1, { at })],
  ['sendAll', (troupe, at) => troupe.queue(jobs).sendAll([1], { at })],
  ['a transaction', (troupe, at) => troupe.transaction(async (t) => t.emit(jobs, 1, { at }))],
  ['a flow', (troupe, at) => troupe.queue(jobs).sendFlow(1, (children) => children.send(jobs, 1, { at }))],
  ['move', async (troupe, at) => troupe.queue(jobs).move((await troupe.queue(jobs).send(1)).id, { at })],
  ['purge', (troupe, at) => troupe.queue(jobs).purge('dead', { diedAfter: at })],
  ['a schedule', (troupe, at) => troupe.schedule(jobs, 'a', { every: '1h', from: at }, { value: 1 })],
  ['reset', (troupe, at) => troupe.topic(defineTopic('news')).reset('readers', { time: at })],
  ['workflows.list', (troupe, at) => all(troupe.workflows.list({ from: at }))],
  ['run.sleep', (troupe, at) => troupe.workflow(napping).start(at)],
])('a date in seconds gets one warning, and one in milliseconds gets none: %s', async (_, call) => {
  const stage = new Stage()
  const troupe = stage.open(napping)
  const warnings = () => stage.warnings.filter(({ code }) => code === 'DATE_IN_SECONDS')
  for (const at of [0, 1_800_000_000_000]) await stage.tell(call(troupe, at))
  expect(warnings()).toEqual([])
  for (const at of [1_800_000_000, 1_800_000_001]) await stage.tell(call(troupe, at))
  expect(warnings()).toMatchObject([{ message: expect.stringContaining('1800000000, which is a date in 1970') }])
})
