/** Everyday mistakes name their cause. */

import { expect, test } from 'vitest'
import { defineQueue, defineTopic, defineWorkflow, nextFirings, type Troupe } from '../../../../src/entry/index.ts'
import { writeAs } from '../workflow/former.ts'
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

const napping = defineWorkflow('nap', (run, at: number) => run.sleep(new Date(at > 1e12 ? 0 : at)))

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
  ['workflows.kill', (troupe, at) => troupe.workflows.kill({ labels: { a: 'b' }, from: at })],
  ['run.sleep', async (troupe, at) => (await troupe.workflow(napping).start(at)).result()],
  ['the end of a schedule', (troupe, at) => troupe.schedule(jobs, 'a', { every: '1h' }, { value: 1, until: at * 2 })],
  ['nextFirings', async (_, at) => nextFirings({ cron: '0 3 * * *' }, { after: at })],
  ['a single time', async (_, at) => nextFirings({ at })],
])('a date in seconds is refused, and one in milliseconds is accepted: %s', async (_, call) => {
  const stage = new Stage()
  const troupe = stage.open(napping)
  await stage.world.until(call(troupe, 1_800_000_000_000))
  await expect(stage.world.until(call(troupe, 1_800_000_000))).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('multiply seconds by 1000'),
  })
})

test('a run that has passed a sleep until a date in seconds under an earlier version goes on', async () => {
  const sleeping = (endOf: (now: number) => Date | number) =>
    defineWorkflow('renewal', async (run) => {
      await run.sleep(endOf(run.now()))
      return run.signal('paid')
    })
  // A duration with the same end leaves the history that the date has left in version 0.5.0.
  const [earlier, workflow] = [sleeping((now) => 1_800_000_000 - now), sleeping(() => new Date(1_800_000_000))]
  const stage = new Stage()
  writeAs(stage, '0.5.0')
  const { id } = await stage.start(stage.open(), earlier)
  const first = stage.open(earlier)
  await stage.world.pass(1000)
  await stage.world.until(first.close())
  const run = stage.open(workflow).workflow(workflow).run(id)
  await stage.world.until(run.signal('paid', 7))
  expect(await stage.world.until(run.result({ timeout: '1m' }))).toBe(7)
})
